#!/usr/bin/env bash
# Prints a node's bytes of memory for each key of 16 bytes with a value of 16 bytes, under several mixes of writes.
#
#   bench/memory.sh [--keys 300000] [--seconds 20] [-- NODE OPTIONS]
#
# Each mix runs on a new node. The figure is the growth of its anonymous resident memory, divided by the keys that are
# left. It includes a few megabytes of buffers, so few keys overstate it. Deleted keys get --seconds to be reaped, and
# the other mixes rest for a tenth of that. The script exits with 1 if a figure is above 150.
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=bench/common.sh
. bench/common.sh

keys=300000 seconds=20
parse_options --keys --seconds ... -- "$@"

resident_kib() { awk '/^RssAnon/ { print $2 }' "/proc/${started[1]}/status"; }

# native KEYSPACE PASSES CONNECTIONS PIPELINE: writes every key PASSES times. Keys end in a number of up to six digits.
native() {
  "$bin/gtstore-load" -k "$1" --ratio 0 --distribution sequential --keys "$keys" --ops $((keys * $2)) \
    --key-prefix load:12345 --value-bytes 16 --conns "$3" --pipeline "$4" -o json >"$dir/load"
}

redis() { python3 bench/memory.py "$dir/node.out" "$keys" "$1"; }

# measure NAME TENTHS COMMAND...: runs a mix, and rests for TENTHS of --seconds.
measure() {
  local before each
  start_manager manager --rep 1 --http off
  start_node node --cache-bytes 1GiB "${rest[@]}"
  await_nodes 1
  "$bin/gtstore" keyspace create eventual --durability os >/dev/null
  "$bin/gtstore" keyspace create redis-0 --strong --durability os >/dev/null
  "$bin/gtstore" keyspace create strong --strong --durability os >/dev/null
  await_nodes 1
  before=$(resident_kib)
  "${@:3}"
  sleep "$(awk "BEGIN { print $seconds * $2 / 10 }")"
  each=$((($(resident_kib) - before) * 1024 / keys))
  printf '%-28s %5d bytes a key\n' "$1" "$each"
  [ "$each" -le 150 ] || [ -n "${GTSTORE_BENCH_SMOKE-}" ] || code=1
  stop_all
}

code=0
measure "eventual, bulk load" 1 native eventual 1 4 128
measure "eventual, overwrites" 1 native eventual 3 32 1
measure "strong, 32 in flight" 1 native strong 1 32 1
measure "Redis, bulk load" 1 redis bulk
measure "Redis, 32 in flight" 1 redis pipeline
measure "Redis, overwrites" 1 redis overwrites
measure "Redis, half deleted" 10 redis deletes
measure "Redis, beside ZADDs" 1 redis scores
exit $code
