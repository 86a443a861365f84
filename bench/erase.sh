#!/usr/bin/env bash
# Measures what clients feel of the rewrite that an erasure causes on three nodes.
#
#   bench/erase.sh [--seconds 20] [--rate 5000] [--keys 300000] [--value-bytes 1000]
#
# Fills the cluster, and offers gets and puts at an even rate: first alone, then while one erasure follows another.
# Their key is absent, so they spend nearly all their time rewriting. Prints p50 and p99 of both runs, counted from
# when each request was due, and how long an erasure took. Needs a release build and python3.
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=bench/common.sh
. bench/common.sh

seconds=20 rate=5000 keys=300000 value_bytes=1000
parse_options --seconds --rate --keys --value-bytes -- "$@"

start_manager manager --rep 3
for node in 1 2 3; do start_node "$node"; done
await_nodes 3

load() { "$bin/gtstore-load" --keys "$keys" --value-bytes "$value_bytes" -o json "$@" 2>/dev/null || true; }
measure() { load --ratio 0.5 --conns 20 --pipeline 8 --rate "$rate" --duration "$seconds" >"$dir/$1.json"; }
load --ratio 0 --ops $((2 * keys)) >/dev/null
measure alone
measure rewriting &
loading=$!
erasures=0 began=$(date +%s%3N)
while [ $erasures -eq 0 ] || [ -d "/proc/$loading" ]; do
  "$bin/gtstore" erase absent >/dev/null 2>"$dir/erase.log" || { cat "$dir/erase.log" >&2; exit 1; }
  erasures=$((erasures + 1))
done
took_ms=$((($(date +%s%3N) - began) / erasures))
wait "$loading"
python3 - "$dir" <<'P'
import json, sys
for name in ("alone", "rewriting"):
    told = json.load(open(f"{sys.argv[1]}/{name}.json"))
    times = (f"{kind} p50 {told[kind]['p50_us'] / 1e3:.2f} p99 {told[kind]['p99_us'] / 1e3:.2f} ms" for kind in ("get", "put"))
    print(f"{name:<10} {told['ops_per_second']:>7.0f} ops/s", *times, f"errors {told['error_count']}", sep="   ")
P
echo "$erasures erasures of $took_ms ms each, on logs of $(du -cm "$dir"/1/log-* 2>/dev/null | tail -n 1 | cut -f1) MiB"
