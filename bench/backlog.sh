#!/usr/bin/env bash
# A backlog: delayed jobs of 1 KiB are all due when the workers of Laravel or BullMQ start. Three nodes take turns with
# Redis, which has two replicas and `appendonly yes`. Needs redis-server, curl and tests/applications/install.sh.
#
#   bench/backlog.sh [--jobs 100000] [--libraries laravel,bullmq] [--sectors 1024]
#
# Meanwhile another client sends one SET after another. All clients are connected to a node that does not lead the
# queue.
#
#   drained     the seconds from the workers' start to their last job
#   wait        the other client's longest wait for a reply, in milliseconds
#   elections   the elections that the nodes have held meanwhile
#
# It fails if a job does not run, if the other client gets an error, or if there is an election.
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=bench/common.sh
. bench/common.sh

jobs=100000 libraries=laravel,bullmq sectors=1024
parse_options --jobs --sectors --libraries=names -- "$@"
[[ $libraries, =~ ^((laravel|bullmq),)+$ && $jobs =~ ^[1-9][0-9]*$ ]] || usage
if [ ! -e target/applications/pins ] || ! command -v php >/dev/null; then
  echo "run tests/applications/install.sh first" >&2
  exit 1
fi
# Seconds without progress after which the queue counts as stuck.
patience=60
export REDIS_URL RUNS PAYLOAD_BYTES=1024

# Sets `port` for the clients.
start_store() {
  local node leader
  if [ "$1" = Redis ]; then
    start_redis redis-server
    port=$primary
    return
  fi
  start_manager manager --http off --sectors "$sectors"
  for node in node-{1,2,3}; do start_node "$node"; done
  await_nodes 3
  port=$(redis_port node-1)
  # A sector holds its first election at its first command.
  seq $((20 * sectors)) | sed 's/.*/SET warm:& x/' | redis-cli -p "$port" --pipe >/dev/null
  leader=$(redis_leader "$port" warm:1)
  [ "$port" != "$leader" ] || port=$(redis_port node-2)
}

# The elections of all nodes so far. Redis has none.
elections() {
  find "$dir" -name 'node-*.out' -exec sed -n 's|.*HTTP at \(http://.*\)/$|\1/metrics|p' {} + |
    while read -r url; do curl -fsS "$url"; done |
    awk '/^gtstore_strong_elections_total/ { sum += $2 } END { print sum + 0 }'
}

# drain STORE: one run. Prints its line, and sets `code` if it fails.
drain() {
  local client=(target/applications/bin/python bench/queues.py bullmq) held began bystander workers below lost
  [ "$library" = bullmq ] || client=(php bench/backlog.php)
  start_store "$1"
  REDIS_URL=redis://127.0.0.1:$port/0 RUNS=$dir/runs
  : >"$RUNS"
  "${client[@]}" delay 0 "$jobs"
  held=$(elections) began=$SECONDS
  python3 bench/bystander.py "127.0.0.1:$port" >"$dir/wait" &
  bystander=$!
  await test -s "$dir/wait"
  "${client[@]}" work >"$dir/workers.log" 2>&1 </dev/null &
  workers=$!
  watch_last "$dir/workers.log"
  await_runs "$jobs"
  # It has ended by itself if it got an error.
  kill "$bystander" 2>/dev/null || code=1
  mapfile -t below < <(descendants "$workers")
  stop KILL "$workers" "${below[@]}"
  held=$(($(elections) - held)) lost=$((jobs - $(jobs_run)))
  printf '%-8s %-8s %7d %5d %8d %6d %10d\n' "$library" "$1" "$jobs" "$lost" $((SECONDS - began)) \
    "$(tail -n 1 "$dir/wait")" "$held"
  head -n 5 "$dir/workers.log" | cut -c-200 >&2
  [[ $lost = 0 && ($held = 0 || -n ${GTSTORE_BENCH_SMOKE-}) ]] || code=1
  stop_all
}

code=0
redis-server --version | cut -d' ' -f1-3
printf '%-8s %-8s %7s %5s %8s %6s %10s\n' library store jobs lost drained wait elections
for library in ${libraries//,/ }; do
  for store in GTStore Redis; do drain $store; done
done
[ $code = 0 ]
