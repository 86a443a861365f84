#!/usr/bin/env bash
# Checks the format and the lints. Run it before every push, beside `cargo test`.
#
#   tools/check.sh
set -euo pipefail
[ $# = 0 ] || { sed -n '2,/^[^#]/s/^# \{0,1\}//p' "$0"; exit 2; }
cd "$(dirname "$0")/.."

step() { printf '\n== %s\n' "$1"; }

step "format"
cargo fmt --all -- --check
step "lints of scripts and manifests"
tools/lint.sh
step "lints, of the client library alone"
cargo clippy --locked --package gtstore --lib --no-default-features --features client -- -D warnings
step "lints, with tests, benches, planted bugs and the fuzzing harnesses"
# `--all-targets` leaves out the tests that `cargo test` does not run.
cargo clippy --workspace --all-targets --test staleness --locked -- -D warnings
step "all is well"
