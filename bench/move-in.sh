#!/usr/bin/env bash
# Moves a running Redis in with `gtstore import --follow`, and out again with `gtstore export`.
#
#   bench/move-in.sh [--server redis-server] [--keys 1000000] [--rate 2000] [--seconds 10]
#
# The source has --keys of all types in three databases, and gets --rate writes a second. Once three nodes are in step,
# its connection is broken, with --seconds of writes before and after. Then the writers stop. The script fails unless
# the import lets them switch within 2 s, both sides are equal, and a new server that loads the export is equal too.
# --server is the program of Redis 7.0 or later, or of Valkey. Needs a release build and python3.
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=bench/common.sh
. bench/common.sh

server=redis-server keys=1000000 rate=2000 seconds=10
parse_options --server='a program' --keys --rate --seconds -- "$@"

# start_server NAME: starts it in the directory of that name, and sets `at` to its address.
start_server() {
  at=127.0.0.1:$(python3 bench/ports.py)
  "$server" --bind 127.0.0.1 --port "${at#*:}" --dir "$dir/$1" --save '' --repl-diskless-sync-delay 0 \
    --sanitize-dump-payload yes >"$dir/$1.log" 2>&1 &
  watch_last "$dir/$1.log"
  await grep -q 'Ready to accept' "$dir/$1.log"
}

mkdir "$dir/source" "$dir/loaded"
start_server source
source=$at
start_manager manager --rep 3
for node in 1 2 3; do start_node "$node" --redis 127.0.0.1:0; done
await_nodes 3
ours=$(sed -n 's/.*Redis protocol at //p' "$dir/1.out")

python3 bench/move-in.py fill "$source" "$keys"
python3 bench/move-in.py move "$source" "$keys" "$rate" "$seconds" "$bin/gtstore"
python3 bench/move-in.py compare "$source" "$ours"
format=rdb
if "$server" --version | grep -qi 'valkey.*v=\(9\|[1-9][0-9]\)\.'; then format=valkey; fi
"$bin/gtstore" export "$dir/loaded/dump.rdb" --format "$format"
start_server loaded
python3 bench/move-in.py compare "$source" "$at"
