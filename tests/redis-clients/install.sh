#!/usr/bin/env bash
# Installs the current versions of the stock Redis clients below target/redis-clients, as far as pip, npm and cargo are
# there. Ruby's comes from `gem install redis` or `apt-get install ruby-redis`.
#
#   tests/redis-clients/install.sh [python3] [npm] [cargo]      all three if none is named
#   cargo test --profile ci --test system redis::stock -- --ignored
set -euo pipefail
cd "$(dirname "$0")/../.."
into=$PWD/target/redis-clients
wanted=" ${*:-python3 npm cargo} "
has() { [[ $wanted == *" $1 "* ]] && { command -v "$1" >/dev/null || { echo "left out: no $1 is installed" >&2; false; }; }; }
if has python3; then python3 -m pip install --quiet --upgrade --target "$into/python" redis; fi
if has npm; then npm install --silent --prefix "$into" ioredis@latest redis@latest; fi
if has cargo; then cargo build --quiet --examples --manifest-path tests/redis-clients/rust/Cargo.toml --target-dir "$into/rust"; fi
