#!/usr/bin/env bash
# The servers' CPU time for a rate limiter's script: three nodes, beside Redis with two replicas and `appendonly yes`.
# The scripts are those of the `limits` package for a fixed and a moving window, each on one random key. Needs
# redis-server, redis-benchmark and tests/applications/install.sh.
#
#   bench/scripts.sh [--requests 96000] [--keys 100000] [--rounds 5] [--pipelines 1,16] [--leader]
#   bench/scripts.sh --abuse [--seconds 5]
#
# The stores take turns, and the table has the medians. The 48 connections are spread over the nodes, or with --leader
# all go to the leader.
#
# With --abuse, one client of the leader repeats a script that must be stopped, or subscribes and never reads. The table
# has the error that it gets, and the latency of another client's GET and SET at that node. It fails if the first is not
# stopped, if the second gets an error, or if its p99 reaches 300 ms. This needs only redis-cli.
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=bench/common.sh
. bench/common.sh

requests=96000 keys=100000 rounds=5 pipelines=1,16 seconds=5 conns=48 to_leader=false abuse=false
parse_options --requests --keys --rounds --seconds --pipelines=numbers --leader:to_leader=true \
  --abuse:abuse=true -- "$@"
[[ $pipelines, =~ ^([1-9][0-9]*,)+$ ]] || usage
sources=(target/applications/lib/python*/site-packages/limits/resources/redis/lua_scripts)
$abuse || [ -d "${sources[0]}" ] || { echo "run tests/applications/install.sh first" >&2; exit 1; }

start_manager manager --http off
for node in node-{1,2,3}; do start_node "$node" --http off; done
await_nodes 3
ours=("${started[@]}")
mapfile -t ports < <(sed -n 's/.*Redis protocol at .*://p' "$dir"/node-?.out)
await redis-cli -e -p "${ports[0]}" set ready yes
leader=$(redis_leader "${ports[0]}" ready)
if $abuse; then
  python3 bench/scripts.py "$leader" "$seconds"
  exit
fi
if $to_leader; then ports=("$leader"); fi
start_redis redis-server
theirs=("${started[@]:4}")

# run PORT...: spreads the connections and requests over these.
run() {
  local port pid pids=()
  for port in "$@"; do
    { redis-benchmark -p "$port" -c $((conns / $#)) -n $((requests / $#)) -P "$pipeline" -r "$keys" -q \
      evalsha "$sha" 1 "LIMITER/$window/__rand_int__" "${arguments[@]}" >"$dir/benchmark-$port" 2>&1 ||
      { tr '\r' '\n' <"$dir/benchmark-$port" | tail -n 2 >&2 && false; }; } &
    pids+=($!)
  done
  for pid in "${pids[@]}"; do wait "$pid"; done
}
run_gtstore() { run "${ports[@]}"; }
run_redis() { run "$primary"; }

# measure NAME PIDS: appends microseconds per script, and scripts per second, to the file NAME.
measure() {
  local cpu began
  cpu=$(cpu_ns "${@:2}") began=$(date +%s%N)
  "run_$1"
  awk -v cpu=$(($(cpu_ns "${@:2}") - cpu)) -v ns=$(($(date +%s%N) - began)) -v count="$requests" \
    'BEGIN { print cpu / count / 1000, count / ns * 1e9 }' >>"$dir/$1"
}

redis-server --version | cut -d' ' -f1-3
printf '%-6s %8s %11s %9s %6s %10s %9s\n' window pipeline 'GTStore us' 'Redis us' ratio GTStore/s Redis/s
for window in fixed moving; do
  # 100 requests an hour.
  case $window in
    fixed) file=incr_expire.lua arguments=(3600 1) ;;
    moving) file=acquire_moving_window.lua arguments=("$(date +%s.%6N)" 100 3600 1) ;;
  esac
  for port in "${ports[0]}" "$primary"; do sha=$(redis-cli -e -p "$port" -x script load <"${sources[0]}/$file"); done
  for pipeline in ${pipelines//,/ }; do
    for name in gtstore redis; do : >"$dir/$name"; done
    for _ in $(seq "$rounds"); do
      measure gtstore "${ours[@]}"
      measure redis "${theirs[@]}"
    done
    awk -v window=$window -v pipeline="$pipeline" -v ours="$(median gtstore 1)" -v redis="$(median redis 1)" \
      -v rate="$(median gtstore 2)" -v redis_rate="$(median redis 2)" 'BEGIN {
        printf "%-6s %8d %11.1f %9.1f %6.2f %10d %9d\n", window, pipeline, ours, redis, ours / redis, rate, redis_rate
      }'
  done
done
