#!/usr/bin/env bash
# Measures the effect on clients of growing from 3 to 6 nodes in one change, under a steady load.
#
#   bench/grow-under-load.sh [--keys 430000] [--value-bytes 1000] [--rate 1000] [--seconds 20]
#                            [--throttle 6MiB] [--sectors 1024]
#
# Runs twice, each time on a new cluster with 3 replicas: unthrottled, then with --transfer-bytes-per-second set to
# --throttle. It writes random keys, as many times as there are keys, so 63 % have a value. Prints, with goals:
# - failed requests;
# - p99 of gets and puts during the move, relative to the same load before and after (--seconds each);
# - the sources' transfer rate, as a share of the throttle;
# - the time left that `cluster transfers` estimated after a quarter, and the actual time;
# - whether new and old owners agree on the versions of sampled keys.
# Needs a release build and python3.
set -euo pipefail
cd "$(dirname "$0")/.."
. bench/common.sh

keys=430000 value_bytes=1000 rate=1000 seconds=20 throttle=6MiB sectors=1024
parse_options --keys --value-bytes --sectors --rate --seconds --throttle='a size' -- "$@"
: "${throttle:?--throttle takes a size}"

load=("$bin/gtstore-load" --keys "$keys" --value-bytes "$value_bytes" --conns 20 --pipeline 4 -o json)

grow() {
  start_manager manager --rep 3 --min-nodes 3 --sectors "$sectors"
  for node in 1 2 3; do start_node "$node" "$@"; done
  await_nodes 3
  "${load[@]}" --ratio 0 --ops "$keys" >/dev/null 2>&1
  "${load[@]}" --rate "$rate" --duration "$seconds" >"$dir/before" 2>/dev/null || true
  for node in 4 5 6; do start_node "$node" --manual "$@"; done
  pause=0.2 await has_members 6

  "${load[@]}" --rate "$rate" --duration 3600 >"$dir/during" 2>"$dir/during.log" &
  local loading=$!
  started+=("$loading")
  await grep -q ops/s "$dir/during.log"
  # On a busy machine the answer may be late, and the change half staged or under way.
  until "$bin/gtstore" cluster join 4 5 6 --apply >/dev/null 2>&1; do
    [ "$(members)" = "6 0" ] || break
    "$bin/gtstore" cluster revert >/dev/null 2>&1 || true
  done
  await "$bin/gtstore" cluster transfers
  "$bin/gtstore" cluster transfers --watch -o json | python3 -uc '
import sys, time
for line in sys.stdin: print(time.monotonic(), line, end="")' >"$dir/watched"
  # A process in the background ignores SIGINT.
  kill -TERM "$loading"
  wait "$loading" || true
  "${load[@]}" --rate "$rate" --duration "$seconds" >"$dir/after" 2>/dev/null || true
  for key in $(seq 0 99); do "$bin/gtstore" trace get "load:$key" -r 3 -o json || true; done >"$dir/traces" 2>/dev/null
}

report() { python3 - "$dir" "$1" <<'P'
import json, sys
dir, throttle = sys.argv[1], int(sys.argv[2])
before, during, after = (json.load(open(f"{dir}/{name}")) for name in ("before", "during", "after"))
def row(what, is_good, goal): print(f"  {what:<88} {goal:<16} {'ok' if is_good else 'MISSED'}")
row(f"{during['error_count']} of {during['operations']} requests failed, {during['asked_again']} were asked again {during['errors'] or ''}", during["error_count"] == 0, "goal: 0")
for kind in ("get", "put"):
    quiet = [run[kind]["p99_us"] / 1e3 for run in (before, after)]
    busy = during[kind]["p99_us"] / 1e3
    times = busy / (sum(quiet) / 2)
    row(f"{kind} p99 {quiet[0]:.2f} ms before, {busy:.2f} while sectors moved, {quiet[1]:.2f} after: {times:.2f} times", times <= 2, "goal: at most 2")
new = whole = 0
for trace in map(json.loads, open(f"{dir}/traces")):
    held = {step["node"]: step["dots"] for step in trace["steps"] if step["role"] != "forwarder"}
    for node in [node for node in held if node > 3 and any(held.values())]:
        new += 1
        whole += all(dots == held[node] for dots in held.values())
row(f"{whole} of {new} copies of some keys are at their new owners as at the old ones", 0 < new == whole, "goal: all")
looks = []
for line in open(f"{dir}/watched"):
    at, text = line.split(" ", 1)
    looks.append((float(at), json.loads(text)))
looks = [(at, look) for at, look in looks if look["copies"]] or looks
end = next(at for at, look in looks if not look["moving"])
share = lambda look: look["keys"] / max(look["keys_total"], 1)
print(f"  {looks[-1][1]['copies']} copies of sectors, {looks[-1][1]['bytes'] / 1e6:.0f} MB, in {end - looks[0][0]:.1f} s")
estimates = [(at, look) for at, look in looks if share(look) >= .25 and look["seconds_left"] is not None]
early, late = ([entry for entry in looks if share(entry[1]) <= most] for most in (.1, .7))
if not estimates or throttle and not 0 < len(early) < len(late):
    print("  the move was too short to judge its estimate and its rate; use more --keys")
    sys.exit()
at, look = estimates[0]
took = end - at
row(f"{look['seconds_left']} s left, it was said at {100 * share(look):.0f} %; it took {took:.1f} s", abs(look["seconds_left"] - took) <= .2 * took, "goal: within 20 %")
if throttle:
    first, last = early[-1], late[-1]
    givers = {pair["from"] for pair in last[1]["pairs"]}
    sent = lambda look, giver: sum(pair["bytes"] for pair in look["pairs"] if pair["from"] == giver)
    for giver in sorted(givers):
        rate = (sent(last[1], giver) - sent(first[1], giver)) / (last[0] - first[0])
        row(f"node {giver} sent {rate / 2**20:.2f} MiB a second of {throttle / 2**20:.2f}", abs(rate / throttle - 1) <= .1, "goal: within 10 %")
P
}

size() { python3 -c "import re,sys; n, u = re.fullmatch(r'(\d+)(\w*)', sys.argv[1]).groups(); print(int(n) * {'': 1, 'KiB': 2**10, 'MiB': 2**20, 'GiB': 2**30}[u])" "$1"; }

echo "as fast as clients leave room for:"
grow
report 0
stop_all
echo "with --transfer-bytes-per-second $throttle:"
grow --transfer-bytes-per-second "$throttle"
report "$(size "$throttle")"
