#!/usr/bin/env bash
# Job queues that know only sentinels, on five nodes whose master fails. Each library has its default prefix, 8 workers
# and a timeout of 3 seconds. Needs redis-cli, curl and tests/applications/install.sh.
#
#   bench/failover.sh [--jobs 5000] [--rate 100] [--libraries celery,sidekiq,rq,bullmq]
#                     [--faults kill,pause,cut,upgrade] [--sectors 1024]
#
# For each fault, a producer adds the jobs at this rate a second, and repeats each until it is acknowledged. After a
# quarter of them, the master's node is killed, paused, cut off from the other nodes, or stopped and started again as in
# an upgrade. The first three last until the last job has run.
#
#   lost       jobs that have neither run nor are held
#   held       jobs that have not run, but that the library still has in the store, as taken or failed
#   twice      jobs that have run more than once
#   stall      the longest time in which no job has run, in seconds
#   switches   the `+switch-master` messages from each of the four other nodes, while the fault lasted
#
# It fails if a job is lost, if work stalls for over 2 seconds after a kill, or if a node does not publish exactly one
# switch for a master that stays away. Celery and Sidekiq take jobs with BRPOP, so each of their waiting connections may
# lose one, except in an upgrade. That is shown, but is no failure.
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=bench/common.sh
. bench/common.sh

jobs=5000 rate=100 libraries=celery,sidekiq,rq,bullmq faults=kill,pause,cut,upgrade sectors=1024
parse_options --jobs --rate --sectors --libraries=names --faults=names -- "$@"
[[ $libraries, =~ ^((celery|sidekiq|rq|bullmq),)+$ && $faults, =~ ^((kill|pause|cut|upgrade),)+$ ]] || usage
[[ $jobs =~ ^[1-9][0-9]+$ && $rate =~ ^[1-9] ]] || usage
venv=$PWD/target/applications
if [ ! -e "$venv/pins" ] || ! command -v sidekiq >/dev/null; then
  echo "run tests/applications/install.sh first" >&2
  exit 1
fi
# The connections of each library that wait in BRPOP.
declare -A popping=([celery]=1 [sidekiq]=8 [rq]=0 [bullmq]=0)
# Seconds without a run after which the workers count as stuck.
patience=60
export SENTINELS RUNS
# Compiling the libraries anew would take seconds at each start.
unset PYTHONDONTWRITEBYTECODE

# said NODE WORDS: what follows these words in the lines of a node's first start.
said() { sed -n "s|.*$2 ||p" "$dir/node-$1.first"; }
port_of() { said "$1" 'Redis protocol at' | cut -d: -f2; }
http_of() { said "$1" 'HTTP at' | cut -d/ -f3; }
id_of() { said "$1" ': node' | cut -d' ' -f1; }

start_cluster() {
  local node
  start_manager manager --http off --sectors "$sectors" --min-nodes 5
  for node in {1..5}; do
    start_node "node-$node" --allow-fault-injection --sentinel 127.0.0.1
    pids[node]=$!
  done
  await_nodes 5
  for node in {1..5}; do
    await grep -q ' ready on ' "$dir/node-$node.out"
    cp "$dir/node-$node.out" "$dir/node-$node.first"
  done
  SENTINELS=$(for node in {1..5}; do said "$node" 'Sentinel at'; done | paste -sd,)
  await redis-cli -e -p "$(port_of 1)" set ready yes
}

# Starts the master's node again, on the ports that it had.
start_again() {
  listen=$(said "$master" 'listening on') start_node "node-$master" --allow-fault-injection \
    --http "$(http_of "$master")" --redis "127.0.0.1:$(port_of "$master")" --sentinel "$(said "$master" 'Sentinel at')"
  pids[master]=$!
}

# Sets `master` to the node that all name, or fails.
find_master() {
  local node named
  named=$(for node in {1..5}; do
    redis-cli -p "$(port_of "$node")" sentinel get-master-addr-by-name mymaster | tail -n 1
  done | sort -u)
  for master in {1..5}; do [ "$(port_of "$master")" != "$named" ] || return 0; done
  return 1
}

# partition GROUPS: has the nodes drop the messages between these groups of ids.
partition() { curl -fsS -X PUT -d "{\"partition\": [$1]}" "http://$(http_of "$master")/v1/cluster/faults" >/dev/null; }

begin_fault() {
  local node
  case $fault in
    kill) stop KILL "${pids[master]}" ;;
    pause) kill -STOP "${pids[master]}" ;;
    cut) partition "[$(id_of "$master")], [$(for node in "${others[@]}"; do id_of "$node"; done | paste -sd,)]" ;;
    upgrade) stop TERM "${pids[master]}" && start_again ;;
  esac
}

end_fault() {
  case $fault in
    kill) start_again ;;
    pause) kill -CONT "${pids[master]}" ;;
    cut) partition '' ;;
  esac
  await_nodes 5
}

# await_run NUMBER: returns once that job or a later one has run, or none has for $patience seconds.
await_run() {
  local runs before=-1 since
  until awk -v least="$1" '$1 >= least { found = 1 } END { exit !found }' "$RUNS"; do
    runs=$(wc -l <"$RUNS")
    [ "$runs" = "$before" ] || before=$runs since=$SECONDS
    [ $((SECONDS - since)) -lt $patience ] || return 0
    sleep 0.2
  done
}

# The numbers of the jobs that have not run, sorted as text.
not_run() { comm -23 <(seq 0 $((jobs - 1)) | sort) <(cut -d' ' -f1 "$RUNS" | sort -u); }

# One library through one fault. Prints its line, and sets `code` if it fails.
run() {
  local client=("$venv/bin/python" bench/queues.py "$library") others=() listeners=() node workers producer below
  local began stall switches held lost twice excused=${popping[$library]}
  [ "$library" != sidekiq ] || client=(ruby bench/queues.rb)
  await redis-cli -e -p "$(port_of 1)" flushdb
  await find_master
  # A large flush changes the master too. That switch must not be counted.
  sleep 2
  await find_master
  for node in {1..5}; do [ "$node" = "$master" ] || others+=("$node"); done
  for node in "${others[@]}"; do
    redis-cli -u "redis://$(said "$node" 'Sentinel at')" subscribe +switch-master >"$dir/heard-$node" &
    listeners+=($!)
  done
  RUNS=$dir/runs-$library-$fault
  : >"$RUNS"
  "${client[@]}" work >"$dir/workers.log" 2>&1 </dev/null &
  workers=$!
  watch_last "$dir/workers.log"
  "${client[@]}" offer 0 1 "$rate"
  await test -s "$RUNS"
  "${client[@]}" offer 1 "$jobs" "$rate" 2>"$dir/producer.log" &
  producer=$!

  await_run $((jobs / 4))
  began=$(tail -n 1 "$RUNS" | cut -d' ' -f2)
  begin_fault
  await_run $((jobs - 1))
  # A switch is published half a second after the change.
  sleep 1
  switches=$(for node in "${others[@]}"; do grep -c '^mymaster ' "$dir/heard-$node" || true; done | paste -sd,)
  end_fault
  await_run $((jobs - 1))
  wait "$producer"
  stall=$(sort -k2,2g "$RUNS" | awk -v began="$began" -v final=$((jobs - 1)) '
    $2 > began && $2 - before > most { most = $2 - before } { before = $2 } $1 == final { exit }
    END { printf "%.1f", most }')

  mapfile -t below < <(descendants "$workers")
  stop KILL "$workers" "${below[@]}" "${listeners[@]}"
  "${client[@]}" left | sort -u >"$dir/left"
  held=$(not_run | comm -12 - "$dir/left" | wc -l) lost=$(not_run | comm -23 - "$dir/left" | wc -l)
  twice=$(cut -d' ' -f1 "$RUNS" | sort | uniq -d | wc -l)
  printf '%-8s %-8s %7d %5d %5d %6d %6s  %s\n' "$library" "$fault" "$jobs" "$lost" "$held" "$twice" "$stall" "$switches"

  [ "$fault" != upgrade ] || excused=0
  [ "$lost" -le "$excused" ] || fail "has lost jobs"
  grep -q "^$((jobs - 1)) " "$RUNS" || fail "has not resumed its work"
  [ -z "${GTSTORE_BENCH_SMOKE-}" ] || return 0
  [[ $fault == upgrade || $switches == 1,1,1,1 ]] || fail "was not told of exactly one switch"
  [[ $fault != kill || ${stall/./} =~ ^([01].|20)$ ]] || fail "has stalled for over 2 seconds"
}

fail() {
  echo "$library $1 ($fault)" >&2
  code=1
}

code=0 pids=()
start_cluster
printf '%-8s %-8s %7s %5s %5s %6s %6s  %s\n' library fault jobs lost held twice stall switches
for library in ${libraries//,/ }; do
  for fault in ${faults//,/ }; do run; done
done
[ $code = 0 ]
