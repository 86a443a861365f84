#!/usr/bin/env bash
# Prints a node's bytes of memory for each key of 16 bytes with a value of 16 bytes, under several mixes of writes.
#
#   bench/memory.sh [--keys 1000000] [--seconds 240] [--mix TEXT] [-- NODE OPTIONS]
#
# Each mix whose name contains --mix runs on a new node, and gives two figures for each key that is left. "Counted" is
# the node's own figure for its keys and its cache. "Resident" is the growth of its anonymous memory. That includes
# buffers and a table of recent writes, so few keys overstate it; `-- --memory-bytes 128MiB` makes those smaller.
# Deleted keys take memory until they are reaped and compacted. So a mix may take up to --seconds to fall to its goal,
# and "waited" says how long it took. The figures are read three seconds after that.
#
# The last two mixes count the fields of one hash and the members of one sorted set instead of keys. Their goals are 190
# and 120 bytes, and that of the others is 150. The script exits with 1 if a figure is above its goal.
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=bench/common.sh
. bench/common.sh

keys=1000000 seconds=240 mix='' goal=150
parse_options --keys --seconds --mix='a part of a name' ... -- "$@"

resident_kib() { awk '/^RssAnon/ { print $2 }' "/proc/${started[1]}/status"; }

# native KEYSPACE PASSES CONNECTIONS PIPELINE: writes every key PASSES times. Keys end in a number of up to six digits.
native() {
  "$bin/gtstore-load" -k "$1" --ratio 0 --distribution sequential --keys "$keys" --ops $((keys * $2)) \
    --key-prefix load:12345 --value-bytes 16 --conns "$3" --pipeline "$4" --timeout-ms 30000 \
    >"$dir/load" 2>&1 || { tail "$dir/load" >&2; return 1; }
}

# redis KEYSPACE MIX
redis() { python3 bench/memory.py "$dir/node.out" "$keys" "$@"; }

counted_bytes() {
  python3 -c 'import sys, urllib.request as http
lines = http.build_opener(http.ProxyHandler({})).open(sys.argv[1] + "metrics").read().decode().splitlines()
print(sum(int(it.split()[1]) for it in lines if it.startswith(("gtstore_memory_key_", "gtstore_memory_cache_"))))' \
    "$(grep -o 'HTTP at http://[^/]*/' "$dir/node.out" | cut -d' ' -f3)"
}

# Sets `resident` and `counted`, and fails if one is above the goal.
is_small() {
  resident=$((($(resident_kib) - before) * 1024 / keys)) counted=$(($(counted_bytes) / keys))
  [[ $resident -le $goal && $counted -le $goal ]]
}

# measure NAME COMMAND...: runs a mix, and prints its figures.
measure() {
  local before resident counted ended waited
  [[ $1 == *"$mix"* ]] || return 0
  start_manager manager --rep 1 --http off
  start_node node --cache-bytes 1GiB --reap-after 5 "${rest[@]}"
  await_nodes 1
  "$bin/gtstore" keyspace create eventual --durability os >/dev/null
  "$bin/gtstore" keyspace create redis-0 --strong --durability os >/dev/null
  "$bin/gtstore" keyspace create strong --strong --durability os >/dev/null
  await_nodes 1
  before=$(resident_kib)
  "${@:2}"
  ended=$SECONDS
  while waited=$((SECONDS - ended)); [ "$waited" -lt "${seconds%.*}" ] && ! is_small; do sleep 2; done
  [ "$seconds" = 0 ] || sleep 3
  is_small || [ -n "${GTSTORE_BENCH_SMOKE-}" ] || code=1
  printf '%-28s %8d %8d %6d s\n' "$1" "$resident" "$counted" "$waited"
  stop_all
}

code=0
printf '%-28s %8s %8s %8s\n' "bytes for a key" resident counted waited
measure "eventual, bulk load" native eventual 1 4 128
measure "eventual, overwrites" native eventual 3 32 1
measure "eventual, half deleted" redis eventual deletes
measure "strong, 32 in flight" native strong 1 32 1
measure "strong, overwrites" native strong 3 32 1
measure "Redis, bulk load" redis redis-0 bulk
measure "Redis, 32 in flight" redis redis-0 pipeline
measure "Redis, overwrites" redis redis-0 overwrites
measure "Redis, half deleted" redis redis-0 deletes
measure "Redis, beside ZADDs" redis redis-0 scores
goal=190 measure "collection, hash" redis redis-0 fields
goal=120 measure "collection, sorted set" redis redis-0 members
[ $code = 0 ]
