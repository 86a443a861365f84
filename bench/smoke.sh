#!/usr/bin/env bash
# Runs the benchmarks for a moment each, to see that they still work. The figures of such a run mean nothing.
#
#   bench/smoke.sh [WORD]      all of them, or those whose command has this word
#
# It builds the programs and the benches in the profile `ci`, as .ci/run does. Needs python3. What needs root, Redis,
# etcd, valgrind or Docker is left out where that is missing. bench/overload.sh and bench/memory-limit.py have no short
# form, and are not run.
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=.ci/common.sh
. .ci/common.sh
export GTSTORE_BENCH_SMOKE=1
built=$(cargo test --locked --profile ci --color never --no-run --bench peers --bench planner --bench node 2>&1) ||
  { echo "$built" >&2; exit 1; }
# shellcheck source=bench/common.sh
. bench/common.sh
case ${1-} in -*) usage ;; esac

# The longest come first. `--bench NAME` stands for `cargo bench --bench NAME --`. A test compares them with the docs.
brief="--rounds 1 --seconds 0.1 --keys 400 --conns 6"
benchmarks=(
  "bench/failover.sh compare --rounds 1 --faults kill,dead --peer redis-server"
  "bench/failover.sh libraries --libraries sidekiq --durabilities os --count 2"
  "bench/failover.sh orderly --jobs 20000 --restarts 2"
  "--bench peers $brief --out $dir/stores.md --headline"
  "--bench peers $brief --out $dir/strong.md --pipelines 2 --strong --work put,txn2,counter"
  "--bench peers $brief --out $dir/releases.md --pipelines 2 --against $bin --work context --only up"
  "bench/queues.sh --modes calm --jobs 16 --rounds 1 --libraries celery,rq --sectors 64"
  "bench/queues.sh --modes faults --jobs 80 --libraries sidekiq --sectors 64"
  "bench/queues.sh --jobs 16 --rounds 1 --libraries sidekiq --sectors 64 --against $bin"
  "bench/full-cache.py --programs $bin --seconds 20 --times 0.2"
  "bench/failover.sh judge"
  "bench/backlog.sh --jobs 50 --sectors 16"
  "bench/instructions.sh --ops 100 --keys 100 --pipeline 1 --nodes 1"
  "bench/short-lived.sh --redis --nodes 3 --seconds 1 --rate 200"
  "bench/security.sh --rounds 1 --seconds 0.3 --rate 200 --logins 5 --handshakes 20"
  "bench/upgrade.sh --old $bin --modes open --managers 1 --steps-back 0 --keys 10 --rate 20 --seconds 0"
  "bench/stopped-node.sh --seconds 1 --percent 5 --keys 500"
  "bench/larger-than-memory.sh 2 1 1"
  "bench/cluster.sh --rounds 1 --keys 1000 --ops 1000 --conns 7 --pipeline 4 --charts $dir"
  "bench/import-export.sh --records 1000 --nodes 1"
  "bench/against.sh $bin --rounds 1 --keys 1000 --rate 500 --seconds 0.3"
  "bench/sweep.sh --groups small,collections --sizes 100 --seconds 0.01 --only MULTI|Sidekiq|XACK"
  "bench/sweep.sh ceiling --rounds 1 --seconds 0.01 --only MULTI"
  "bench/round-trips.py --programs $bin --rtt-ms 10 --tries 1"
  "bench/memory.sh --keys 200 --seconds 0"
  "bench/large-commands.py --elements 1000 --only POP"
  "bench/backup.sh --keys 500 --rate 200 --rounds 1 --seconds 0.3 --sectors 64"
  "bench/prefix.sh --keys 500 --rounds 1"
  "--bench planner --runs 1 --sectors 64"
  "--bench node --keys 2000 --ops 2000"
  "$bin/gtstore-sim --scale 10"
  # Last and alone, since its nine servers need both cores.
  "bench/soak.sh --minutes 0 --round 10 --seed 1"
)

# run COMMAND: prints one line, and the benchmark's output if it fails.
run() {
  local words needs=() program output=$dir/$BASHPID began=$SECONDS seconds_max=180
  read -ra words <<<"$1"
  case ${words[0]} in
    --bench) words=("$(sed -n "s|.*(\(.*/${words[1]}-[0-9a-f]*\))\$|\1|p" <<<"$built")" "${words[@]:2}") ;;
    bench/sweep.sh) needs=(redis-server cc) ;;
    bench/queues.sh) needs=(redis-server sidekiq target/applications/bin/celery) ;;
    bench/backlog.sh) needs=(redis-server curl php target/applications/bin/celery) ;;
    bench/failover.sh)
      [ "${words[1]}" = judge ] || needs=(ip nft redis-server sidekiq)
      [ "${words[1]}" = judge ] || [ $UID = 0 ] || { .ci/left-out "${words[0]}" "it needs root"; return; }
      ;;
    bench/instructions.sh) needs=(valgrind) ;;
    bench/soak.sh | bench/full-cache.py)
      docker info >/dev/null 2>&1 || { .ci/left-out "${words[0]}" "no Docker engine answers"; return; }
      # It gives each step three minutes, and then says which one is stuck.
      seconds_max=900
      ;;
  esac
  for program in "${needs[@]}"; do
    command -v "$program" >/dev/null || { .ci/left-out "${words[0]}" "no $program is installed"; return; }
  done
  if timeout $seconds_max "${words[@]}" >"$output" 2>&1 </dev/null; then
    printf 'ok     %3d s  %s\n' $((SECONDS - began)) "$1"
    sed -n 's/.* is left out: //p' "$output" | sort -u | while read -r why; do .ci/left-out "${1%% --[!b]*}" "$why"; done
  else
    printf 'FAILED %3d s  %s\n%s\n' $((SECONDS - began)) "$1" "$(sed 's/^/    /' "$output")"
    touch "$dir/failed"
  fi
}

# Three at a time, since they mostly wait for servers.
for benchmark in "${benchmarks[@]}"; do
  [[ $benchmark == *"${1-}"* ]] || continue
  [[ $benchmark == bench/soak.sh* ]] && at_once=1 || at_once=3
  await_place "$at_once"
  run "$benchmark" &
  running+=($!)
done
[ ${#running[@]} -gt 0 ] || usage
wait "${running[@]}"
[ ! -e "$dir/failed" ]
