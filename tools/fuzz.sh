#!/usr/bin/env bash
# Fuzzes the project's parsers with libFuzzer, one after the other. Needs Linux and a C++ compiler.
#
#   tools/fuzz.sh [--seconds 600] [TARGET...]
#
# The targets are frames, http, resp, log, backup, rdb, restore and x509. Each ends at its first finding, and the script then
# fails. Inputs, logs and findings stay in target/fuzzing. See tools/fuzz/README.md.
set -euo pipefail
usage() { sed -n '2,/^[^#]/s/^# \{0,1\}//p' "$0"; exit 2; }

all=(frames http resp log backup rdb restore x509) targets=() seconds=600
while [ $# -gt 0 ]; do
  if [[ $1 == --seconds && ${2:-} =~ ^[1-9][0-9]*$ ]]; then
    seconds=$2
    shift
  elif [[ " ${all[*]} " == *" $1 "* ]]; then
    targets+=("$1")
  else
    usage
  fi
  shift
done
[ ${#targets[@]} != 0 ] || targets=("${all[@]}")
cd "$(dirname "$0")/.."

# With --target, build scripts and macros are not instrumented.
host=$(rustc --print host-tuple) out=${CARGO_TARGET_DIR:-target}
flags=(-Cpasses=sancov-module -Cllvm-args=-sanitizer-coverage-{level=4,inline-8bit-counters,pc-table,trace-compares})
RUSTFLAGS=${flags[*]} cargo build --locked --profile fuzz --target "$host" --target-dir "$out" \
  --package gtstore-fuzz --features libfuzzer
program=$out/$host/fuzz/gtstore-fuzz

# Without a sanitizer libFuzzer sees no allocation. This limit, in KiB, also stops one whose pages are never touched.
ulimit -v $((1 << 20))
row() { printf '%-8s %12s %12s %8s %8s  %s\n' "$@"; }
# last PATTERN: the group in the last line of the log that matches.
last() { sed -En "s/$1.*/\1/p" "$directory/log" | tail -n 1; }

row target executions "edges before" edges "peak MB" finding
status=0
for target in "${targets[@]}"; do
  directory=$out/fuzzing/$target finding=none
  mkdir -p "$directory/corpus"
  GTSTORE_FUZZ=$target GTSTORE_SEEDS=$directory/corpus RUST_BACKTRACE=1 "$program" "$directory/corpus" \
    -max_total_time="$seconds" -max_len=4096 -timeout=10 -rss_limit_mb=512 -print_final_stats=1 \
    -use_value_profile=1 -print_funcs=0 -artifact_prefix="$directory/" >"$directory/log" 2>&1 ||
    status=1 finding="see $directory/log"
  row "$target" "$(last '^stat::number_of_executed_units: *([0-9]+)')" "$(last '^#.*INITED cov: ([0-9]+)')" \
    "$(last '^#[0-9]+\s+\w+ +cov: ([0-9]+)')" "$(last '^stat::peak_rss_mb: *([0-9]+)')" "$finding"
done
exit "$status"
