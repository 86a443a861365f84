#!/usr/bin/env bash
# Whether cost stays flat: the servers' CPU time per command of `redis-benchmark --cluster` on nine nodes and on three,
# in turns, and then what idle strong keyspaces cost on the three. The database is spread. Needs redis-cli and
# redis-benchmark.
#
#   bench/more-nodes.sh [--nodes 9] [--requests 192000] [--rounds 5] [--keyspaces 100] [--seconds 60]
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=bench/common.sh
. bench/common.sh

nodes=9 requests=192000 rounds=5 keyspaces=100 seconds=60
parse_options --nodes --requests --rounds --keyspaces --seconds -- "$@"

# cluster NAME NODES: later commands use its manager.
cluster() {
  start_manager "$1" --http off --min-nodes "$2"
  for node in $(seq "$2"); do start_node "$1-$node" --http off --redis-placement spread; done
  await_nodes "$2"
  redis-cli -p "$(port_of "$1")" set ready yes >/dev/null
}
port_of() { sed -n 's/.*Redis protocol at .*://p' "$dir/$1-1.out"; }

cluster many "$nodes"
many=("${started[@]}")
cluster three 3
three=("${started[@]:${#many[@]}}")

# measure NAME PIDS: appends microseconds per command to the file NAME.us.
measure() {
  local cpu
  cpu=$(cpu_ns "${@:2}")
  redis-benchmark --cluster -p "$(port_of "$1")" -c 48 -n "$requests" -t "$test" -P "$pipeline" -r 10000 -d 16 -q \
    >"$dir/benchmark" 2>&1 || { tr '\r' '\n' <"$dir/benchmark" | tail -n 2 >&2; return 1; }
  awk -v cpu=$(($(cpu_ns "${@:2}") - cpu)) -v count="$requests" 'BEGIN { print cpu / count / 1000 }' >>"$dir/$1.us"
}

printf '%-6s %8s %12s %12s %6s\n' test pipeline "$nodes nodes, us" '3 nodes, us' ratio
for test in set get; do
  for pipeline in 1 16; do
    rm -f "$dir"/*.us
    for _ in $(seq "$rounds"); do
      measure many "${many[@]}"
      measure three "${three[@]}"
    done
    awk -v test=$test -v pipeline=$pipeline -v many="$(median many.us 1)" -v three="$(median three.us 1)" \
      'BEGIN { printf "%-6s %8d %12.1f %12.1f %6.2f\n", test, pipeline, many, three, many / three }'
  done
done

stop TERM "${many[@]}"
started=("${three[@]}")
for number in $(seq "$keyspaces"); do
  "$bin/gtstore" keyspace create "idle-$number" --strong --timeout-ms 20000 >/dev/null
  await "$bin/gtstore" -k "idle-$number" put key value
done
# The first pause lets the elections end.
sleep "$seconds"
cpu=$(cpu_ns "${three[@]}") began=$(date +%s%N)
sleep "$seconds"
awk -v count="$keyspaces" -v cpu=$(($(cpu_ns "${three[@]}") - cpu)) -v ns=$(($(date +%s%N) - began)) \
  'BEGIN { printf "three nodes and their manager with %d idle keyspaces: %.2f %% of a core\n", count, cpu / ns * 100 }'
