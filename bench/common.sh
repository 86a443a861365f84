# Sourced by the scripts beside it, at the root of the project: a cluster of real processes on loopback, on
# ports of the system's choice, in one new directory (below $TMPDIR, else /tmp). All of it ends with the
# script. Needs a release build, and python3. If a server ends by itself, the script shows its log and fails.
#
# With GTSTORE_BENCH_SMOKE=1, as bench/smoke.sh sets it, a script does not fail for a figure that misses its goal.
# shellcheck shell=bash

# GTSTORE_BIN: the programs of another build.
bin=${GTSTORE_BIN:-target/release}
for program in gtstore gtstore-manager gtstore-storage gtstore-load; do
  [ -x "$bin/$program" ] || { echo "$bin/$program is not there: cargo build --release" >&2; exit 1; }
done
# A version manager's `python3` is a script that starts dozens of processes, and `await` may call it often.
if python=$(python3 -c 'import sys; print(sys.executable)' 2>/dev/null); then hash -p "$python" python3; fi
# Importing resp.py must leave no files in the source tree.
export PYTHONDONTWRITEBYTECODE=1
top=$(mktemp -d)
# The user's own login is for another cluster.
export GTSTORE_CONFIG=$top/config
unset GTSTORE_TLS GTSTORE_USER GTSTORE_TOKEN
dir=$top/1
# It has a link to the log of each server that should run, named after its pid.
mkdir "$dir" "$top/watched"
started=()
# A command prefix for the servers, such as `taskset -c 0`.
servers_with=()

# watch_last LOG: adds the last background process to `started`, as a server that must not end by itself.
watch_last() {
  started+=($!)
  ln -s "$1" "$top/watched/$!"
}

# stop SIGNAL PID...: ends processes on purpose, and waits for them.
stop() {
  local pid
  for pid in "${@:2}"; do rm -f "$top/watched/$pid"; done
  [ $# -gt 1 ] || return 0
  { kill "-$1" "${@:2}" || true; wait "${@:2}" || true; } 2>/dev/null
}

# show_log LINK STATE: the end of a watched server's log, which may be a pipe.
show_log() {
  echo "The server of $(basename "$(readlink "$1")") $2; the end of that log:"
  { timeout 1 cat "$1" || true; } | tail -n 30 | sed 's/^/  /'
} >&2

# Shows the log of each server that has ended by itself, once. Fails if there is one.
check_servers() {
  local link code=0
  for link in "$top"/watched/*; do
    if [ ! -d "/proc/${link##*/}" ] && mv "$link" "$top/failed" 2>/dev/null; then
      show_log "$top/failed" "has failed"
      code=1
    fi
  done
  return $code
}

# await COMMAND...: repeats it until it succeeds. It pauses for $pause seconds. After two minutes it
# shows all logs and fails.
await() {
  local until=$((SECONDS + 120)) link
  until "$@" >/dev/null 2>&1; do
    if [ $SECONDS -ge $until ]; then
      for link in "$top"/watched/*; do show_log "$link" "still runs"; done
      echo "waited in vain for: $*" >&2
      exit 1
    fi
    sleep "${pause:-0.05}"
  done
}

# await_place MAX: waits until fewer than MAX of the background jobs in `running` are left.
running=()
await_place() {
  local at
  while [ ${#running[@]} -ge "$1" ]; do
    sleep 0.1
    # No process substitution here: bash can wait for ever for a command that gets the pid of an earlier one.
    for at in "${!running[@]}"; do [ -d "/proc/${running[at]}" ] || unset 'running[at]'; done
  done
}

# descendants PID: the processes below one.
descendants() {
  local child children=()
  read -ra children 2>/dev/null <"/proc/$1/task/$1/children" || true
  for child in "${children[@]}"; do
    echo "$child"
    descendants "$child"
  done
}

# Stops all servers and switches to a new $dir. Old files stay until exit, because removing them can stall other writes
# for many seconds on some file systems.
stop_all() {
  stop TERM "${started[@]}"
  started=()
  dir=$top/$((${dir##*/} + 1))
  mkdir "$dir"
}

# end_others PID: ends all that the script has started, but this process. A server may be paused.
end_others() {
  local others
  rm -f "$top"/watched/*
  mapfile -t others < <(descendants $$ | grep -vx "$1")
  { kill "${others[@]}"; kill -CONT "${others[@]}"; } 2>/dev/null || true
}

# Ends the script once a server has failed. The trap runs only after the command in the foreground has ended.
watchdog() {
  while check_servers; do
    [ -d /proc/$$ ] && [ ! -e "$top/finishing" ] || return 0
    sleep 0.2
  done
  # The script may start its next command while the last one is being ended.
  while [ ! -e "$top/finishing" ] && kill -USR1 $$ 2>/dev/null; do
    end_others $BASHPID
    sleep 0.2
  done
}

finish() {
  local code=$?
  trap '' USR1
  : >"$top/finishing"
  wait "$watching" 2>/dev/null || true
  check_servers || code=1
  end_others $$
  stop_all
  rm -rf "$top"
  exit $code
}
trap 'exit 1' USR1
watchdog >/dev/null &
watching=$!
trap finish EXIT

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

# parse_options RULE... -- ARGUMENT...: reads a script's arguments. One that no rule names prints the help. The rules:
#   --value-bytes          takes a number, and sets `value_bytes` to it
#   --throttle='a size'    takes any text, which the script checks; the words are for the error if it is missing
#   --leader:routing=one   takes no value, and runs the assignment
#   ...                    allows `--`, and puts the arguments after it into the array `rest`
rest=()
parse_options() {
  local rules=() rule name
  while [ "$1" != -- ]; do rules+=("$1") && shift; done
  shift
  while [ $# -gt 0 ]; do
    if [[ $1 == -- && ${rules[*]} == *...* ]]; then rest=("${@:2}") && return; fi
    for rule in "${rules[@]}" ''; do [ "${rule%%[:=]*}" != "$1" ] || break; done
    case $rule in
      '' | ...) usage ;;
      "$1":*) eval "${rule#*:}"; shift; continue ;;
      "$1"=*) [ $# -gt 1 ] || { echo "$1 takes ${rule#*=}" >&2; exit 2; } ;;
      *) number "$1" "${2-}" >/dev/null || exit ;;
    esac
    name=${1#--}
    printf -v "${name//-/_}" %s "$2"
    shift 2
  done
}

# address FILE: the listening address in a server's output, once it is printed.
address() { sed -n 's/.*listening on \([0-9.:]*\)$/\1/p' "$1" 2>/dev/null | grep -m1 .; }

# start_manager NAME ARGS: its files are called NAME.*; later commands use this manager.
start_manager() {
  "${servers_with[@]}" "$bin/gtstore-manager" --listen 127.0.0.1:0 --data-dir "$dir/$1" "${@:2}" \
    >"$dir/$1.out" 2>"$dir/$1.log" &
  watch_last "$dir/$1.log"
  await address "$dir/$1.out"
  GTSTORE_MANAGER=$(address "$dir/$1.out")
  export GTSTORE_MANAGER
}

# start_node NAME ARGS: its files are called NAME.*, and its pid is appended to `started`. Listens on $listen if set,
# otherwise on a free port.
start_node() {
  "${servers_with[@]}" "$bin/gtstore-storage" --listen "${listen:-127.0.0.1:0}" --data-dir "$dir/$1" "${@:2}" \
    --manager "$GTSTORE_MANAGER" >"$dir/$1.out" 2>>"$dir/$1.log" &
  watch_last "$dir/$1.log"
}

# start_redis PROGRAM: starts a Redis with two replicas and `appendonly yes`, and sets `primary` to its port.
start_redis() {
  local name port
  primary=''
  for name in redis-{1,2,3}; do
    port=$(python3 bench/ports.py)
    mkdir "$dir/$name"
    "$1" --bind 127.0.0.1 --port "$port" --dir "$dir/$name" --save '' --appendonly yes \
      --repl-diskless-sync-delay 0 ${primary:+--replicaof 127.0.0.1 "$primary"} >"$dir/$name.log" 2>&1 &
    watch_last "$dir/$name.log"
    primary=${primary:-$port}
  done
  await has_replicas
}
has_replicas() { [ "$(redis-cli -p "$primary" info replication | grep -c state=online)" = 2 ]; }

# redis_port NAME: the Redis port of the node that start_node has started under this name.
redis_port() { sed -n 's/.*Redis protocol at .*://p' "$dir/$1.out"; }

# redis_leader PORT KEY: the Redis port of the node that leads a key of database 0, as the node at PORT knows it.
redis_leader() {
  redis-cli -p "$1" cluster nodes | awk -v slot="$(redis-cli -p "$1" cluster keyslot "$2")" '{
    for (at = 9; at <= NF; at++) {
      last = split($at, range, "-")
      if (range[1] <= slot + 0 && slot + 0 <= range[last]) { gsub(/.*:|@.*/, "", $2); print $2 }
    }
  }' | grep .
}

# The jobs of a queue that have run. Each line of the file $RUNS has a job's number and the time of its run.
jobs_run() { cut -d' ' -f1 "$RUNS" | sort -u | wc -l; }

# await_runs COUNT: returns once as many jobs have run, or none has for $patience seconds.
await_runs() {
  local runs before=-1 since
  while runs=$(wc -l <"$RUNS") && { [ "$runs" -lt "$1" ] || [ "$(jobs_run)" -lt "$1" ]; }; do
    [ "$runs" = "$before" ] || before=$runs since=$SECONDS
    [ $((SECONDS - since)) -lt "${patience:?}" ] || return 0
    sleep 0.2
  done
}

# Prints the number of nodes and of moving sectors.
members() { "$bin/gtstore" status -o json 2>/dev/null | python3 -c 'import json,sys; s=json.load(sys.stdin); print(len(s["nodes"]), s["moving"])'; }

# await_nodes COUNT: waits until COUNT nodes serve and no sector is moving.
await_nodes() { pause=0.2 await is_well "$1"; }
is_well() { has_members "$1" && "$bin/gtstore" health; }
has_members() { [ "$(members)" = "$1 0" ]; }

# CPU time of processes so far, in microseconds.
cpu_us() {
  for pid in "$@"; do cut -d' ' -f14,15 "/proc/$pid/stat"; done |
    awk -v hertz="$(getconf CLK_TCK)" '{ sum += $1 + $2 } END { printf "%.0f", sum * 1e6 / hertz }'
}

# CPU time of processes so far, in nanoseconds. The ticks of cpu_us are too coarse for short runs.
cpu_ns() { for pid in "$@"; do cat "/proc/$pid"/task/*/schedstat; done | awk '{ sum += $1 } END { printf "%.0f", sum }'; }

# median FILE COLUMN: of a file in $dir.
median() { cut -d' ' -f"$2" "$dir/$1" | sort -g | awk '{ all[NR] = $1 } END { print all[int((NR + 1) / 2)] }'; }

# Resident memory of processes, in KiB.
rss_kib() { for pid in "$@"; do awk '/^VmRSS/ {print $2}' "/proc/$pid/status"; done | awk '{ sum += $1 } END { print sum }'; }
