#!/usr/bin/env bash
# Runs check.py on four new clusters at once: of three and of five nodes, with and without leased reads.
#
#   tests/histories/run.sh [--commands 200000] [--seed 1] [-- OPTIONS OF check.py]
#
# Each cluster gets that many commands, and the next seed. GTSTORE_BIN names the programs, by default those of
# `cargo build --release`.
set -euo pipefail
cd "$(dirname "$0")/../.."
# shellcheck source=bench/common.sh
. bench/common.sh

commands=200000 seed=1 runs=()
parse_options --commands --seed ... -- "$@"
for name in {3,5}-nodes-{confirmed,leased}; do
  nodes=${name%%-*}
  start_manager "$name" --http off --rep 3 --min-nodes "$nodes"
  for node in $(seq "$nodes"); do start_node "$name-$node" --http off; done
  await_nodes "$nodes"
  # The first use of a database creates it.
  await redis-cli -e -p "$(redis_port "$name-1")" set a 1
  "$bin/gtstore" keyspace set redis-0 --reads "${name##*-}" >/dev/null
  runs+=("$name $(sed -n 's/.*Redis protocol at //p' "$dir/$name"-*.out | xargs)")
done

code=0
for run in "${runs[@]}"; do
  read -ra words <<<"$run"
  python3 tests/histories/check.py --commands "$commands" --seed "$seed" "${rest[@]}" "${words[@]:1}" 2>&1 |
    sed "s/^/${words[0]}: /" >"$dir/${words[0]}.txt" &
  running+=($!) seed=$((seed + 1))
done
for pid in "${running[@]}"; do wait "$pid" || code=1; done
cat "$dir"/*.txt
exit $code
