#!/usr/bin/env bash
# 200,000 operations, half gets, on 7 nodes with 1, 3 and 5 copies of each key, and the spread of
# 100,000 keys over 7 nodes. Prints tables, and draws charts into target/cluster.
#
#   bench/cluster.sh [--rounds 3] [--charts DIR] [--help]
#
# `--charts bench/cluster` replaces the charts that are kept in the repository.
set -euo pipefail
cd "$(dirname "$0")/.."
program=${GTSTORE_BIN-}/bench-cluster
if [ ! -x "$program" ]; then
  cargo build --release --quiet --features tools --bins
  program=target/release/bench-cluster
fi
case " $*" in
  *" --charts"*) ;;
  *) mkdir -p target/cluster && set -- --charts target/cluster "$@" ;;
esac
exec "$program" "$@"
