#!/usr/bin/env bash
# Keys that live for a second pass through a strong keyspace on four nodes. Shows whether memory and disk stay flat.
#
#   bench/short-lived.sh [--seconds 600] [--rate 5000] [--every 20] [--away] [-- NODE OPTIONS]
#
# No key is written twice. With --away one node is killed after two seconds of load, and is not evicted.
# Memory, keys and disk of the running nodes are summed each second. A row has the lowest and highest sums of --every
# seconds, since compaction makes a sawtooth. The last rows have those of each quarter of the run.
# Several runs can share a machine. Needs a release build and python3.
set -euo pipefail
cd "$(dirname "$0")/.."
. bench/common.sh

seconds=600 rate=5000 every=20 running=4
while [ $# -gt 0 ]; do
  case "$1" in
    --seconds) seconds=$(number --seconds "${2-}"); shift ;;
    --rate) rate=$(number --rate "${2-}"); shift ;;
    --every) every=$(number --every "${2-}"); shift ;;
    --away) running=3 ;;
    --) shift; break ;;
    *) usage ;;
  esac
  shift
done

start_manager manager --rep 3
for node in 1 2 3 4; do start_node "$node" "$@"; done
await_nodes 4
"$bin/gtstore" keyspace create brief --strong >/dev/null
await_nodes 4

"$bin/gtstore-load" -k brief --ratio 0 --ttl-ms 1000 --distribution sequential --keys 1000000000000 \
  --rate "$rate" --duration "$seconds" --conns 12 --pipeline 128 -o json >"$dir/load" 2>"$dir/load.log" &
loading=$!
started+=("$loading")
if [ "$running" = 3 ]; then
  sleep 2
  { kill -9 "${started[4]}" && wait "${started[4]}"; } 2>/dev/null || true
  unset 'started[4]'
fi

python3 -u - "$dir" "$running" "$every" "$loading" <<'P'
import contextlib, http.client, json, os, re, sys, time
dir, running, every, loading = sys.argv[1], int(sys.argv[2]), float(sys.argv[3]), sys.argv[4]

def sample(node):
    server = http.client.HTTPConnection(re.search(r"HTTP at http://(.*)/", open(f"{dir}/{node}.out").read())[1])
    server.request("GET", "/metrics")
    metrics = dict(line.rsplit(" ", 1) for line in server.getresponse().read().decode().splitlines())
    disk = 0
    for file in os.scandir(f"{dir}/{node}"):
        with contextlib.suppress(FileNotFoundError):
            disk += file.stat().st_blocks * 512
    return (int(metrics["process_resident_memory_bytes"]) / 2**20, int(metrics["gtstore_keys"]), disk / 2**20,
            int(metrics["gtstore_strong_reaped_total"]))

def row(label, samples):
    *gauges, reaped = zip(*samples)
    print(f"{label:>10}", *(f"{min(one):.0f} - {max(one):.0f}".rjust(20) for one in gauges), f"{reaped[-1]:>20}")

print(f"{'seconds':>10}", *(head.rjust(20) for head in ["resident MiB", "copies of keys", "disk MiB", "keys reaped"]))
began, samples, shown, due = time.monotonic(), [], 0, every
while os.path.exists(f"/proc/{loading}") and not os.path.getsize(f"{dir}/load"):
    time.sleep(1 - (time.monotonic() - began) % 1)
    samples.append([sum(column) for column in zip(*map(sample, range(1, running + 1)))])
    if (elapsed := time.monotonic() - began) >= due:
        row(round(elapsed), samples[shown:])
        shown, due = len(samples), due + every
for at in range(4 if len(samples) >= 4 else 0):
    row(f"quarter {at + 1}", samples[len(samples) * at // 4:len(samples) * (at + 1) // 4])
if not os.path.getsize(f"{dir}/load"):
    sys.exit(open(f"{dir}/load.log").read())
load = json.load(open(f"{dir}/load"))
print(f"{running} of 4 nodes: {load['operations']} keys, {load['ops_per_second']:.0f} a second,",
      f"{load['error_count']} errors {load['errors'] or ''}")
P
