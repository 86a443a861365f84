#!/usr/bin/env bash
# Copies the workspace's manifests, with an empty program in place of each target. The Dockerfile builds that first, so
# that the dependencies are compiled in a layer which no edit of the sources invalidates.
#
#   tools/package/skeleton.sh OUT
set -euo pipefail
# shellcheck source=tools/package/common.sh
. "$(dirname "$0")/common.sh"
case ${1:--} in -*) usage ;; esac
out=$(realpath -m "$1")
cd "$project"

install -D -m 644 Cargo.lock "$out/Cargo.lock"
find Cargo.toml bench src tools -name target -prune -o -name Cargo.toml -print | while read -r manifest; do
  crate=$(dirname "$manifest")
  install -D -m 644 "$manifest" "$out/$manifest"
  {
    sed -n 's/^path = "\(.*\.rs\)"$/\1/p' "$manifest"
    for usual in build.rs src/lib.rs; do [ ! -e "$crate/$usual" ] || echo "$usual"; done
  } | while read -r target; do
    mkdir -p "$(dirname "$out/$crate/$target")"
    echo '#![allow(warnings)] fn main() {}' >"$out/$crate/$target"
  done
done
