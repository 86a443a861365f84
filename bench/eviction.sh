#!/usr/bin/env bash
# A cache on three nodes that is written to ten times its bound: its largest size, and its hit rate under a Zipfian load
# beside that of Redis with allkeys-lru and as many keys. Then the time of FLUSHDB. Needs python3 and redis-server.
#
#   bench/eviction.sh [--keys 20000] [--value-bytes 500]
#
# The bound has room for --keys, and the load draws from twenty times as many. A miss is followed by a SET. The reads go
# to each node in turn. Hits are counted once the cache has been written to twice its bound.
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=bench/common.sh
. bench/common.sh

keys=20000 value_bytes=500
parse_options --keys --value-bytes -- "$@"

start_manager manager --http off
for node in node-{1,2,3}; do start_node "$node"; done
await_nodes 3
"$bin/gtstore" keyspace create redis-0 --strong --durability os --when-full evict \
  --max-bytes $((keys * (value_bytes + 12)))
redis-server --port 0 --unixsocket "$dir/redis.sock" --dir "$dir" --save '' --maxmemory-policy allkeys-lru \
  --latency-tracking no >"$dir/redis.log" &
watch_last "$dir/redis.log"
await test -S "$dir/redis.sock"
python3 -u bench/eviction.py "$keys" "$value_bytes" "$dir"
