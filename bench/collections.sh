#!/usr/bin/env bash
# What a change of a large Redis collection costs on three nodes: time, the servers' CPU time, and log bytes. It also
# shows the longest turn of any node's loop, and whether the disk space returns after DEL. Needs python3.
#
#   bench/collections.sh [--elements 1000000] [--changes 2000] [--rounds 5] [--seconds 300]
#
# A list, a hash, a sorted set and a stream each come in three sizes: empty, a tenth of --elements, and all. The sizes
# take turns, with one command in flight at the leader. Log bytes include what compaction writes meanwhile, so the least
# of all rounds is shown too. --seconds bounds each wait for compaction.
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=bench/common.sh
. bench/common.sh

elements=1000000 changes=2000 rounds=5 seconds=300
parse_options --elements --changes --rounds --seconds -- "$@"

start_manager manager --http off
for node in node-{1,2,3}; do start_node "$node"; done
await_nodes 3
python3 -u bench/large-collections.py "$elements" "$changes" "$rounds" "$seconds" "$dir" "${started[@]:1}"
