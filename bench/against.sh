#!/usr/bin/env bash
# Compares the programs in $GTSTORE_BIN (target/release) with those in DIR: memory per key, time to reopen, and the
# latency of puts at a fixed rate.
#
#   bench/against.sh DIR [--rounds 5] [--keys 400000] [--rate 30000] [--seconds 4] [--durability os] [--strong]
#
# In each round both releases in turn get a new cluster of three nodes. It is filled with 16-byte keys and 100-byte
# values, then loaded at --rate for --seconds. Then its nodes are stopped and reopened one by one. Prints medians, and
# the median and range of the rounds' ratios. Needs python3.
set -euo pipefail
cd "$(dirname "$0")/.."
. bench/common.sh

[ -x "${1-}/gtstore-storage" ] || usage
releases=("$bin" "$1")
shift
rounds=5 keys=400000 rate=30000 seconds=4 durability=os kind=()
parse_options --rounds --keys --rate --seconds --durability='os or sync' --strong:'kind=(--strong)' -- "$@"
[[ $durability =~ ^(os|sync)$ ]] || usage

# puts ARGS: both releases get the same load from the same generator.
puts() {
  "${releases[0]}/gtstore-load" -k bench --ratio 0 --pipeline 16 --keys "$keys" --key-prefix load:12345 \
    --seed "$round" -o json "$@" 2>"$dir/load.log"
}

# record NAME VALUE: a figure of the present release and round.
record() { printf '%s\t%s\t%s\n' "$1" "$side" "$2" >>"$top/figures"; }

# The last three nodes' resident memory above that of empty nodes, per copy of a key.
bytes_per_key() { echo $((($(rss_kib "${started[@]: -3}") - empty_kib) * 1024 / (3 * keys))); }

# reopen NAME: starts a stopped node. It prints its address once it has recovered its log.
reopen() {
  local listen
  listen=$(address "$dir/$1.out")
  : >"$dir/$1.out"
  start_node "$1" --http off
  pause=0.005 await grep -q 'listening on' "$dir/$1.out"
}

measure() {
  start_manager manager --http off
  for node in node-{1,2,3}; do start_node "$node" --http off; done
  await_nodes 3
  "$bin/gtstore" keyspace create bench --durability "$durability" "${kind[@]}" >/dev/null
  for node in node-{1,2,3}; do
    await "$bin/gtstore" -m "$(address "$dir/$node.out")" -k bench put ready yes
  done
  empty_kib=$(rss_kib "${started[@]: -3}")
  puts --distribution sequential --ops "$keys" --timeout-ms 10000 >"$dir/fill.json" ||
    { echo "$bin: not all keys were stored" >&2; cat "$dir/load.log" "$dir/fill.json" >&2; exit 1; }
  sleep 1 # until the fill is synced
  record "bytes per key, filled" "$(bytes_per_key)"

  puts --rate "$rate" --duration "$seconds" >"$dir/rate.json" || true
  read -r p50 p99 errors < <(python3 -c 'import json,sys; r=json.load(sys.stdin)
print(r["put"]["p50_us"], r["put"]["p99_us"], r["error_count"])' <"$dir/rate.json")
  record "p50 us at $rate puts/s" "$p50"
  record "p99 us at $rate puts/s" "$p99"
  [ "$errors" = 0 ] || echo "$bin, round $round: $errors puts failed"

  stop TERM "${started[@]: -3}"
  started=("${started[0]}")
  began_ns=$(date +%s%N)
  for node in node-{1,2,3}; do reopen "$node"; done
  record "ms to reopen a node" $((($(date +%s%N) - began_ns) / 3000000))
  record "CPU ms to reopen a node" $(($(cpu_us "${started[@]: -3}") / 3000))
  record "bytes per key, reopened" "$(bytes_per_key)"
  stop_all
}

for round in $(seq "$rounds"); do
  echo "round $round of $rounds" >&2
  for side in $((round % 2)) $((1 - round % 2)); do
    bin=${releases[side]}
    measure
  done
done

echo "${releases[0]} against ${releases[1]}: $keys keys, durability $durability"
python3 - "$top/figures" <<'PYTHON'
import sys
from statistics import median
figures = {}
for line in open(sys.argv[1]):
    name, side, value = line.split("\t")
    figures.setdefault(name, ([], []))[int(side)].append(float(value))
print(f"{'':28}{'this':>9}{'other':>9}{'ratio':>7}  range")
for name, (own, other) in figures.items():
    ratios = [a / max(b, 1) for a, b in zip(own, other)]
    print(f"{name:28}{median(own):9.0f}{median(other):9.0f}{median(ratios):7.2f}  {min(ratios):.2f}-{max(ratios):.2f}")
PYTHON
