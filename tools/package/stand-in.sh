#!/usr/bin/env bash
# Makes a stand-in for the Rust image, to try the Dockerfile where no image can be pulled. It is a minimal Debian with
# this machine's toolchain and the crates of Cargo.lock. Needs root, Docker, debootstrap and rustup's llvm-tools.
#
#   tools/package/stand-in.sh
#   docker build --network none --build-arg RUST_IMAGE=gtstore-rust-stand-in -t gtstore .
set -euo pipefail
# shellcheck source=tools/package/common.sh
. "$(dirname "$0")/common.sh"
[ $# = 0 ] || usage
need docker cargo rustc

root=$work/root
sysroot=$(rustc --print sysroot)
[ -n "$(find "$sysroot/lib" -name llvm-profdata)" ] ||
  fail "llvm-profdata is not there: rustup component add llvm-tools"
debian_root "$root" gcc,libc6-dev,redis-tools
mkdir -p "$root"/{opt/rust/bin,opt/cargo}
cp -a "$sysroot"/bin/{cargo,rustc} "$root/opt/rust/bin"
cp -a "$sysroot/lib" "$root/opt/rust"
cargo vendor --quiet --locked --respect-source-config --manifest-path "$project/Cargo.toml" "$root/opt/crates"
printf '%s\n' '[source.crates-io]' 'replace-with = "local"' '[source.local]' 'directory = "/opt/crates"' \
  >"$root/opt/cargo/config.toml"
tar -C "$root" -c . |
  docker import --change 'ENV PATH=/opt/rust/bin:/usr/bin:/bin CARGO_HOME=/opt/cargo' - gtstore-rust-stand-in
