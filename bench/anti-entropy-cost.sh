#!/usr/bin/env bash
# Measures the cost of anti-entropy: throughput with it on and off, alternating.
#
#   bench/anti-entropy-cost.sh [--rounds 5] [--seconds 10] [--keys 100000]
#
# Two clusters of three nodes and three copies, filled alike: one compares its copies every ten
# seconds, as is usual, one never. Each is loaded in turn, half gets, half puts, 50 connections. Prints
# each round (operations per second, and CPU time of the nodes per operation), and the medians of the
# rounds' ratios. Needs a release build and python3.
set -euo pipefail
cd "$(dirname "$0")/.."
. bench/common.sh

rounds=5 seconds=10 keys=100000
parse_options --rounds --seconds --keys -- "$@"

# cluster NAME SECONDS: starts a cluster with this anti-entropy interval.
cluster() {
  local first=$((${#started[@]} + 1))
  start_manager "$1" --rep 3
  for node in 1 2 3; do start_node "$1-$node" --compare-every "$2"; done
  await_nodes 3
  echo "${started[@]:$first}" >"$dir/$1.pids"
}
# load NAME ARGS: operations per second, and microseconds of CPU per operation.
load() {
  local name=$1 pids before
  shift
  read -ra pids <"$dir/$name.pids"
  before=$(cpu_us "${pids[@]}")
  "$bin/gtstore-load" --manager "$(address "$dir/$name.out")" --keys "$keys" -o json "$@" 2>/dev/null >"$dir/load"
  python3 - "$dir/load" "$(($(cpu_us "${pids[@]}") - before))" <<'P'
import json, sys
told = json.load(open(sys.argv[1]))
print(told["ops_per_second"], int(sys.argv[2]) / told["operations"])
P
}

cluster on 10
cluster off 0
for name in on off; do load "$name" --ratio 0 --ops "$((2 * keys))" >/dev/null; done
for round in $(seq "$rounds"); do
  if [ "$((round % 2))" = 0 ]; then
    on=$(load on --duration "$seconds")
    off=$(load off --duration "$seconds")
  else
    off=$(load off --duration "$seconds")
    on=$(load on --duration "$seconds")
  fi
  echo "$on $off"
done | python3 -c '
import statistics, sys
rates, costs = [], []
for line in sys.stdin:
    on, on_us, off, off_us = map(float, line.split())
    rates.append(on / off)
    costs.append(on_us / off_us)
    print(f"on {on:.0f} ops/s {on_us:.1f} us, off {off:.0f} ops/s {off_us:.1f} us: {rates[-1]:.3f}, CPU {costs[-1]:.3f}", flush=True)
print(f"medians of {len(rates)}: throughput {statistics.median(rates):.3f}, CPU per operation {statistics.median(costs):.3f}")'
