#!/usr/bin/env bash
# What further nodes cost clients that know nothing of clusters: the servers' CPU time on six nodes and on three, in
# turns, for commands of redis-benchmark and for a BullMQ job with the default prefix. Needs redis-benchmark and
# tests/applications/install.sh.
#
#   bench/plain-clients.sh [--nodes 6] [--requests 192000] [--jobs 2000] [--rounds 5] [--placement together]
#
# SET and GET come in pipelines of 16, and an MSET has 10 keys. Their 48 connections are spread over all nodes. BullMQ
# is connected to one node that does not lead its queue. The table has the medians. It fails at a ratio of over 1.7.
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=bench/common.sh
. bench/common.sh

nodes=6 requests=192000 jobs=2000 rounds=5 placement=together conns=48
parse_options --nodes --requests --jobs --rounds --placement='together or spread' -- "$@"
bullmq=(target/applications/bin/python bench/queues.py bullmq)
[ -e target/applications/pins ] || { echo "run tests/applications/install.sh first" >&2; exit 1; }
export REDIS_URL RUNS=$dir/runs

# cluster NAME NODES: starts one, and writes its Redis ports to the file NAME.ports.
cluster() {
  start_manager "$1" --http off --min-nodes "$2"
  for node in $(seq "$2"); do start_node "$1-$node" --http off --redis-placement "$placement"; done
  await_nodes "$2"
  sed -n 's/.*Redis protocol at .*://p' "$dir/$1"-*.out >"$dir/$1.ports"
  await redis-cli -e -p "$(head -n 1 "$dir/$1.ports")" set ready yes
}

# commands COUNT PIPELINE: runs as many of the command $test, through all `ports`.
commands() {
  local port pid pids=()
  for port in "${ports[@]}"; do
    { redis-benchmark -p "$port" -c $((conns / ${#ports[@]})) -n $(($1 / ${#ports[@]})) -P "$2" -t "$test" -r 10000 \
      -d 16 -q >"$dir/benchmark-$port" 2>&1 || { tr '\r' '\n' <"$dir/benchmark-$port" | tail -n 2 >&2 && false; }; } &
    pids+=($!)
  done
  for pid in "${pids[@]}"; do wait "$pid"; done
}

has_run() { [ "$(wc -l <"$RUNS")" -ge "$jobs" ]; }

# Adds the jobs and works them off.
work_off() {
  local leader workers
  leader=$(redis_leader "${ports[0]}" bull:default:wait)
  REDIS_URL=redis://127.0.0.1:$(printf '%s\n' "${ports[@]}" | grep -vx "$leader" | sed -n 1p)/0
  : >"$RUNS"
  "${bullmq[@]}" work >"$dir/workers.log" 2>&1 </dev/null &
  workers=$!
  watch_last "$dir/workers.log"
  "${bullmq[@]}" add 0 "$jobs"
  pause=0.2 await has_run
  stop KILL "$workers"
}

# measure NAME PIDS: appends microseconds per command or job to the file NAME.us.
measure() {
  local cpu count ports
  mapfile -t ports <"$dir/$1.ports"
  cpu=$(cpu_ns "${@:2}")
  case $test in
    set | get) count=$requests && commands "$count" 16 ;;
    mset) count=$((requests / 10)) && commands "$count" 1 ;;
    bullmq) count=$jobs && work_off ;;
  esac
  awk -v cpu=$(($(cpu_ns "${@:2}") - cpu)) -v count="$count" 'BEGIN { print cpu / count / 1000 }' >>"$dir/$1.us"
}

cluster many "$nodes"
many=("${started[@]}")
cluster three 3
three=("${started[@]:${#many[@]}}")

code=0
printf '%-6s %12s %12s %6s\n' test "$nodes nodes, us" '3 nodes, us' ratio
for test in set get mset bullmq; do
  rm -f "$dir"/*.us
  for _ in $(seq "$rounds"); do
    measure many "${many[@]}"
    measure three "${three[@]}"
  done
  awk -v test=$test -v many="$(median many.us 1)" -v three="$(median three.us 1)" \
    'BEGIN { printf "%-6s %12.1f %12.1f %6.2f\n", test, many, three, many / three; exit many > 1.7 * three }' || code=1
done
[[ $code = 0 || -n ${GTSTORE_BENCH_SMOKE-} ]]
