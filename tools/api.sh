#!/usr/bin/env bash
# Starts a cluster and tests its HTTP API with valid and invalid requests from schemathesis
# (`pip install schemathesis`; configured in schemathesis.toml). Fails if a response does not match the OpenAPI file.
# Arguments go to `st run`, such as --seed 1 or --max-examples 1000. With GTSTORE_BIN it builds nothing, and uses
# the programs in that directory.
set -euo pipefail
cd "$(dirname "$0")/.."

command -v st >/dev/null || { echo "schemathesis is not installed: pip install schemathesis" >&2; exit 2; }
[ -n "${GTSTORE_BIN-}" ] || cargo build --locked --bin gtstore
exec 3< <(exec "${GTSTORE_BIN:-target/debug}/gtstore" dev --any-ports --no-shell -o json)
cluster=$!
trap 'kill "$cluster"' EXIT
read -r ready <&3
page=$(sed -n 's/.*"page":"\([^"]*\)".*/\1/p' <<<"$ready")

ask() { st --config-file tools/schemathesis.toml run "${page}v1/openapi.json" --url "$page" "$@"; }
ask --exclude-path /v1/cluster/faults "$@"
# Run last and separately, because this route partitions the cluster.
ask --include-path /v1/cluster/faults "$@"
