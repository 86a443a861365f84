#!/usr/bin/env bash
# Installs the applications of tests/applications/run.sh: those of PyPI below target/applications, and the others from
# Debian 12, which needs root. The versions are those of the requirements files and of that release of Debian.
#
#   tests/applications/install.sh
set -euo pipefail
[ $# = 0 ] || { sed -n '2,/^[^#]/s/^# \{0,1\}//p' "$0"; exit 2; }
cd "$(dirname "$0")/../.."

# The requirements files pin everything, and one of them has an older redis-py than the other tests.
unset PIP_CONSTRAINT
into=target/applications
pins=$(cat tests/applications/requirements{,-older}.txt)
if [ "$pins" != "$(cat "$into/pins" 2>/dev/null)" ]; then
  python3 -m venv --clear "$into"
  pip=("$into/bin/pip" install --quiet --disable-pip-version-check --no-compile --no-deps)
  "${pip[@]}" -r tests/applications/requirements.txt
  "${pip[@]}" -r tests/applications/requirements-older.txt --target "$into/older"
  echo "$pins" >"$into/pins"
fi

missing=()
for package in node-redis php-cli php-illuminate-{bus,events,queue,redis} php-redis prometheus-redis-exporter \
  redis-tools ruby-rack-attack ruby-redis ruby-sidekiq; do
  [ "$(dpkg-query -Wf '${db:Status-Status}' "$package" 2>/dev/null)" = installed ] || missing+=("$package")
done
if [ ${#missing[@]} != 0 ]; then
  apt-get -qq -o Acquire::Retries=3 update
  DEBIAN_FRONTEND=noninteractive apt-get -qq -o Acquire::Retries=3 install --no-install-recommends "${missing[@]}"
fi
