#!/usr/bin/env bash
# Makes the container image from a local build. It pulls no image, so it needs no registry.
#
#   tools/package/image.sh [PROGRAMS]
#
# PROGRAMS is a directory with gtstore. The example gtstore-social is taken too if it is there. Without PROGRAMS,
# tools/release.sh builds the optimised ones. The image is named $GTSTORE_IMAGE, by default gtstore, as compose.yaml
# expects.
set -euo pipefail
# shellcheck source=tools/package/common.sh
. "$(dirname "$0")/common.sh"
case ${1-} in -*) usage ;; esac
need docker
docker info >/dev/null || fail "no Docker engine answers"

image=${GTSTORE_IMAGE:-gtstore}
"$package/image-root.sh" "$work/image" "$@"
# The last stage of the Dockerfile, with these files in place of its first stage.
sed '/^FROM scratch/,$!d; s/ --from=build//' "$project/Dockerfile" >"$work/Dockerfile"
docker build --tag "$image" "$work" >"$work/log" 2>&1 || fail "docker build has failed: $(cat "$work/log")"
echo "the image $image has $(docker image inspect --format '{{.Size}}' "$image" | numfmt --to=si --format=%.1f)B"
