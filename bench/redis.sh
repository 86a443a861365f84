#!/usr/bin/env bash
# The servers' CPU time per Redis operation: three nodes, beside a Valkey or Redis with two replicas and
# `appendonly yes`, which gets `WAIT 1` after each pipeline of writes. Then the p50 of one connection. The stores take
# turns, and the tables have the medians. Needs redis-cli, and the other server.
#
#   bench/redis.sh [--server valkey-server] [--requests N] [--keys N] [--rounds N] [--tests set,get,...]
#                  [--pipelines 1,16]
#
# The 48 connections go to the node that Sentinel names. Keys and values have 16 bytes. MSET sets 10 keys, and gets a
# tenth of the requests. HSET and ZADD change one collection of up to 5,000 elements, and a job is LPUSH, LMOVE and LPOP
# of 200 bytes. Those three get a quarter. Pipelines of 1 get a quarter again. The log's bytes are those of one node.
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=bench/common.sh
. bench/common.sh
server=$(command -v valkey-server || echo redis-server)
requests=192000 rounds=5 tests=set,get,incr,job,mset,hset,zadd pipelines=1,16 keys=100000 elements=5000
parse_options --server='a program' --requests --keys --rounds --tests=names --pipelines=numbers -- "$@"
[[ $tests, =~ ^((set|get|incr|job|mset|hset|zadd),)+$ && $pipelines, =~ ^([1-9][0-9]*,)+$ ]] || usage

start_manager manager --http off
for node in node-{1,2,3}; do start_node "$node" --http off; done
await_nodes 3
ours=("${started[@]}")
await redis-cli -e -p "$(redis_port node-1)" set ready yes
master=$(redis-cli -p "$(redis_port node-1)" sentinel get-master-addr-by-name mymaster | tail -n 1)

start_redis "$server"
theirs=("${started[@]:4}")

# The end of the first node's log. A segment is named after its first position, and zeros follow its records.
logged_bytes() {
  python3 -c 'import pathlib, sys
newest = max(pathlib.Path(sys.argv[1]).glob("log-" + "[0-9a-f]" * 16))
print(int(newest.name[4:], 16) + len(newest.read_bytes().rstrip(b"\0")))' "$dir/node-1"
}

run_gtstore() { python3 bench/pipelines.py "$master" "$@"; }
run_other() { python3 bench/pipelines.py "$primary" --wait "$@"; }

# measure NAME PIDS: appends a line to the file NAME: CPU µs per operation, operations a second, and the p50 in µs.
measure() {
  local cpu figures
  cpu=$(cpu_ns "${@:2}")
  figures=$("run_$1" "$test" "$count" --names "$names" --pipeline "$pipeline" --connections "$conns")
  awk -v ns=$(($(cpu_ns "${@:2}") - cpu)) -v count="$count" -v figures="$figures" \
    'BEGIN { print ns / count / 1000, figures }' >>"$dir/$1"
}

# Runs the rounds of $test, and sets `logged` to the bytes that a node has logged for each operation.
compare() {
  for name in gtstore other; do : >"$dir/$name"; done
  logged=$(logged_bytes)
  for _ in $(seq "$rounds"); do
    measure gtstore "${ours[@]}"
    measure other "${theirs[@]}"
  done
  logged=$((($(logged_bytes) - logged) / (count * rounds)))
}

# ratio COLUMN: GTStore's median, the other's, and their ratio.
ratio() { awk -v ours="$(median gtstore "$1")" -v other="$(median other "$1")" 'BEGIN { print ours, other, ours / other }'; }

for name in gtstore other; do "run_$name" set "$keys" --names "$keys" --in-order >/dev/null; done

"$server" --version | cut -d' ' -f1-3
printf '%-6s %8s %11s %9s %6s %10s %9s %10s\n' test pipeline 'GTStore us' 'other us' ratio GTStore/s other/s 'log bytes'
conns=48
for test in ${tests//,/ }; do
  for pipeline in ${pipelines//,/ }; do
    case $test in
      mset) count=$((requests / 10)) names=$keys ;;
      job | hset | zadd) count=$((requests / 4)) names=$elements ;;
      *) count=$requests names=$keys ;;
    esac
    [ "$pipeline" != 1 ] || count=$((count / 4))
    compare
    read -r cpu other_cpu times < <(ratio 1)
    printf '%-6s %8d %11.1f %9.1f %6.2f %10d %9d %10d\n' "$test" "$pipeline" "$cpu" "$other_cpu" "$times" \
      "$(median gtstore 2)" "$(median other 2)" "$logged"
  done
done

printf '\n%-15s %11s %9s %6s\n' 'one connection' 'p50 in us' other ratio
conns=1 pipeline=1 count=$(((requests + 39) / 40)) names=$keys
for test in set get; do
  compare
  read -r p50 other_p50 times < <(ratio 3)
  printf '%-15s %11.0f %9.0f %6.2f\n' "$test" "$p50" "$other_p50" "$times"
done
