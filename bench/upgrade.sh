#!/usr/bin/env bash
# A rolling upgrade under load: every server goes up, back and up again, and then the upgrade is finished.
#
#   bench/upgrade.sh --old DIR [--modes open,secure] [--containers] [--managers 3] [--rate 200] [--seconds 1]
#                    [--keys 4000] [--steps-back 1]
#
# DIR has the programs of the previous release. Four nodes serve a bank and a watcher (both with the old client
# library), three Redis queues, and --rate eventual requests a second, while sectors with --keys keys move. Two queues
# use BLMOVE, one of them through Sentinel. The third has six busy BRPOP workers, also through Sentinel, and each job
# that it loses is reported with its step. Each restart is followed by --seconds of rest. After the finish the cluster
# gets --managers managers, and the queues' database is set to return lost pops.
# With --containers each server is a container, whose image is replaced.
# Exits with 1 if anything is lost, a request fails after its client's own retry, or the old programs refuse a
# directory before the finish or accept one after it. Needs a release build and python3, and for containers Docker.
set -euo pipefail
caller=$PWD
cd "$(dirname "$0")/.."
# shellcheck source=bench/common.sh
. bench/common.sh

old='' modes=open,secure containers='' managers=3 rate=200 seconds=1 keys=4000 steps_back=1
parse_options --old='a directory' --modes=names --containers:"containers=gtstore-upgrade-$$" --managers --rate \
  --seconds --keys --steps-back -- "$@"
[ -z "$old" ] || old=$(cd "$caller" && realpath -e "$old")
[[ -x $old/gtstore && $modes =~ ^(open|secure|open,secure)$ && $managers =~ ^[135]$ ]] || usage
declare -A programs=([old]=$old [new]=$(realpath "$bin")) port=() redis=() pid=() runs=()
nodes=(node1 node2 node3 node4)

fail() { echo "$*" >&2; exit 1; }
gtstore() { "$bin/gtstore" "$@"; }
field() { python3 -c 'import json, sys; print(json.load(sys.stdin)[sys.argv[1]])' "$1"; }
# A container's name under .localhost is its alias in the network, and loopback outside.
host() { if [ -n "$containers" ]; then echo "$1.localhost"; else echo 127.0.0.1; fi; }
addr() { echo "$(host "$1"):${port[$1]}"; }
# begin_step NAME: notes the time for the clients' report.
begin_step() { echo "${EPOCHREALTIME/,/.} step $((++steps)), $1" >>"$dir/steps"; }

make_images() {
  local release
  trap '(remove_containers $?) && finish || finish' EXIT
  docker network create "$containers" >/dev/null
  for release in old new; do
    mkdir "$top/$release"
    ln -s "${programs[$release]}/gtstore" "$top/$release/gtstore"
    # The example application is not run.
    ln -s /bin/true "$top/$release/gtstore-social"
    GTSTORE_IMAGE=$containers:$release tools/package/image.sh "$top/$release"
  done
}

# remove_containers CODE: returns that code.
remove_containers() {
  rm -f "$top"/watched/*
  docker ps -aq --filter "label=$containers" | xargs -r docker rm -fv
  docker network rm "$containers"
  docker rmi "$containers:old" "$containers:new"
  return "$1"
} >/dev/null 2>&1

# start NAME RELEASE ARGS: starts a server at its address, with its directory.
start() {
  local name=$1 ip=127.0.0.1 command
  [ -z "$containers" ] || ip=0.0.0.0
  case $name in
    manager*) command=(gtstore-manager) ;;
    # Transfers are slow, so that a move lasts through several restarts.
    *) command=(gtstore-storage --manager "$(addr manager1)" --redis "$ip:${redis[$name]}"
      --transfer-bytes-per-second 64KiB) ;;
  esac
  command+=(--listen "$ip:${port[$name]}" --http off --data-dir "$dir/$name" "${@:3}")
  if [ "$mode" = open ]; then command+=(--open); else command+=(--tls "$dir/tls-$name"); fi
  if [ -n "$containers" ]; then
    command=(docker run --rm --label "$containers" --network "$containers" --network-alias "$(host "$name")"
      --no-healthcheck --read-only --user "$(id -u)" --volume "$dir:$dir" --env GTSTORE_INVITATION
      --publish "127.0.0.1:${port[$name]}:${port[$name]}" --publish "127.0.0.1:${redis[$name]}:${redis[$name]}"
      "$containers:$2" "${command[@]}" --host "$(host "$name")")
  else
    command[0]=${programs[$2]}/${command[0]}
  fi
  : >"$dir/$name.out"
  "${command[@]}" >>"$dir/$name.out" 2>>"$dir/$name.log" &
  watch_last "$dir/$name.log"
  pid[$name]=$! runs[$name]=$2
  await grep -q 'listening on' "$dir/$name.out"
}

form() {
  local name free
  read -ra free < <(python3 bench/upgrade.py ports 18)
  for name in manager{1..5} "${nodes[@]}"; do
    port[$name]=${free[0]} redis[$name]=${free[1]} free=("${free[@]:2}")
  done
  GTSTORE_MANAGER=$(addr manager1)
  export GTSTORE_MANAGER
  if [ "$mode" = secure ]; then
    "$old/gtstore" certs init "$dir/tls-manager1" >/dev/null 2>&1
    export GTSTORE_TLS=$dir/tls-manager1/admin
  fi
  start manager1 old --rep 3 --min-nodes 4 --sectors 64
  for name in "${nodes[@]}"; do
    if [ "$mode" = open ]; then
      start "$name" old
    else
      GTSTORE_INVITATION=$("$old/gtstore" certs invite node "$name" 2>/dev/null) start "$name" old
    fi
  done
  await_nodes 4
  "$old/gtstore" keyspace create bank --strong >/dev/null
  "$bin/gtstore-load" --fill --ops 1 --keys "$keys" --value-bytes 1000 --key-prefix ballast: --conns 4 >/dev/null 2>&1
}

# Begins a move, unless one is under way.
keep_moving() {
  has_members 4 || return 0
  weight=$((weight == 100 ? 40 : 100)) moves=$((moves + 1))
  await gtstore cluster weight 1 $weight --apply
}

# Waits until the next server may go, and prints the step.
next_step() {
  gtstore cluster upgrade --wait 2m -o json >"$dir/step" || fail "no step may be taken: $(cat "$dir/step")"
  field step <"$dir/step"
}

# roll RELEASE NAME...: restarts these servers with that release, one at a time.
roll() {
  local name step began=$SECONDS
  for name in "${@:2}"; do
    keep_moving
    begin_step "the stop of $name with the ${runs[$name]} release"
    stop TERM "${pid[$name]}"
    [[ $name == manager* ]] || "$old/gtstore-storage" --check "$dir/$name" >"$dir/check" 2>&1 ||
      fail "the old program refuses the directory of $name: $(cat "$dir/check")"
    begin_step "the start of $name with the $1 release"
    start "$name" "$1"
    step=$(next_step)
    # After the last step back no server is new, so there is no upgrade to finish.
    if [[ $step == restart && "$1 $name" != "old ${!#}" ]] && gtstore cluster upgrade --finish 2>/dev/null; then
      fail "the upgrade was finished beside an old server"
    fi
    sleep "$seconds"
  done
  echo "$mode: all servers run the $1 release after $((SECONDS - began)) s, at level $(field level <"$dir/step")"
}

add_managers() {
  local name group=("$(addr manager1)")
  for name in $(seq -f 'manager%g' 2 "$managers"); do
    [ "$mode" = open ] || gtstore certs init "$dir/tls-$name" --from "$dir/tls-manager1" >/dev/null 2>&1
    start "$name" new --join "${group[0]}"
    group+=("$(addr "$name")")
  done
  gtstore cluster managers "${group[@]}" >/dev/null
  echo "$mode: the cluster has $managers managers"
}

check_database() {
  gtstore keyspace list -o plain | grep -q '^redis-0.*sync' || fail "the finish has not changed redis-0 to sync"
  "$old/gtstore" keyspace list >"$dir/check" 2>&1 || fail "the old program cannot read the table: $(cat "$dir/check")"
  echo "$mode: redis-0 has the durability sync"
}

expect_refusal() {
  begin_step "the restart of node1 after the finish"
  stop TERM "${pid[node1]}"
  timeout 10 "$old/gtstore-storage" --listen 127.0.0.1:0 --manager "$GTSTORE_MANAGER" --data-dir "$dir/node1" \
    ${GTSTORE_TLS:+--tls "$dir/tls-node1"} >"$dir/check" 2>&1 || true
  grep -q 'manifest is of format' "$dir/check" || fail "the old program takes a newer directory: $(cat "$dir/check")"
  echo "$mode: the old program now refuses a node's directory"
  start node1 new
}

[ -z "$containers" ] || make_images
code=0
for mode in ${modes//,/ }; do
  weight=100 moves=0 steps=0
  form
  python3 bench/upgrade.py clients "$dir" "$old" "$bin" "$rate" "${redis[node1]}" "${redis[node2]}" \
    "${redis[node3]}" "${redis[node4]}" &
  clients=$!
  await test -e "$dir/loaded"
  roll new manager1 "${nodes[@]}"
  for _ in $(seq "$steps_back"); do
    roll old node4 node3 manager1 node2 node1
    roll new "${nodes[@]}" manager1
  done
  keep_moving
  begin_step "the finish"
  gtstore cluster upgrade --finish -o json >"$dir/finished"
  echo "$mode: finished at level $(field level <"$dir/finished")"
  check_database
  [ "$managers" = 1 ] || add_managers
  next_step >/dev/null
  [ "$(field raised <"$dir/finished")" = False ] || expect_refusal
  await_nodes 4
  [ "$(next_step)" = "done" ] || fail "the upgrade is not done: $(cat "$dir/step")"
  echo "$mode: $moves moves have ended"
  rm "$dir/loaded"
  wait $clients || code=1
  stop_all
done
[ $code = 0 ]
