#!/usr/bin/env bash
# A mirror over a far link that is cut for a while: its lag under load, and whether the copy is equal afterwards.
#
#   bench/mirror.sh [--round-trip 100] [--cut 60] [--seconds 20] [--rate 2000] [--keys 100000] [--eventual]
#   bench/mirror.sh --fields 1000000 [--round-trip 100] [--seconds 20]
#
# Three nodes get --rate puts a second: for --seconds, during the cut, and for --seconds more. The mirror runs beside
# them, and writes to one node behind a proxy that delays by --round-trip milliseconds. With --fields, a hash of that
# size gets one HSET a second, and the proxy counts all bytes that reach the node. Needs a release build and python3.
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=bench/common.sh
. bench/common.sh

round_trip=100 cut=60 seconds=20 rate=2000 keys=100000 fields=0 kind=(--strong)
parse_options --eventual:'kind=()' --round-trip --cut --seconds --rate --keys --fields -- "$@"

for link in manager node; do
  python3 bench/watch.py link "$dir/to-$link" $((round_trip / 2)) >"$dir/$link.link" 2>/dev/null &
  await address "$dir/$link.link"
done
start_manager far-manager --rep 1
start_node far-node --redis 127.0.0.1:0 --advertise-clients "$(address "$dir/node.link")"
await address "$dir/far-node.out"
address "$dir/far-node.out" >"$dir/to-node"
echo "$GTSTORE_MANAGER" >"$dir/to-manager"
await_nodes 1
far=$GTSTORE_MANAGER
start_manager manager --rep 3
for node in 1 2 3; do start_node "$node" --redis 127.0.0.1:0; done
await_nodes 3

# start_mirror KEYSPACE
start_mirror() {
  "$bin/gtstore" mirror -k "$1" --to "$(address "$dir/manager.link")" --metrics 127.0.0.1:0 2>"$dir/mirror.log" &
  watch_last "$dir/mirror.log"
  await grep -q 'caught up' "$dir/mirror.log"
}
# redis_of NODE: the address of its Redis port.
redis_of() { sed -n 's/.*Redis protocol at //p' "$dir/$1.out"; }
# lag: the mirror's metric, in seconds.
lag() {
  exec 3<>"/dev/tcp/127.0.0.1/$(sed -n 's|metrics at .*:\([0-9]*\)/metrics|\1|p' "$dir/mirror.log")"
  printf 'GET /metrics HTTP/1.0\r\n\r\n' >&3
  sed -n 's/^gtstore_mirror_lag_seconds //p' <&3
}
# sample LABEL: the lag for --seconds.
sample() {
  for _ in $(seq $((seconds * 10))); do lag && sleep 0.1; done | sort -g | awk -v label="$1" \
    '{ all[NR] = $1 } END { printf "lag %s: median %.2f s, at most %.2f s\n", label, all[int((NR + 1) / 2)], all[NR] }'
}
has_caught_up() { awk -v lag="$(lag)" 'BEGIN { exit !(lag ~ /^[0-9]/ && lag < 1) }'; }
digest() { "$bin/gtstore" -m "$1" -k data export - --format tsv --quiet | sort | cksum; }
is_equal() { copy=$(digest "$far") && original=$(digest "$GTSTORE_MANAGER") && [ "$copy" = "$original" ]; }

if [ "$fields" -gt 0 ]; then
  python3 bench/mirror.py fill "$(redis_of 1)" "$fields"
  start_mirror redis-0
  python3 bench/mirror.py change "$(redis_of 1)" "$(redis_of far-node)" "$dir/to-node.bytes" "$seconds" &
  changing=$!
  sample "meanwhile"
  wait "$changing"
  exit
fi

"$bin/gtstore" keyspace create data "${kind[@]}" >/dev/null
await "$bin/gtstore" -k data put first value
start_mirror data
"$bin/gtstore-load" -k data --keys "$keys" --ratio 0 --rate "$rate" --duration 3600 >/dev/null 2>&1 &
loading=$!
sample "under load"
touch "$dir"/to-{manager,node}.cut
sleep "$cut"
echo "lag at the end of the cut: $(lag) s"
rm "$dir"/to-*.cut
began=$(date +%s%N)
await has_caught_up
echo "under 1 s again after $((($(date +%s%N) - began) / 1000000)) ms"
sample "afterwards"
stop TERM "$loading"
await is_equal
echo "equal, with $("$bin/gtstore" -k data keys -o plain | wc -l) keys; $(grep -c 'copying all' "$dir/mirror.log") full copy"
