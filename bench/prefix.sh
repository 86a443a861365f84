#!/usr/bin/env bash
# What it costs three nodes to list ten keys with a prefix among many others: by `gtstore keys`, /v1/keys, a watch, KEYS
# and a whole SCAN. It also shows the memory that this takes, and the longest turn of a loop. Needs python3 and cc.
#
#   bench/prefix.sh [--keys 1000000] [--rounds 9] [--spread | --eventual]
#
# The keyspace is strong and kept together, unless an option says otherwise. The first listing, a SCAN, sorts the
# shards. The other figures are medians of the rounds, and include what the nodes do meanwhile anyway.
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=bench/common.sh
. bench/common.sh

keys=1000000 rounds=9 kind=(--strong --placement together)
parse_options --keys --rounds '--spread:kind=(--strong --placement spread)' '--eventual:kind=()' -- "$@"

cc -O2 -shared -fPIC -o "$top/turns.so" bench/turns.c
start_manager manager --http off
servers_with=(env "LD_PRELOAD=$top/turns.so" "TURNS_FILE=$dir/turns")
for node in 1 2 3; do start_node "$node"; done
await_nodes 3
"$bin/gtstore" keyspace create listed --durability os "${kind[@]}" >/dev/null
await "$bin/gtstore" -k listed put svc/0 value
python3 -u bench/prefix.py "$bin/gtstore" "$(sed -n 's|.*HTTP at http://\(.*\)/$|\1|p' "$dir/1.out")" \
  "127.0.0.1:$(redis_port 1)" "$dir/turns" "$keys" "$rounds" "${started[@]:1}"
