# Sourced by the scripts beside it, at the root of the project: a cluster of real processes on loopback, on
# ports of the system's choice, in one new directory (below $TMPDIR, else /tmp). All of it ends with the
# script. Needs a release build, and python3.
# shellcheck shell=bash

# GTSTORE_BIN: the programs of another build.
bin=${GTSTORE_BIN:-target/release}
for program in gtstore gtstore-manager gtstore-storage gtstore-load; do
  [ -x "$bin/$program" ] || { echo "$bin/$program is not there: cargo build --release" >&2; exit 1; }
done
top=$(mktemp -d)
# The user's own login is for another cluster.
export GTSTORE_CONFIG=$top/config
unset GTSTORE_TLS GTSTORE_USER GTSTORE_TOKEN
dir=$top/1
mkdir "$dir"
started=()
# A command prefix for the servers, such as `taskset -c 0`.
servers_with=()

# Stops all servers and switches to a new $dir. Old files stay until exit, because removing them can stall other writes
# for many seconds on some file systems.
stop_all() {
  for pid in "${started[@]}"; do kill "$pid" 2>/dev/null || true; done
  [ "${#started[@]}" = 0 ] || wait "${started[@]}" 2>/dev/null || true
  started=()
  dir=$top/$((${dir##*/} + 1))
  mkdir "$dir"
}
trap 'stop_all || true; rm -rf "$top"' EXIT

# The comment at the head of the script, as its help.
usage() {
  sed -n '2,/^[^#]/s/^# \{0,1\}//p' "$0"
  exit 2
}

# number OPTION VALUE: the value, if it is a number.
number() {
  [[ $2 =~ ^[0-9]+([.][0-9]+)?$ ]] || { echo "$1 takes a number" >&2; return 2; }
  echo "$2"
}

# address FILE: the listening address in a server's output, once it is printed.
address() { sed -n 's/.*listening on \([0-9.:]*\)$/\1/p' "$1" 2>/dev/null | grep -m1 .; }

# start_manager NAME ARGS: its files are called NAME.*; later commands use this manager.
start_manager() {
  "${servers_with[@]}" "$bin/gtstore-manager" --listen 127.0.0.1:0 --data-dir "$dir/$1" "${@:2}" \
    >"$dir/$1.out" 2>"$dir/$1.log" &
  started+=($!)
  until address "$dir/$1.out" >/dev/null; do sleep 0.05; done
  GTSTORE_MANAGER=$(address "$dir/$1.out")
  export GTSTORE_MANAGER
}

# start_node NAME ARGS: its files are called NAME.*, and its pid is appended to `started`. Listens on $listen if set,
# otherwise on a free port.
start_node() {
  "${servers_with[@]}" "$bin/gtstore-storage" --listen "${listen:-127.0.0.1:0}" --data-dir "$dir/$1" "${@:2}" \
    --manager "$GTSTORE_MANAGER" >"$dir/$1.out" 2>>"$dir/$1.log" &
  started+=($!)
}

# Prints the number of nodes and of moving sectors.
members() { "$bin/gtstore" status -o json 2>/dev/null | python3 -c 'import json,sys; s=json.load(sys.stdin); print(len(s["nodes"]), s["moving"])'; }

# await_nodes COUNT: waits until COUNT nodes serve and no sector is moving.
await_nodes() { until [ "$(members)" = "$1 0" ] && "$bin/gtstore" health >/dev/null 2>&1; do sleep 0.2; done; }

# CPU time of processes so far, in microseconds.
cpu_us() {
  for pid in "$@"; do cut -d' ' -f14,15 "/proc/$pid/stat"; done |
    awk -v hertz="$(getconf CLK_TCK)" '{ sum += $1 + $2 } END { printf "%d", sum * 1e6 / hertz }'
}

# Resident memory of processes, in KiB.
rss_kib() { for pid in "$@"; do awk '/^VmRSS/ {print $2}' "/proc/$pid/status"; done | awk '{ sum += $1 } END { print sum }'; }
