#!/usr/bin/env bash
# Measures what grows faster than the data: one node with --keys, and one with ten times as many.
#
#   bench/tenfold.sh [--keys 2000000] [--value-bytes 32]
#
# Half of the keys are eventual and half strong, and the cache holds a tenth of their values. The table has memory for
# each key, and for each phase the wall time, the nodes' CPU time and the longest turn of a loop. The script fails if
# memory or CPU time grows over 12 times, or if a turn takes over 100 ms without its wait for a core. bench/README.md
# has the method. Needs a release build, cc, python3, 4 GB of memory, and 6 GB of disk in $TMPDIR or /tmp.
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=bench/common.sh
. bench/common.sh

keys=2000000 value_bytes=32
parse_options --keys --value-bytes -- "$@"
[ "$keys" -ge 20 ] || usage
cc -O2 -shared -fPIC -o "$top/turns.so" bench/turns.c

# same WHAT FOUND EXPECTED: fails if a phase has not done all its work.
same() { [ "$2" = "$3" ] || { echo "$1: $2 instead of $3" >&2; exit 1; }; }

# patiently COMMAND...: like `await`, with time in proportion to the keys.
patiently() {
  local until=$((SECONDS + size / 10000))
  until [ $SECONDS -ge $until ] || "$@" >/dev/null 2>&1; do sleep 0.5; done
  await "$@"
}

# total FIELD: the nodes' sum of that field of `gtstore status`. It is empty if a node does not report it.
total() {
  "$bin/gtstore" status -o json | sed 's/"keyspaces".*//' | grep -o "\"$1\":[^,}]*" |
    awk -F: '$2 == "null" { lacks = 1 } { sum += $2 } END { if (NR && !lacks) printf "%.0f", sum }'
}
has() { [ "$(total "$1")" = "$2" ]; }

# node NAME REAP_AFTER: starts a node whose turns are timed.
node() {
  local servers_with=(env "LD_PRELOAD=$top/turns.so" "TURNS_FILE=$dir/turns")
  start_node "$1" --cache-bytes $((size * value_bytes / 10)) --reap-after "$2"
  nodes+=($!)
}

# put KEYSPACE COUNT ARGS: writes each key once.
put() {
  "$bin/gtstore-load" -k "$1" --keys "$2" --ops "$2" --distribution sequential --ratio 0 --value-bytes "$value_bytes" \
    --conns 8 --pipeline 64 --timeout-ms 30000 "${@:3}" >"$dir/load" 2>&1 || { tail -n 20 "$dir/load" >&2; exit 1; }
}
put_expiring() { put "$1" $((size / 20)) --key-prefix brief: --ttl-ms 1; }

fill() {
  put eventual $((size / 2))
  put strong $((size - size / 2))
  put_expiring eventual
}

reopen() {
  listen=$1 node first 0
  patiently "$bin/gtstore" -k strong get load:0
}

# remove_expired KEYS: waits until only that many are left.
remove_expired() {
  patiently has keys "$1"
  patiently has dead_keys 0
}

expire_strong() {
  put_expiring strong
  # The keys count as dead from the next second on.
  sleep 1
  remove_expired $((size - 1))
}

list() { same "keys listed" "$(for it in eventual strong; do "$bin/gtstore" -k $it keys; done | wc -l)" "$size"; }
back_up() { "$bin/gtstore" backup create - --quiet >/dev/null 2>"$dir/backup" || { cat "$dir/backup" >&2; exit 1; }; }
erase() { "$bin/gtstore" -k strong erase load:0 >"$dir/erase" 2>&1 || { cat "$dir/erase" >&2; exit 1; }; }

has_joined() { "$bin/gtstore" status -o json | grep '"moving":0,.*"id":2,[^}]*"sectors":[1-9]'; }
join() {
  node second 0
  patiently has_joined
}

# phase NAME COMMAND...: runs it, and records its figures.
phase() {
  local began_ms before_us
  began_ms=$(date +%s%3N) before_us=$(cpu_us "${nodes[@]}")
  "${@:2}"
  awk -v OFS='\t' -v name="$1" -v ms=$(($(date +%s%3N) - began_ms)) -v us=$(($(cpu_us "${nodes[@]}") - before_us)) '
    { for (at = 1; at <= 3; at++) if ($at > most[at]) most[at] = $at }
    END { print name, ms / 1e3, us / 1e6, most[1] / 1e3, most[2] / 1e3, most[3] / 1e3 }' "$dir/turns" | record
  : >"$dir/turns"
}

# memory NAME FIELD: records that field of the first node's /proc/PID/status, less an empty node's memory.
memory() {
  awk -v OFS='\t' -v name="$1" -v field="$2:" -v empty="$empty_kib" \
    '$1 == field { print name, $2 - empty }' "/proc/${nodes[0]}/status" | record
}
record() { tee -a "$top/$size.tsv" | sed "s/^/$size keys: /" >&2; }

for size in "$keys" $((keys * 10)); do
  nodes=()
  start_manager manager --rep 1 ${GTSTORE_BENCH_SMOKE:+--sectors 16}
  node first 86400
  await_nodes 1
  "$bin/gtstore" keyspace create eventual --durability os >/dev/null
  "$bin/gtstore" keyspace create strong --strong --durability os >/dev/null
  empty_kib=$(rss_kib "${nodes[@]}")
  phase fill fill
  memory "memory, filled" VmRSS
  stop TERM "${nodes[@]}"
  nodes=()
  : >"$dir/turns"
  phase reopen reopen "$(address "$dir/first.out")"
  memory "memory, reopened" VmRSS
  phase "expiry, eventual" remove_expired "$size"
  phase listing list
  phase backup back_up
  phase erasure erase
  # The shards that move then have records of removed keys.
  phase "expiry, strong" expire_strong
  phase join join
  memory "memory, peak since" VmHWM
  stop_all
done
python3 bench/tenfold.py "$keys" "$top/$keys.tsv" "$top/$size.tsv"
