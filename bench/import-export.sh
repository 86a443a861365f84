#!/usr/bin/env bash
# Imports and exports small records, beside `redis-cli --pipe`: records a second, processor time, memory.
#
#   bench/import-export.sh [--records 1000000] [--nodes 3]
#
# A record has a key of 10 bytes and a value of 20. Every node keeps a copy, up to 3, and syncs each write. Each file
# goes into a new cluster. Redis is one server, once without a log and once with a sync for each write; it is left out
# if redis-server or redis-cli is missing.
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=bench/common.sh
. bench/common.sh

records=1000000 nodes=3
parse_options --records --nodes -- "$@"

# records_as FORMAT: all records, each printed from its key and value.
records_as() {
  awk -v count="$records" -v format="$1" \
    'BEGIN { for (at = 0; at < count; at++) printf format, sprintf("k%09d", at), sprintf("value-%014d", at * 7) }'
}

# measure LABEL COMMAND...: prints a row of the table. The command's output goes to $dir/said.
measure() {
  local before seconds processor kib
  before=$(cpu_us "${started[@]}")
  # The peak is sampled: the system's own figure would include that of Python, which starts the command.
  python3 -c '
import os, re, subprocess, sys, time
start, kib = time.monotonic(), 0
child = subprocess.Popen(sys.argv[2:], stdout=open(sys.argv[1], "w"))
while not (ended := os.wait4(child.pid, os.WNOHANG))[0]:
    kib = max([kib, *map(int, re.findall(r"VmHWM:\s*(\d+)", open(f"/proc/{child.pid}/status").read()))])
    time.sleep(0.01)
print(time.monotonic() - start, ended[2].ru_utime + ended[2].ru_stime, kib)
sys.exit(ended[1] != 0)' "$dir/said" "${@:2}" >"$dir/measured"
  read -r seconds processor kib <"$dir/measured"
  awk -v label="$1" -v count="$records" -v seconds="$seconds" -v processor="$processor" -v kib="$kib" \
    -v servers="$(($(cpu_us "${started[@]}") - before))" \
    'BEGIN { printf "| %s | %.0f | %.2f | %.2f | %.1f |\n", label, count / seconds, processor, servers / 1e6, kib / 1024 }'
}

# expect TEXT: fails unless the last command has printed it.
expect() { grep -q "$1" "$dir/said" || { cat "$dir/said" >&2; exit 1; }; }

records_as '{"key":"%s","value":"%s"}\n' >"$top/in.jsonl"
records_as '%s\t%s\n' >"$top/in.tsv"
{ echo key,value; records_as '%s,%s\n'; } >"$top/in.csv"
gzip -c "$top/in.jsonl" >"$top/in.jsonl.gz"

echo '| Command | Records/s | CPU s, program | CPU s, servers | Peak MiB, program |'
echo '|---|---|---|---|---|'
for format in jsonl tsv csv jsonl.gz; do
  start_manager manager --rep $((nodes < 3 ? nodes : 3))
  for node in $(seq "$nodes"); do start_node "node-$node"; done
  await_nodes "$nodes"
  measure "import .$format" "$bin/gtstore" import "$top/in.$format" --quiet -o json
  expect "\"imported\":$records,"
  measure "export .$format" "$bin/gtstore" export "$dir/out.$format" --quiet -o json
  expect "\"exported\":$records,"
  cmp <(gzip -dcf "$top/in.$format" | sed 's/^key,value$/&,expires_ms/' | LC_ALL=C sort) \
    <(gzip -dcf "$dir/out.$format" | sed 's/,$//' | LC_ALL=C sort)
  stop_all
done

command -v redis-server redis-cli >/dev/null || exit 0
# shellcheck disable=SC2016 # the dollars are those of the protocol
records_as '*3\r\n$3\r\nSET\r\n$10\r\n%s\r\n$20\r\n%s\r\n' >"$top/in.resp"
for log in no yes; do
  redis-server --port 0 --unixsocket "$dir/redis" --dir "$dir" --save '' --appendonly $log --appendfsync always \
    >"$dir/redis.log" 2>&1 &
  watch_last "$dir/redis.log"
  await redis-cli -s "$dir/redis" ping
  measure "redis-cli --pipe, appendonly $log" redis-cli -s "$dir/redis" --pipe <"$top/in.resp"
  expect "errors: 0, replies: $records"
  stop_all
done
