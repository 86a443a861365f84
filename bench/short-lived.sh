#!/usr/bin/env bash
# Keys that live for a second pass through a keyspace. Shows whether memory, index and log stay flat.
#
#   bench/short-lived.sh [--eventual | --redis] [--nodes 4] [--away] [--seconds 600] [--rate 5000] [--every 20]
#                        [-- NODE OPTIONS]
#
# The keyspace is strong unless --eventual is given. With --redis the keys go to database 0 as `SET k v EX 1`, through
# the Redis ports of the nodes that stay. No key is written twice. With --away one node is killed after two
# seconds of load, and is not evicted. Resident memory, keys in the index and the log's bytes on disk are summed over
# the running nodes each second. A row has the lowest and highest sums of --every seconds, since compaction makes a
# sawtooth. The verdict splits the second half of the run into five parts: it is "flat" if their means are within 5 %
# of each other, and the load has reached 95 % of its rate. Otherwise the script exits with 1.
# Several runs can share a machine. Needs a release build and python3.
set -euo pipefail
cd "$(dirname "$0")/.."
. bench/common.sh

seconds=600 rate=5000 every=20 nodes=4 away=0 redis=0 kind=(--strong)
parse_options --seconds --rate --every --nodes --eventual:'kind=()' --redis:redis=1 --away:away=1 ... -- "$@"

start_manager manager --rep 3
for node in $(seq "$nodes"); do start_node "$node" "${rest[@]}"; done
await_nodes "$nodes"
if [ "$redis" = 1 ]; then
  mapfile -t ports < <(for node in $(seq $((nodes - away))); do sed -n 's/.*Redis protocol at //p' "$dir/$node.out"; done)
  python3 bench/short-lived-redis.py "$rate" "$seconds" "${ports[@]}" >"$dir/load" 2>"$dir/load.log" &
else
  "$bin/gtstore" keyspace create brief "${kind[@]}" >/dev/null
  await_nodes "$nodes"
  "$bin/gtstore-load" -k brief --ratio 0 --ttl-ms 1000 --distribution sequential --keys 1000000000000 \
    --rate "$rate" --duration "$seconds" --conns 12 --pipeline 128 -o json >"$dir/load" 2>"$dir/load.log" &
fi
loading=$!
started+=("$loading")
if [ "$away" = 1 ]; then
  sleep 2
  stop KILL "${started[nodes]}"
  unset 'started[nodes]'
fi

python3 -u - "$dir" "$((nodes - away))" "$nodes" "$every" "$rate" "$loading" <<'P'
import contextlib, http.client, json, os, re, statistics, sys, time
dir, (running, nodes), (every, rate), loading = sys.argv[1], map(int, sys.argv[2:4]), map(float, sys.argv[4:6]), sys.argv[6]
is_smoke = bool(os.environ.get("GTSTORE_BENCH_SMOKE"))
FIGURES = ["memory, MiB", "index, keys", "log, MiB"]

def sample(node):
    server = http.client.HTTPConnection(re.search(r"HTTP at http://(.*)/", open(f"{dir}/{node}.out").read())[1])
    server.request("GET", "/metrics")
    metrics = dict(line.rsplit(" ", 1) for line in server.getresponse().read().decode().splitlines())
    disk = 0
    for file in os.scandir(f"{dir}/{node}"):
        with contextlib.suppress(FileNotFoundError):
            disk += file.stat().st_blocks * 512 * file.name.startswith(("log-", "index-"))
    indexed = int(metrics["gtstore_keys"]) + int(metrics["gtstore_dead_keys"])
    return (int(metrics["process_resident_memory_bytes"]) / 2**20, indexed, disk / 2**20,
            sum(int(value) for name, value in metrics.items() if re.fullmatch("gtstore.*_reaped_total", name)))

def row(label, samples):
    *gauges, reaped = zip(*samples)
    print(f"{label:>12}", *(f"{min(one):.0f} - {max(one):.0f}".rjust(20) for one in gauges), f"{reaped[-1]:>20}")

print(f"{'seconds':>12}", *(head.rjust(20) for head in FIGURES + ["keys reaped"]))
began, samples, shown, due = time.monotonic(), [], 0, every
while os.path.exists(f"/proc/{loading}") and not os.path.getsize(f"{dir}/load"):
    time.sleep(1 - (time.monotonic() - began) % 1)
    samples.append([sum(column) for column in zip(*map(sample, range(1, running + 1)))])
    if (elapsed := time.monotonic() - began) >= due:
        row(round(elapsed), samples[shown:])
        shown, due = len(samples), due + every
if not os.path.getsize(f"{dir}/load"):
    sys.exit(open(f"{dir}/load.log").read())
load = json.load(open(f"{dir}/load"))
print(f"{running} of {nodes} nodes: {load['operations']} keys, {load['ops_per_second']:.0f} a second,",
      f"{load['error_count']} errors {load['errors'] or ''}")

half = samples[len(samples) // 2:]
if len(half) < 5:
    sys.exit(0 if is_smoke else "the run is too short for a verdict")
print("means of the second half, in five parts:")
faults = [] if load["ops_per_second"] >= 0.95 * rate else ["the load fell short of its rate"]
for name, figures in zip(FIGURES, zip(*half)):
    means = [statistics.mean(figures[len(half) * at // 5:len(half) * (at + 1) // 5]) for at in range(5)]
    spread = 100 * (max(means) / max(min(means), 1) - 1)
    print(f"{name:>12}", *(f"{mean:>10.0f}" for mean in means), f"  within {spread:.1f} %")
    faults += [f"{name.split(',')[0]} varies by {spread:.1f} %"] * (spread > 5)
print("verdict:", "NOT flat: " + "; ".join(faults) if faults else "flat")
sys.exit(bool(faults) and not is_smoke)
P
