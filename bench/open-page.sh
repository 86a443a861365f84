#!/usr/bin/env bash
# Measures the web console in chromium: the time to its first view, its size, and the CPU time that open pages cost all
# servers together. Rounds alternate between no page and all pages. The load is light, because the noise of a heavier
# one is larger than the cost of the pages.
#
#   bench/open-page.sh [--pages 10] [--nodes 4] [--rate 1] [--rounds 3] [--seconds 20] [--tab cluster/ring]
#
# The pages are the manager's, and show different views. With --tab all show one: it is what follows the '#/' of the
# page's address. Needs a release build, python3, chromium and chromedriver.
set -euo pipefail
cd "$(dirname "$0")/.."
. bench/common.sh

tab='' pages=10 nodes=4 rate=1 rounds=3 seconds=20
parse_options --tab='a name' --pages --nodes --rate --rounds --seconds -- "$@"

start_manager manager --rep 3 --min-nodes "$nodes"
for node in $(seq "$nodes"); do start_node "$node"; done
await_nodes "$nodes"
pids=("${started[@]}")
"$bin/gtstore-load" --rate "$rate" --conns "$nodes" --keys 10000 --duration 3600 >"$dir/load.log" 2>&1 &
watch_last "$dir/load.log"
TMPDIR=$top python3 bench/open-page.py --url "$(sed -n 's/.*HTTP at //p' "$dir/manager.out")" --pids "${pids[@]}" \
  --pages "$pages" --rounds "$rounds" --seconds "$seconds" ${tab:+--tabs "$tab"}
