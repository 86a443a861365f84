#!/usr/bin/env bash
# Three managers under faults: how soon another takes over, and whether commands and clients notice.
#
#   bench/managers.sh [--minutes 10] [--every 60] [--rate 100] [--all-dead]
#
# Every --every seconds the acting manager of a secure cluster is killed, paused or wiped, in turn. Meanwhile nodes join
# and leave, users are added and dropped, and an eventual and a strong keyspace get --rate requests a second each.
# With --all-dead, all three are killed for the whole time instead. Needs a release build and python3.
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=bench/common.sh
. bench/common.sh

minutes=10 every=60 rate=100 mode=faults
parse_options --all-dead:mode=all-dead --minutes --every --rate -- "$@"
python3 bench/managers.py "$(realpath "$bin")" "$dir" $mode "$minutes" "$every" "$rate"
