#!/usr/bin/env bash
# Measures a backup and a restore of three nodes, and what clients feel of the backup.
#
#   bench/backup.sh [--keys 1000000] [--eventual] [--rate 5000] [--rounds 3] [--seconds 3] [--sectors 1024]
#
# Fills a strong keyspace, or an eventual one, with random values of 100 bytes. Prints the time, CPU time and peak
# memory of a backup, and of its restore into a new cluster; the size of the next run after 1 % of the keys have
# changed; and p50 and p99 of gets and puts at an even rate, alone and beside one backup after another, in alternating
# rounds. Needs a release build and python3.
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=bench/common.sh
. bench/common.sh

keys=1000000 kind=(--strong) rate=5000 rounds=3 seconds=3 sectors=1024
parse_options --eventual:'kind=()' --keys --rate --rounds --seconds --sectors -- "$@"

start_cluster() {
  start_manager manager --rep 3 --sectors "$sectors"
  for node in 1 2 3; do start_node "$node"; done
  await_nodes 3
}

# write COUNT: gives the first keys new values.
write() {
  python3 -c 'import base64, os, sys
for at in range(int(sys.argv[1])):
    print(f"key:{at:012}", base64.b64encode(os.urandom(75)).decode(), sep="\t")' "$1" |
    "$bin/gtstore" -k data import - --format tsv-raw --quiet >/dev/null
}

# timed LABEL ARGS: runs gtstore, and prints a row about it.
timed() {
  local before
  before=$(cpu_ns "${started[@]}")
  python3 - "$1" "$bin/gtstore" "${@:2}" --quiet -o json <<'P'
import json, resource, subprocess, sys
told = json.loads(subprocess.run(sys.argv[2:], stdout=subprocess.PIPE, check=True).stdout)
used = resource.getrusage(resource.RUSAGE_CHILDREN)
size = f"{told['bytes']:>11} bytes" if "bytes" in told else " " * 17
print(f"{sys.argv[1]:<12} {told['keys']:>9} keys {told['seconds']:>7.2f} s {size}   peak {used.ru_maxrss / 1024:.0f} MiB",
      f"  CPU: command {used.ru_utime + used.ru_stime:.2f} s,", end=" ")
P
  echo "servers $(awk -v ns=$(($(cpu_ns "${started[@]}") - before)) 'BEGIN { printf "%.2f", ns / 1e9 }') s"
}

offer() {
  "$bin/gtstore-load" -k data --keys 10000 --conns 20 --pipeline 8 --rate "$rate" --duration "$seconds" -o json \
    2>/dev/null >>"$top/$1.json" || true
}

start_cluster
"$bin/gtstore" keyspace create data "${kind[@]}" >/dev/null
write "$keys"
timed "whole" backup create "$top/backups"
write $((keys / 100))
timed "1 % changed" backup create "$top/backups"
for _ in $(seq "$rounds"); do
  offer alone
  offer beside &
  loading=$!
  while true; do
    "$bin/gtstore" backup create "$top/beside" --quiet -o json >>"$top/held.json"
    rm -r "$top/beside"
    [ -d "/proc/$loading" ] || break
  done
  wait "$loading"
done
stop_all
start_cluster
timed "restore" backup restore "$top/backups"
python3 - "$top" <<'P'
import json, statistics, sys
def read(name):
    text, all = open(f"{sys.argv[1]}/{name}.json").read().strip(), []
    while text:
        told, end = json.JSONDecoder().raw_decode(text)
        all, text = all + [told], text[end:].lstrip()
    return all
alone, beside, backups = read("alone"), read("beside"), read("held")
for kind in ("get", "put"):
    for part in ("p50", "p99"):
        pairs = [(a[kind][part + "_us"] / 1e3, b[kind][part + "_us"] / 1e3) for a, b in zip(alone, beside)]
        usual, during = (statistics.median(side) for side in zip(*pairs))
        ratio = statistics.median(b / a for a, b in pairs)
        print(f"{kind} {part}: {usual:.2f} ms alone, {during:.2f} ms beside a backup, ratio {ratio:.2f}")
print(f"{len(backups)} backups beside the load, the slowest in {max(it['seconds'] for it in backups):.2f} s;",
      f"the longest hold {max(it['held_ms'] for it in backups):.1f} ms;",
      f"{sum(it['error_count'] for it in alone + beside)} errors")
P
