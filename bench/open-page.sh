#!/usr/bin/env bash
# Measures the CPU cost of an open web page on the serving node and the eight others. Alternates between no page and one
# in chromium, under a steady load. 9 nodes, 1024 sectors, 3 replicas.
#
#   bench/open-page.sh [--tab ring] [--rate 500] [--rounds 3] [--seconds 10]
#
# --tab is what follows the '#/' of the page's address; '' is the overview. Needs a release build, python3
# and chromium.
set -euo pipefail
cd "$(dirname "$0")/.."
. bench/common.sh

tab='' rate=500 rounds=3 seconds=10
while [ $# -gt 0 ]; do
  case "$1" in
    --tab) tab="${2?--tab takes a name}"; shift ;;
    --rate) rate=$(number --rate "${2-}"); shift ;;
    --rounds) rounds=$(number --rounds "${2-}"); shift ;;
    --seconds) seconds=$(number --seconds "${2-}"); shift ;;
    *) usage ;;
  esac
  shift
done

start_manager manager --rep 3 --min-nodes 9
for node in 1 2 3 4 5 6 7 8 9; do start_node "$node"; done
await_nodes 9
server=${started[1]} others=("${started[@]:2}")
page=$(sed -n 's/.*HTTP at //p' "$dir/1.out")
"$bin/gtstore-load" --rate "$rate" --conns 9 --keys 10000 --duration 3600 >/dev/null 2>&1 &
started+=($!)
sleep $((seconds < 3 ? seconds : 3))

browser=
open_page() {
  local flags=(--headless --disable-gpu --no-first-run --disable-background-networking --remote-debugging-port=0)
  [ "$(id -u)" != 0 ] || flags+=(--no-sandbox) # It does not start as root otherwise.
  TMPDIR=$top chromium "${flags[@]}" --user-data-dir="$dir/browser" "$page#/$tab" >/dev/null 2>&1 &
  browser=$!
  started+=("$browser")
  sleep $((seconds < 5 ? seconds : 5)) # Its files, and the last 15 minutes, are asked for once.
}
answered() { curl -s "${page}metrics" | awk '/^gtstore_http_responses_total/ { sum += $2 } END { print sum }'; }

# In thousandths of one processor: the node that serves, and the mean of the others.
shares() {
  local before=("$(cpu_us "$server")" "$(cpu_us "${others[@]}")")
  sleep "$seconds"
  echo "$((($(cpu_us "$server") - before[0]) / seconds / 1000)) $((($(cpu_us "${others[@]}") - before[1]) / 8 / seconds / 1000))"
}

for _ in $(seq "$rounds"); do
  echo "without $(shares)"
  open_page
  from=$(answered)
  echo "with $(shares) $(($(answered) - from))"
  kill "$browser"
  wait "$browser" 2>/dev/null || true
  unset 'started[-1]'
done | awk -v seconds="$seconds" '
  { server[$1] += $2; other[$1] += $3; answers += $4; count[$1]++ }
  END {
    for (how in count) {
      server[how] /= count[how] * 10; other[how] /= count[how] * 10
      printf "%-8s a web console: the node that serves it %.2f %% of a CPU, each other %.2f %%\n", how, server[how], other[how]
    }
    printf "the web console costs %.2f %% and %.2f %%; it asks %.1f times a second\n",
      server["with"] - server["without"], other["with"] - other["without"], answers / count["with"] / seconds
  }'
