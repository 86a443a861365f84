#!/usr/bin/env bash
# Measures the effect of pausing one of five nodes (SIGSTOP) under load.
#
#   bench/stopped-node.sh [--seconds 60] [--percent 30] [--keys 50000]
#
# Prints throughput, p50 and p99 of gets and puts, and errors: with all nodes, and with one of five
# stopped after one second; and the peak memory of any running node. R = W = 2 of
# 3 copies. The peak is measured first (50 connections, 8 requests in flight on each); the load is
# --percent of it, offered at an even rate, and times count from when each request was due.
# Needs a release build and python3.
set -euo pipefail
cd "$(dirname "$0")/.."
. bench/common.sh

seconds=60 percent=30 keys=50000
parse_options --seconds --keys --percent -- "$@"

start_manager manager --rep 3
for node in 1 2 3 4 5; do start_node "$node"; done
await_nodes 5
stopped=${started[5]}

load() { "$bin/gtstore-load" --keys "$keys" -o json "$@" 2>/dev/null || true; }
load --ratio 0 --ops $((2 * keys)) >/dev/null
load --conns 50 --pipeline 8 --duration $((seconds < 10 ? seconds : 10)) >"$dir/peak.json"
rate=$(python3 -c "import json; print(round(json.load(open('$dir/peak.json'))['ops_per_second'] * $percent / 100))")
load --conns 50 --pipeline 8 --rate "$rate" --duration "$seconds" >"$dir/before.json"
load --conns 50 --pipeline 8 --rate "$rate" --duration "$seconds" >"$dir/during.json" &
loading=$!
sleep 2
kill -STOP "$stopped"
most=0
for _ in $(seq "$((seconds - 4))"); do
  sleep 1
  for node in 1 2 3 4; do
    kib=$(rss_kib "${started[$node]}")
    [ "$kib" -le "$most" ] || most=$kib
  done
done
kill -CONT "$stopped"
wait "$loading"
python3 - "$dir" "$most" <<'P'
import json, sys
peak, before, during = (json.load(open(f"{sys.argv[1]}/{name}.json")) for name in ("peak", "before", "during"))
for name, told in (("peak", peak), ("all nodes", before), ("one of five stopped", during)):
    get, put = told["get"], told["put"]
    print(f"{name:<20} {told['ops_per_second']:>8.0f} ops/s   get p50 {get['p50_us']/1e3:.2f} p99 {get['p99_us']/1e3:.2f} ms"
          f"   put p50 {put['p50_us']/1e3:.2f} p99 {put['p99_us']/1e3:.2f} ms"
          f"   errors {told['error_count']}   asked again {told['asked_again']}")
rate = lambda told: told["ops_per_second"]
ratio = lambda kind: during[kind]["p99_us"] / before[kind]["p99_us"]
print(f"load {rate(before) / rate(peak):.0%} of the peak; stopped: throughput {rate(during) / rate(before):.0%},"
      f" p99 of gets {ratio('get'):.2f} times, of puts {ratio('put'):.2f} times; memory at most {int(sys.argv[2]) / 1024:.0f} MiB")
P
