#!/usr/bin/env bash
# Measures goodput under a load far beyond the cluster's capacity.
#
#   bench/overload.sh [--seconds 30] [--rate-times 3] [--flight-times 10]
#
# Three nodes with 3 replicas share one core, and the generator has another. The load is half gets and half puts. First
# measures the peak, with 50 connections and 16 requests in flight each. Then runs an open loop at --rate-times that
# rate, and a closed loop with --flight-times as many requests in flight. Each lasts --seconds and is followed by the
# first load again. Prints, with goals:
# - goodput as a share of the peak, also per server CPU second, which other work affects least;
# - p99 of successful requests;
# - the nodes' memory;
# - the recovery time;
# - the output of `gtstore health` during the overload.
# Data is in $TMPDIR or /tmp. Needs two cores, a release build and python3.
set -euo pipefail
cd "$(dirname "$0")/.."
. bench/common.sh

seconds=30 rate_times=3 flight_times=10
parse_options --seconds --rate-times --flight-times -- "$@"

conns=50 pipeline=16 timeout_ms=2000
servers_with=(taskset -c 0)
start_manager manager --rep 3
for node in 1 2 3; do start_node "$node" --cache-bytes 16MiB; done
await_nodes 3
nodes=("${started[@]:1}")

# load NAME ARGS: saves the result in $dir/NAME, the servers' CPU time in $dir/NAME.cpu.
load() {
  local before
  before=$(cpu_us "${nodes[@]}")
  taskset -c 1 "$bin/gtstore-load" --conns "$conns" --timeout-ms "$timeout_ms" -o json "${@:2}" \
    >"$dir/$1" 2>"$dir/$1.log" || true
  echo $(($(cpu_us "${nodes[@]}") - before)) >"$dir/$1.cpu"
}
# overload NAME ARGS: like load, and records the nodes' memory every second and their health. Then runs the normal load
# again.
overload() {
  load "$1" --duration "$seconds" "${@:2}" &
  local loading=$!
  for _ in $(seq $((seconds - 1))); do
    sleep 1
    rss_kib "${nodes[@]}"
  done >"$dir/$1.kib"
  "$bin/gtstore" health >"$dir/$1.health" 2>&1 || true
  wait "$loading"
  load "$1.after" --pipeline "$pipeline" --duration 15
}

load fill --pipeline "$pipeline" --ratio 0 --fill --duration 1
load peak --pipeline "$pipeline" --duration 15
peak=$(python3 -c "import json; print(json.load(open('$dir/peak'))['ops_per_second'])")
rate=$(python3 -c "print(round($peak * $rate_times))")
# Enough for every request of an open loop to be in flight until its time is up.
overload open --rate "$rate" --pipeline $((rate * timeout_ms / 1000 / conns + 1))
overload closed --pipeline $((pipeline * flight_times))

python3 - "$dir" "$timeout_ms" "$rate_times" "$flight_times" <<'P'
import json, sys
dir, timeout_ms, rate_times, flight_times = sys.argv[1], *map(float, sys.argv[2:])
read = lambda name: json.load(open(f"{dir}/{name}"))
def row(what, is_good, goal): print(f"  {what:<78} {goal:<22} {'ok' if is_good else 'MISSED'}")
def a_second(told, name):
    """Operations a second, and operations a second of the servers' CPU time."""
    return told["ops_per_second"], told["operations"] / int(open(f"{dir}/{name}.cpu").read()) * 1e6
def troubles(told): return ", ".join(f"{sum(n for k, n in v.items() if not k.endswith('_us'))} {k}" for k, v in told["errors"].items()) or "none"
peak = read("peak")
rate, by_cpu = a_second(peak, "peak")
print(f"peak: {rate:.0f} ops/s, {1e6 / by_cpu:.1f} us of CPU each, p99 {peak['all']['p99_us'] / 1e3:.0f} ms")
row(f"refused or failed: {troubles(peak)}", peak["error_count"] == 0, "goal: none")
for name, what, goal in (("open", f"{rate_times:g} times that rate", .75), ("closed", f"{flight_times:g} times the requests in flight", .9)):
    told, after = read(name), read(f"{name}.after")
    print(f"{what}: not done: {troubles(told)}; not begun: {told['not_begun']}")
    had, had_by_cpu = a_second(told, name)
    row(f"{had:.0f} ops/s in time: {had / rate:.0%} of the peak, {had_by_cpu / by_cpu:.0%} by CPU time", had / rate >= goal, f"goal: at least {goal:.0%}")
    p99 = told["all"]["p99_us"] / 1e3
    row(f"p99 of those {p99:.0f} ms, p50 {told['all']['p50_us'] / 1e3:.0f} ms", p99 <= timeout_ms, f"goal: at most {timeout_ms:.0f} ms")
    kib = [int(line) for line in open(f"{dir}/{name}.kib")]
    early, late = max(kib[:len(kib) // 2]), max(kib[len(kib) // 2:])
    row(f"memory of the nodes {early / 1024:.0f} MiB in the first half, {late / 1024:.0f} in the second", late <= 1.1 * early, "goal: flat")
    seconds = after["timeline"]
    errors = [0] + [at["errors"] for at in seconds]
    bad = [at["at"] for at, before in zip(seconds, errors) if at["errors"] > before or at["p99_us"] > 4 * peak["all"]["p99_us"]]
    since = max(bad, default=0)
    row(f"afterwards {after['ops_per_second']:.0f} ops/s, p99 {after['all']['p99_us'] / 1e3:.0f} ms; as before after {since:.0f} s", since <= 10, "goal: within 10 s")
    said = [line.strip() for line in open(f"{dir}/{name}.health") if line.strip()]
    print("  health: " + "\n          ".join(said))
P
