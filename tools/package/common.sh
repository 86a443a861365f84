# Sourced by the scripts beside it. Sets $project, $package and $work, a directory that is removed at exit.
# shellcheck shell=bash

project=$(realpath "$(dirname "${BASH_SOURCE[0]}")/../..")
# shellcheck disable=SC2034  # for the scripts
package=$project/tools/package
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
umask 022

# The comment at the head of the script, as its help.
usage() {
  sed -n '2,/^[^#]/s/^# \{0,1\}//p' "$0"
  exit 2
}

fail() {
  echo "${0##*/}: $*" >&2
  exit 1
}

# need PROGRAM...: fails unless they are installed.
need() {
  local program
  for program; do command -v "$program" >/dev/null || fail "$program is not installed"; done
}

# programs_in DIR PROGRAM...: prints the directory that has these programs. An empty DIR builds the optimised ones.
programs_in() {
  local dir=$1 program
  if [ -z "$dir" ]; then
    dir=$project/target/optimized
    "$project/tools/release.sh" "$dir" >&2 || exit
  fi
  for program in "${@:2}"; do
    [ -x "$dir/$program" ] || fail "$dir has no $program, which tools/release.sh builds"
  done
  realpath "$dir"
}

# install_programs FROM TO PROGRAM...: copies them without their symbols. The servers are links to gtstore, which
# contains both.
install_programs() {
  local program
  for program in "${@:3}"; do
    install -D "$1/$program" "$2/$program"
    strip --remove-section=.comment "$2/$program"
  done
  ln -s gtstore "$2/gtstore-manager"
  ln -s gtstore "$2/gtstore-storage"
}

# debian_root DIR PACKAGES: installs a minimal Debian with these packages, separated by commas. It has the release and
# the mirror of this machine, unless $DEBIAN_RELEASE and $DEBIAN_MIRROR name others.
debian_root() {
  local release mirror
  need debootstrap
  release=${DEBIAN_RELEASE:-$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)}
  # shellcheck disable=SC2016  # a field of apt
  mirror=${DEBIAN_MIRROR:-$(apt-get indextargets --format '$(REPO_URI)' "Codename: $release" | sed -n 1p)}
  debootstrap --variant=minbase --include="$2" "$release" "$1" ${mirror:+"$mirror"} >"$work/debootstrap.log" 2>&1 ||
    fail "debootstrap has failed: $(tail -n 5 "$work/debootstrap.log")"
  rm -f "$1"/var/cache/apt/archives/*.deb
}
