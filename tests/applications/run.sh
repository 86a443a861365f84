#!/usr/bin/env bash
# Runs the quick starts of unmodified applications on a new cluster, and compares them with the manual's table.
#
#   tests/applications/run.sh [--redis-url redis://HOST:PORT | --nodes 3] [NAME...]
#
# NAME is that of a program NAME_app.* in this directory; without one, all run. tests/applications/install.sh provides
# the applications, and one that is not installed is left out. GTSTORE_BIN names the servers, by default those of
# `cargo build --release`.
# Workers and subscribers are connected to another node than their clients.
#
# --redis-url uses a server that is running, such as a real Redis, AND DELETES ALL ITS KEYS.
set -euo pipefail
cd "$(dirname "$0")/../.."
export GTSTORE_BIN=${GTSTORE_BIN:-${CARGO_TARGET_DIR:-target}/release}
# shellcheck source=bench/common.sh
. bench/common.sh

# The longest come first. Each has: its name; its database, of which 0 is shared; where it is from; its package.
applications=(
  "sidekiq 1 debian ruby-sidekiq"
  "celery 2 pypi celery"
  "rq 3 pypi rq"
  "taskiq 4 pypi taskiq"
  "dramatiq 5 pypi dramatiq"
  "bullmq 6 pypi bullmq"
  "arq 7 older arq"
  "laravel 8 debian php-illuminate-queue"
  "django 9 pypi Django"
  "django_redis 10 pypi django-redis"
  "channels_redis 11 pypi channels_redis"
  "flask_limiter 12 older Flask-Limiter"
  "walrus 13 pypi walrus"
  "spring_session 14 none commands"
  "redis_cli 15 debian redis-tools"
  "python_socketio 0 pypi python-socketio"
  "flask_session 0 pypi Flask-Session"
  "redis_py 0 pypi redis"
  "node_redis 0 debian node-redis"
  "rack_attack 0 debian ruby-rack-attack"
  "phpredis 0 debian php-redis"
  "redis_exporter 0 debian prometheus-redis-exporter"
  "iredis 0 older iredis"
)
at_once=4 seconds_max=180 here=$PWD/tests/applications venv=$PWD/target/applications
# Compiling the libraries anew would take most of the time.
unset PYTHONDONTWRITEBYTECODE

nodes=3 urls=() wanted=()
while [ $# -gt 0 ]; do
  case $1 in
    --nodes) nodes=$(number "$1" "${2-}") && shift ;;
    --redis-url) [[ ${2-} =~ ^redis://[^/@]+$ ]] || usage; urls=("$2") && shift ;;
    *) [[ " ${applications[*]%% *} " == *" $1 "* ]] || usage; wanted+=("$1") ;;
  esac
  shift
done

# The manual's table, as lines of name and version. `Rack::Attack 6.6` becomes `rack_attack 6.6`.
table=$(sed -n '/^## Applications/,/^## /s/^| \([^|]*\) |.*/\1/p' docs/redis.md | sed "1d; s/'s / /; s/, /\\n/g" |
  awk '{ version = $NF; sub(/ [^ ]*$/, ""); gsub(/[^A-Za-z]+/, "_"); print tolower($0), version }')
names=$(printf '%s\n' "${applications[@]%% *}" | sort)
diff --label run.sh --label docs/redis.md -U0 <(echo "$names") <(cut -d' ' -f1 <<<"$table" | sort)
diff --label run.sh --label programs -U0 <(echo "$names") <(basename -a "$here"/*_app.* | sed 's/_app\..*//' | sort)

if [ ${#urls[@]} = 0 ]; then
  start_manager manager --http off --rep $((nodes < 3 ? nodes : 3)) --min-nodes "$nodes"
  for node in $(seq "$nodes"); do start_node "node-$node" --http off; done
  await_nodes "$nodes"
  mapfile -t urls < <(sed -n 's|.*Redis protocol at |redis://|p' "$dir"/node-*.out)
else
  redis-cli -e -u "${urls[0]}" flushall >/dev/null
fi

# installed SOURCE PACKAGE: prints its version, or fails.
installed() {
  case $1 in
    debian)
      dpkg-query -Wf '${db:Status-Status} ${source:Upstream-Version}\n' "$2" | sed -n 's/+.*//; s/^installed //p' ;;
    none) [ ! -e "$venv/pins" ] || echo "$2" ;;
    *) "$venv/bin/python" -c 'import importlib.metadata as m, sys; print(m.version(sys.argv[1]))' "$2" ;;
  esac 2>/dev/null | grep .
}

# run NAME DATABASE SOURCE PACKAGE: prints one line, and the program's output if it fails.
run() {
  local version documented program=("$here/$1"_app.*) began=$SECONDS result=ok
  export PYTHONPATH=$here NODE_PATH=/usr/share/nodejs
  export REDIS_URL=${urls[turn % ${#urls[@]}]}/$2 OTHER_URL=${urls[(turn + 1) % ${#urls[@]}]}/$2
  [ "$3" != older ] || PYTHONPATH+=:$venv/older
  if ! version=$(installed "$3" "$4"); then
    .ci/left-out tests/applications/run.sh "no $4 is installed; see tests/applications/install.sh"
    echo skipped >>"$dir/results"
    return
  fi
  case ${program[0]} in
    *.py) program=("$venv/bin/python" "${program[0]}") ;;
    *.rb) program=(ruby "${program[0]}") ;;
    *.php) program=(php "${program[0]}") ;;
    *.cjs) program=(node "${program[0]}") ;;
  esac
  mkdir "$dir/$1"
  (cd "$dir/$1" && timeout --verbose --kill-after 5 $seconds_max "${program[@]}") >"$dir/$1.txt" 2>&1 </dev/null ||
    result=FAILED
  documented=$(sed -n "s/^$1 //p" <<<"$table")
  if [[ $version. != "$documented".* ]]; then
    echo "docs/redis.md has the version $documented" >>"$dir/$1.txt"
    result=FAILED
  fi
  echo "$result" >>"$dir/results"
  printf '%-6s %3d s  %s %s%s\n' $result $((SECONDS - began)) "$1" "$version" \
    "$([ $result = ok ] || { echo && tail -n 40 "$dir/$1.txt" | cut -c-300 | sed 's/^/    /'; })"
}

turn=0 expected=0
for application in "${applications[@]}"; do
  read -ra words <<<"$application"
  turn=$((turn + 1))
  [[ ${#wanted[@]} = 0 || " ${wanted[*]} " == *" ${words[0]} "* ]] || continue
  await_place "$at_once"
  run "${words[@]}" &
  running+=($!) expected=$((expected + 1))
done
wait "${running[@]}" || true
passed=$(grep -cx ok "$dir/results" || true) skipped=$(grep -cx skipped "$dir/results" || true)
echo "applications: $passed passed, $((expected - passed - skipped)) failed, $skipped skipped"
[ "$passed" -gt 0 ] && [ $((passed + skipped)) = $expected ]
