#!/usr/bin/env bash
# The time from a put's acknowledgement to its event, on three nodes and on three members of etcd.
#
#   bench/watch.sh [--rounds 5] [--puts 1000]
#
# One client puts new keys over HTTP, one at a time, and watches their prefix at the same server. A strong keyspace, an
# eventual one and etcd take turns, and all sync their writes. Needs a release build, python3 and etcd.
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=bench/common.sh
. bench/common.sh

rounds=5 puts=1000
parse_options --rounds --puts -- "$@"

start_manager manager --rep 3
for node in 1 2 3; do start_node "$node"; done
urls=()
for _ in {1..6}; do urls+=("http://127.0.0.1:$(python3 bench/ports.py)"); done
for at in 0 1 2; do
  etcd --name "m$at" --data-dir "$dir/etcd-$at" --initial-cluster "m0=${urls[3]},m1=${urls[4]},m2=${urls[5]}" \
    --listen-client-urls "${urls[at]}" --advertise-client-urls "${urls[at]}" \
    --listen-peer-urls "${urls[at + 3]}" --initial-advertise-peer-urls "${urls[at + 3]}" >"$dir/etcd-$at.log" 2>&1 &
  watch_last "$dir/etcd-$at.log"
done
await_nodes 3
"$bin/gtstore" keyspace create strong --strong >/dev/null
"$bin/gtstore" keyspace create eventual --durability sync >/dev/null
await "$bin/gtstore" -k strong put first value
await "$bin/gtstore" -k eventual put first value
await grep -q 'ready to serve client requests' "$dir/etcd-0.log"
python3 bench/watch.py latency "$(sed -n 's|.*HTTP at http://\(.*\)/$|\1|p' "$dir/1.out")" "${urls[0]#http://}" \
  "$rounds" "$puts"
