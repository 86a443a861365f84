#!/usr/bin/env bash
# The servers' CPU time per command of redis-benchmark: three nodes, beside Redis with two replicas and
# `appendonly yes`, which is not asked to WAIT. The stores take turns; the table has the medians. Needs redis-server,
# redis-cli and redis-benchmark.
#
#   bench/redis.sh [--requests N] [--keys N] [--rounds N] [--tests set,get,...] [--pipelines 1,16] [--leader]
#
# The 48 connections are spread over the nodes, so two thirds of the commands are forwarded. With --leader they all go
# to the leader, as those of a cluster client do. MSET sets 10 keys, and gets a tenth of the requests. LPUSH, HSET and
# ZADD have one key each, and get a quarter. The hash and the sorted set have up to 5,000 entries.
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=bench/common.sh
. bench/common.sh
requests=192000 rounds=5 tests=set,get,incr,mset,lpush,hset,zadd pipelines=1,16 routing=spread
conns=48 keys=100000 entries=5000 value_bytes=16
parse_options --requests --keys --rounds --tests=names --pipelines=numbers --leader:routing=leader -- "$@"
[[ $tests, =~ ^((set|get|incr|mset|lpush|hset|zadd),)+$ && $pipelines, =~ ^([1-9][0-9]*,)+$ ]] || usage

start_manager manager --http off
for node in node-{1,2,3}; do start_node "$node" --http off; done
await_nodes 3
ours=("${started[@]}")
mapfile -t ports < <(sed -n 's/.*Redis protocol at .*://p' "$dir"/node-?.out)

start_redis
theirs=("${started[@]:4}")

# benchmark PORT CONNECTIONS REQUESTS
benchmark() {
  redis-benchmark -p "$1" -c "$2" -n "$3" -t "$test" -P "$pipeline" -r "$names" -d "$value_bytes" -q \
    >"$dir/benchmark-$1" 2>&1 || { tr '\r' '\n' <"$dir/benchmark-$1" | tail -n 2 >&2; return 1; }
}

run_gtstore() {
  if [ "$routing" = leader ]; then benchmark "$(redis_leader "${ports[0]}" mylist)" "$conns" "$count"; return; fi
  local pids=()
  for port in "${ports[@]}"; do benchmark "$port" $((conns / 3)) $((count / 3)) & pids+=($!); done
  for pid in "${pids[@]}"; do wait "$pid"; done
}

run_redis() { benchmark "$primary" "$conns" "$count"; }

# measure NAME PIDS: appends microseconds per command, and commands per second, to the file NAME.
measure() {
  local cpu began
  cpu=$(cpu_ns "${@:2}") began=$(date +%s%N)
  "run_$1"
  awk -v cpu=$(($(cpu_ns "${@:2}") - cpu)) -v ns=$(($(date +%s%N) - began)) -v count="$count" \
    'BEGIN { print cpu / count / 1000, count / ns * 1e9 }' >>"$dir/$1"
}

# Nearly every key is there before anything is measured.
test=set pipeline=16 count=$((keys * 5)) names=$keys
run_gtstore
run_redis

redis-server --version | cut -d' ' -f1-3
printf '%-6s %8s %11s %9s %6s %10s %9s\n' test pipeline 'GTStore us' 'Redis us' ratio GTStore/s Redis/s
for test in ${tests//,/ }; do
  case $test in
    mset) count=$((requests / 10)) names=$keys ;;
    lpush | hset | zadd) count=$((requests / 4)) names=$entries ;;
    *) count=$requests names=$keys ;;
  esac
  for pipeline in ${pipelines//,/ }; do
    for name in gtstore redis; do : >"$dir/$name"; done
    for _ in $(seq "$rounds"); do
      for port in "${ports[0]}" "$primary"; do redis-cli -p "$port" del mylist myhash myzset >/dev/null; done
      measure gtstore "${ours[@]}"
      measure redis "${theirs[@]}"
    done
    awk -v test="$test" -v pipeline="$pipeline" -v ours="$(median gtstore 1)" -v redis="$(median redis 1)" \
      -v rate="$(median gtstore 2)" -v redis_rate="$(median redis 2)" 'BEGIN {
        printf "%-6s %8d %11.1f %9.1f %6.2f %10d %9d\n", test, pipeline, ours, redis, ours / redis, rate, redis_rate
      }'
  done
done
