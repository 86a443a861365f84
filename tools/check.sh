#!/usr/bin/env bash
# The whole gate: format, lints, documentation, tests with their simulator sweep. Run it before every push.
#
#   tools/check.sh            everything
#   tools/check.sh --no-test  without `cargo test` and bench/smoke.sh, for a caller that has just run them
#   tools/check.sh --seeds N  also N seeds of the simulator in a release build (the tests run 60)
set -euo pipefail
cd "$(dirname "$0")/.."
# The tests start clusters of their own, which the user's login does not fit.
unset GTSTORE_CONFIG GTSTORE_TLS GTSTORE_USER GTSTORE_PASSWORD GTSTORE_TOKEN GTSTORE_MEMBER_NAME GTSTORE_ALLOW_PLAIN

seeds=0
test=yes
while [ $# -gt 0 ]; do
  case "$1" in
    --no-test) test=no ;;
    --seeds) seeds="${2:?--seeds takes a number}"; shift ;;
    *) sed -n '2,6s/^# \{0,1\}//p' "$0"; exit 2 ;;
  esac
  shift
done

step() { printf '\n== %s\n' "$1"; }

step "format"
cargo fmt --all -- --check
step "lints of scripts and manifests"
tools/lint.sh
step "lints"
cargo clippy --locked --package gtstore -- -D warnings
step "lints, of the client library alone"
cargo clippy --locked --package gtstore --lib --no-default-features --features client -- -D warnings
step "lints, with tests, benches, planted bugs and the fuzzing harnesses"
cargo clippy --workspace --all-targets --locked -- -D warnings
step "documentation, of the client library"
RUSTDOCFLAGS="-D warnings" cargo doc --no-deps --locked --package gtstore --lib --no-default-features --features client
step "documentation, of all crates"
RUSTDOCFLAGS="-D warnings" cargo doc --no-deps --locked --document-private-items
if [ "$test" = yes ]; then
  step "tests"
  GTSTORE_ALL_TESTS=1 cargo test --locked
  step "benchmarks, each for a moment"
  bench/smoke.sh
fi
if [ "$seeds" != 0 ]; then
  step "simulator: $seeds seeds"
  cargo run --release --locked --features tools --bin gtstore-sim -- --seeds "0..$seeds"
fi
step "all is well"
