#!/usr/bin/env bash
# Compares direct routing to a key's owner with forwarding through any node.
#
#   bench/routing.sh [--nodes 6] [--rounds 5] [--seconds 3] [--keys 100000]
#
# 3 replicas, 50 connections, half gets and half puts, values of 100 bytes. First runs closed loops with 1
# and 16 requests in flight per connection. Then runs both routings at a quarter of that throughput, because latencies
# are comparable only at equal rates. Prints the nodes' total CPU time per operation and the latency, as medians of
# --rounds alternating rounds. Needs a release build and python3.
set -euo pipefail
cd "$(dirname "$0")/.."
. bench/common.sh

nodes=6 rounds=5 seconds=3 keys=100000
parse_options --nodes --keys --rounds --seconds -- "$@"

start_manager manager --rep 3 --min-nodes "$nodes"
for node in $(seq "$nodes"); do start_node "node-$node"; done
await_nodes "$nodes"
pids=("${started[@]:1}")
"$bin/gtstore" keyspace create os --durability os >/dev/null
"$bin/gtstore-load" -k os --keys "$keys" --fill --duration 1 >/dev/null 2>&1

# compare NAME ARGS: both ways with these arguments, in turns.
compare() {
  for _ in $(seq "$rounds"); do
    for routing in forwarder direct; do
      before=$(cpu_us "${pids[@]}")
      "$bin/gtstore-load" -k os --keys "$keys" --routing "$routing" --duration "$seconds" -o json "${@:2}" \
        >"$dir/load" 2>/dev/null
      echo "$1 $routing $(($(cpu_us "${pids[@]}") - before)) $(tr -d '\n' <"$dir/load")" >>"$dir/runs"
    done
  done
}
compare 50 --pipeline 1
compare 800 --pipeline 16
rate=$(python3 -c "import json; print(round(json.load(open('$dir/load'))['ops_per_second'] / 4))")
compare "$rate/s" --pipeline 100 --rate "$rate"
python3 - "$dir/runs" <<'END'
import json, statistics, sys
runs = {}
for line in open(sys.argv[1]):
    load_is, routing, cpu_us, load = line.split(" ", 3)
    load = json.loads(load)
    times = [load[kind][which] / 1000 for kind in ("get", "put") for which in ("p50_us", "p999_us")]
    figures = [load["ops_per_second"], int(cpu_us) / load["operations"], *times]
    runs.setdefault((load_is, routing), []).append(figures)
print("| load      | routing   |   ops/s | CPU us/op | get p50 ms | p99.9 ms | put p50 ms | p99.9 ms |")
print("|-----------|-----------|---------|-----------|------------|----------|------------|----------|")
for (load_is, routing), of in runs.items():
    ops, cpu, *times = map(statistics.median, zip(*of))
    print(f"| {load_is:>9} | {routing:9} | {ops:7,.0f} | {cpu:9.1f} | {times[0]:10.2f} | {times[1]:8.2f} | {times[2]:10.2f} | {times[3]:8.2f} |")
END
