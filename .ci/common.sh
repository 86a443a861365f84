# Sourced at the root of the project by the scripts that use the profile `ci`, so that they share one build.
# shellcheck shell=bash

# The tests start clusters of their own, and must not log in to them as the user.
unset GTSTORE_CONFIG GTSTORE_TLS GTSTORE_USER GTSTORE_PASSWORD GTSTORE_TOKEN GTSTORE_MEMBER_NAME GTSTORE_ALLOW_PLAIN
export RUSTC_WORKSPACE_WRAPPER=$PWD/.ci/rustc
# The programs of the profile `ci`, for the scripts that start clusters.
export GTSTORE_BIN=${CARGO_TARGET_DIR:-target}/ci
# In memory, no server's sync waits behind the writes of a build or of another test.
if [ -z "${TMPDIR-}" ] && grep ' /dev/shm ' /proc/mounts | grep -qv noexec &&
  [ "$(df --output=avail -BG /dev/shm | tr -dc 0-9)" -ge 4 ]; then
  export TMPDIR=/dev/shm
fi

step_times=
# step NAME COMMAND...: runs a command under a heading, and notes its time.
step() {
  local began=$SECONDS
  printf '\n== %s\n' "$1"
  "${@:2}"
  step_times+=$(printf '%6d s  %s' $((SECONDS - began)) "$1")$'\n'
}

print_step_times() { printf '\n== times\n%s%6d s  in all\n' "$step_times" "$SECONDS"; }
