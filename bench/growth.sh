#!/usr/bin/env bash
# Measures the cost of an operation as the number of nodes and of keys grows.
#
#   bench/growth.sh [--keys 1000,1000000,10000000] [--nodes 3,5,7,9] [--rounds 5] [--seconds 5]
#
# Prints the nodes' total CPU time per operation, as medians of --rounds. The load is half gets and half puts, with 3
# replicas, 100-byte values, and 50 connections with 16 requests in flight each. The first table varies the nodes at
# 100,000 keys. The second varies the preloaded keys on three nodes, and adds memory and disk per key. A table's
# clusters all run at once and are loaded alternately, so that other work affects them equally. Ten million keys need 6
# GB of memory for indexes and caches, and 5 GB of disk in $TMPDIR or /tmp.
# --keys '' or --nodes '' omits a table. Needs a release build and python3.
set -euo pipefail
cd "$(dirname "$0")/.."
. bench/common.sh

keys=1000,1000000,10000000 nodes=3,5,7,9 rounds=5 seconds=5
parse_options --keys=numbers --nodes=numbers --rounds --seconds -- "$@"

# cluster NAME NODES KEYS: starts a cluster and writes every key. Its manager and process ids are in NAME.manager
# and NAME.pids.
cluster() {
  local first=$((${#started[@]} + 1))
  start_manager "$1" --rep 3 --min-nodes "$2"
  for node in $(seq "$2"); do start_node "$1-$node" --cache-bytes 2GiB; done
  await_nodes "$2"
  echo "$GTSTORE_MANAGER" >"$dir/$1.manager"
  echo "${started[@]:$first}" >"$dir/$1.pids"
  "$bin/gtstore-load" --keys "$3" --fill --duration 1 --pipeline 16 >/dev/null 2>"$dir/$1.fill" ||
    { tail -n 3 "$dir/$1.fill" >&2; exit 1; }
}

# measure NAME KEYS: microseconds of CPU for an operation.
measure() {
  local pids before
  read -ra pids <"$dir/$1.pids"
  before=$(cpu_us "${pids[@]}")
  "$bin/gtstore-load" --manager "$(cat "$dir/$1.manager")" --keys "$2" --duration "$seconds" --pipeline 16 \
    -o json 2>/dev/null >"$dir/load"
  python3 -c "import json; print(round(($(cpu_us "${pids[@]}") - $before) / json.load(open('$dir/load'))['operations'], 2))"
}

# take_turns NAME:KEYS...: runs all rounds, and writes each cluster's results to NAME.us.
take_turns() {
  for _ in $(seq "$rounds"); do
    for one in "$@"; do measure "${one%:*}" "${one#*:}" >>"$dir/${one%:*}.us"; done
  done
}
times() { awk -v one="$1" -v other="$2" 'BEGIN { printf "%.2f", one / other }'; }

if [ -n "$nodes" ]; then
  IFS=, read -ra counts <<<"$nodes"
  all=()
  for count in "${counts[@]}"; do
    cluster "nodes$count" "$count" 100000
    all+=("nodes$count:100000")
  done
  take_turns "${all[@]}"
  echo "| nodes | CPU us/op | to the first |"
  echo "|-------|-----------|--------------|"
  for count in "${counts[@]}"; do
    printf '| %5d | %9s | %12s |\n' "$count" "$(median "nodes$count.us" 1)" \
      "$(times "$(median "nodes$count.us" 1)" "$(median "nodes${counts[0]}.us" 1)")"
  done
  stop_all
fi
if [ -n "$keys" ]; then
  IFS=, read -ra counts <<<"$keys"
  all=()
  for count in "${counts[@]}"; do
    cluster "keys$count" 3 "$count"
    all+=("keys$count:$count")
  done
  take_turns "${all[@]}"
  echo "| keys | CPU us/op | to the first | memory a copy | disk a copy |"
  echo "|------|-----------|--------------|---------------|-------------|"
  for count in "${counts[@]}"; do
    read -ra pids <"$dir/keys$count.pids"
    printf '| %d | %s | %s | %d | %d |\n' "$count" "$(median "keys$count.us" 1)" \
      "$(times "$(median "keys$count.us" 1)" "$(median "keys${counts[0]}.us" 1)")" \
      $(($(rss_kib "${pids[@]}") * 1024 / 3 / count)) \
      $(($(du -sb --exclude="spare*" "$dir/keys$count"-[1-3] | awk '{ sum += $1 } END { printf "%.0f", sum }') / 3 / count))
  done
fi
