#!/usr/bin/env bash
# The soak: all kinds of clients at once on a secure cluster in containers, under faults, with every answer checked.
#
#   bench/soak.sh [--minutes 60] [--seed N] [--round 60] [--pace 1]
#
# Three managers and five nodes go through rounds of at least --round seconds, each with every kind of fault, until
# --minutes have passed. --seed repeats the choices, but not the timing. --pace multiplies the clients' rates.
# Exits with 1 if anything is wrong, lost, stuck or not flat, and then keeps the servers' files in target/tmp.
# docs/testing.md has the rules. Needs a release build, python3, and a Docker engine on this machine.
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=bench/common.sh
. bench/common.sh

minutes=60 seed=$RANDOM round=60 pace=1
parse_options --minutes --seed --round --pace -- "$@"
[[ $pace == *[1-9]* ]] || usage
# The name of the image, and the label of the containers and networks.
label=gtstore-soak-$$

# clean_up CODE: returns that code.
clean_up() {
  trap '' INT TERM
  end_others $BASHPID
  {
    docker ps -aq --filter "label=$label" | xargs -r docker rm -fv
    docker network ls -q --filter "label=$label" | xargs -r docker network rm
    docker rmi "$label"
  } >/dev/null
  if [ "$1" != 0 ] && mkdir -p target/tmp && cp -a "$dir" "target/tmp/$label"; then
    echo "The logs and data directories are in target/tmp/$label" >&2
  fi
  return "$1"
}

mkdir "$top/programs"
ln -s "$(realpath "$bin/gtstore")" "$top/programs/gtstore"
# The example application is not run.
ln -s /bin/true "$top/programs/gtstore-social"
GTSTORE_IMAGE=$label tools/package/image.sh "$top/programs"
trap 'clean_up $? && finish || finish' EXIT
PYTHONPATH=$PWD/bench python3 -um soak "$top/programs/gtstore" "$dir" "$label" "$seed" "$minutes" "$round" "$pace"
