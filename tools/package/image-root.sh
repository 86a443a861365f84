#!/usr/bin/env bash
# Lays out the files of the container image, for the Dockerfile and for image.sh.
#
#   tools/package/image-root.sh OUT [PROGRAMS]
#
# PROGRAMS is a directory with gtstore, and perhaps the example gtstore-social; without it tools/release.sh builds the
# optimised ones. The image also gets this machine's /bin/sh, for set-up scripts, and the shared libraries that the
# programs need.
set -euo pipefail
# shellcheck source=tools/package/common.sh
. "$(dirname "$0")/common.sh"
case ${1:--} in -*) usage ;; esac
need ldd strip
# Older versions load their resolver from libraries that ldd does not list.
printf '%s\n' 'glibc 2.34' "$(getconf GNU_LIBC_VERSION)" | sort -CV ||
  fail "this needs glibc 2.34 or later; use the Dockerfile: docker build -t gtstore ."

wanted=(gtstore gtstore-social)
if [ -n "${2-}" ] && [ -x "$2/gtstore" ] && [ ! -e "$2/gtstore-social" ]; then
  echo "$2 has no gtstore-social, so the image lacks the example application, which only compose.yaml runs" >&2
  wanted=(gtstore)
fi
programs=$(programs_in "${2-}" "${wanted[@]}")
root=$1/system
install -d "$1/data" "$root/etc"
install_programs "$programs" "$root/usr/bin" "${wanted[@]}"
install -D /bin/sh "$root/bin/sh"
ldd "${wanted[@]/#/$root/usr/bin/}" /bin/sh |
  sed -n 's|^\t\(.* => \)\{0,1\}\(/.*\) (0x.*|\2|p' | sort -u |
  while read -r library; do install -D "$library" "$root$library"; done

echo 'gtstore:x:65532:65532:GTStore:/data:/bin/sh' >"$root/etc/passwd"
echo 'gtstore:x:65532:' >"$root/etc/group"
echo 'hosts: files dns' >"$root/etc/nsswitch.conf"
install -D -m 644 -t "$root/usr/share/doc/gtstore" "$project"/LICENSE-*
for notice in /usr/share/doc/{libc6,libgcc-s1,dash}/copyright; do
  [ ! -e "$notice" ] || install -D -m 644 "$notice" "$root$notice"
done
