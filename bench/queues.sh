#!/usr/bin/env bash
# Job queues on three nodes, beside Redis with two replicas and `appendonly yes`. Each library works off jobs that do
# nothing but note their run in a file, with 8 workers. Needs redis-server and tests/applications/install.sh.
#
#   bench/queues.sh [--jobs 20000] [--libraries celery,sidekiq,rq,bullmq] [--modes faults,calm] [--rounds 3] [--leader]
#                   [--sectors 1024] [--against DIR]
#
# Half of the jobs wait when the workers start, and the others are added while they work. Every run has new servers.
# Clients are connected to a node that does not lead the queue.
#
#   faults   The leader is killed after an eighth of the jobs. After a quarter a new node replaces it, and then another
#            joins, and the database is spread over the four. The last quarter is added once its keys have moved. Redis
#            is not disturbed. Fails if a job is lost or cannot be added, or if more jobs run twice than on Redis.
#   calm     The medians of jobs a second, and of all servers' CPU time per job. The stores take turns. With --leader
#            the clients are connected to the leader. With --against, the programs in DIR take the place of Redis, and
#            only this mode runs.
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=bench/common.sh
. bench/common.sh

jobs=20000 libraries=celery,sidekiq,rq,bullmq modes=faults,calm rounds=3 sectors=1024 to_leader=false against=''
parse_options --jobs --rounds --sectors --libraries=names --modes=names --leader:to_leader=true \
  --against='a directory' -- "$@"
baseline=Redis own=$bin
if [ -n "$against" ]; then
  [ -x "$against/gtstore-storage" ] || { echo "$against/gtstore-storage is not there" >&2; exit 2; }
  baseline=other modes=calm
fi
[[ $libraries, =~ ^((celery|sidekiq|rq|bullmq),)+$ && $modes, =~ ^((faults|calm),)+$ ]] || usage
[[ $jobs =~ ^[1-9][0-9]+$ ]] || usage
venv=$PWD/target/applications
if [ ! -e "$venv/pins" ] || ! command -v sidekiq redis-server >/dev/null; then
  echo "run tests/applications/install.sh first" >&2
  exit 1
fi
declare -A queue_key=([celery]=celery [sidekiq]=queue:default [rq]=rq:queue:default [bullmq]=bull:default:wait)
# Seconds without progress after which jobs count as lost. BullMQ takes up to 60 to recover a stalled job.
patience=75
export REDIS_URL RUNS
# Compiling the libraries anew would take seconds at each start.
unset PYTHONDONTWRITEBYTECODE

# Sets `port` for the clients, and for GTStore `leader` to the pid of the queue's leader.
start_store() {
  local leading node
  if [ "$1" = Redis ]; then
    start_redis redis-server
    port=$primary
    return
  fi
  if [ "$1" = other ]; then bin=$against; else bin=$own; fi
  start_manager manager --http off --sectors "$sectors"
  for node in 1 2 3; do start_node "node-$node" --http off; done
  await_nodes 3
  await redis-cli -e -p "$(redis_port node-1)" set ready yes
  leading=$(redis_leader "$(redis_port node-1)" "${queue_key[$library]}")
  for node in 1 2 3; do
    if [ "$(redis_port node-$node)" = "$leading" ]; then leader=${started[node]}; else port=$(redis_port node-$node); fi
  done
  if $to_leader && [ "$mode" = calm ]; then port=$leading; fi
}

# nodes_where CONDITION: the ids of the nodes for which a Python expression about `node` holds. Fails without one.
nodes_where() {
  "$bin/gtstore" status -o json |
    python3 -c "import json, sys; print(*(node['id'] for node in json.load(sys.stdin)['nodes'] if $1))" | grep .
}
has_owners() { [ "$(nodes_where 'node["sectors"] > 0' | wc -w)" = "$1" ] && is_well "$1"; }

# A node that merely joins would wait for the dead one.
replace_and_grow() {
  local dead='node["health"] == "down"'
  pause=0.2 await nodes_where "$dead"
  start_node node-4 --http off
  pause=0.2 await nodes_where 'node["id"] == 4'
  "$bin/gtstore" cluster replace "$(nodes_where "$dead")" 4 --apply >/dev/null
  pause=0.5 await has_owners 3
  start_node node-5 --http off
  pause=0.5 await has_owners 4
  "$bin/gtstore" keyspace set redis-0 --placement spread >/dev/null
}

# work_off STORE: one run. Sets `lost`, `doubled`, `rate`, and by the mode `left` or `cpu_per_job`.
work_off() {
  local client=("$venv/bin/python" bench/queues.py "$library") servers cpu workers adding deadline below
  [ "$library" != sidekiq ] || client=(ruby bench/queues.rb)
  start_store "$1"
  servers=("${started[@]}") REDIS_URL=redis://127.0.0.1:$port/0 RUNS=$dir/runs
  : >"$RUNS"
  cpu=$(cpu_ns "${servers[@]}")
  "${client[@]}" add 0 $((jobs / 2))
  "${client[@]}" work >"$dir/workers.log" 2>&1 </dev/null &
  workers=$!
  watch_last "$dir/workers.log"
  if [ "$mode $1" = "faults GTStore" ]; then
    "${client[@]}" add $((jobs / 2)) $((jobs * 3 / 4)) &
    adding=$!
    await_runs $((jobs / 8))
    stop KILL "$leader"
    echo "$library: killed the leader after $(jobs_run) jobs" >&2
    await_runs $((jobs / 4))
    echo "$library: new nodes join after $(jobs_run) jobs" >&2
    replace_and_grow
    echo "$library: the keys have moved after $(jobs_run) jobs" >&2
    wait "$adding"
    "${client[@]}" add $((jobs * 3 / 4)) "$jobs"
  else
    "${client[@]}" add $((jobs / 2)) "$jobs"
  fi
  await_runs "$jobs"
  if [ "$mode" = calm ]; then
    cpu_per_job=$((($(cpu_ns "${servers[@]}") - cpu) / jobs / 1000))
  else
    # A job that the library still holds may run again.
    deadline=$((SECONDS + patience))
    while left=$("${client[@]}" left | wc -l); [ "$left" != 0 ] && [ $SECONDS -lt $deadline ]; do sleep 1; done
  fi
  mapfile -t below < <(descendants "$workers")
  stop KILL "$workers" "${below[@]}"
  grep -m5 -E 'Error|ERROR|error:' "$dir/workers.log" | cut -c-200 | sed "s/^/$library on $1: /" >&2 || true

  lost=$((jobs - $(jobs_run))) doubled=$(cut -d' ' -f1 "$RUNS" | sort | uniq -d | wc -l)
  rate=$(awk 'NR == 1 { first = $2 } END { printf "%.2f", (NR > 1 ? (NR - 1) / ($2 - first) : 0) }' "$RUNS")
  stop_all
}

faults() {
  local on_redis
  work_off Redis
  on_redis=("$lost" "$doubled" "$left")
  work_off GTStore
  printf '%-8s %7d %6d %8d %6d %12d %8d %6d\n' "$library" "$jobs" "$lost" "$doubled" "$left" "${on_redis[@]}"
  [ "$lost $left" = "0 0" ] && [ "$doubled" -le "${on_redis[1]}" ] || code=1
}

calm() {
  local store
  for _ in $(seq "$rounds"); do
    for store in GTStore $baseline; do
      work_off "$store"
      [ "$lost" = 0 ] || { echo "$library lost $lost jobs on $store" >&2; exit 1; }
      echo "$cpu_per_job $rate" >>"$top/$library-$store"
    done
  done
  awk -v library="$library" -v ours="$(median "../$library-GTStore" 1)" -v base="$(median "../$library-$baseline" 1)" \
    -v rate="$(median "../$library-GTStore" 2)" -v base_rate="$(median "../$library-$baseline" 2)" 'BEGIN {
      printf "%-8s %11d %9d %6.2f %10d %9d %6.2f\n", library, ours, base, ours / base, rate, base_rate,
        base_rate / rate
    }'
}

if [ -n "$against" ]; then echo "$bin against $against"; else redis-server --version | cut -d' ' -f1-3; fi
code=0
for mode in ${modes//,/ }; do
  if [ "$mode" = faults ]; then
    printf '%-8s %7s %6s %8s %6s %12s %8s %6s\n' library jobs lost doubled left 'Redis: lost' doubled left
    for library in ${libraries//,/ }; do faults; done
  else
    printf '%-8s %11s %9s %6s %10s %9s %6s\n' library 'GTStore us' "$baseline us" ratio GTStore/s "$baseline/s" ratio
    for library in ${libraries//,/ }; do calm; done
  fi
done
[ $code = 0 ]
