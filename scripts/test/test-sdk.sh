#!/usr/bin/env bash
# Usage: test-sdk.sh [--quick] RAFTSMAN [DRIVER...]
#
# Runs the conformance suite against the mock cluster and against a real cluster of the given binary, and tests the SDKs' packages.
# A driver is a folder with a conformance.json, as sdk/conformance/README.md describes. The default is all drivers.
# --quick runs the fixed selection for CI that the same README lists.
set -euo pipefail
quick=()
if [ "${1:-}" = --quick ]; then quick=(--quick); shift; fi
RAFTSMAN_BINARY=$(realpath "${1:?pass the path of the raftsman binary}")
export RAFTSMAN_BINARY
cd "$(dirname "$0")/../.."
shift

# This is several times the usual duration on two cores, because a first run downloads Maven and npm packages.
MINUTES_MAX=60
CARGO_TARGET_DIR=$(realpath -m "${CARGO_TARGET_DIR:-target}")
export CARGO_TARGET_DIR

log() { printf 'test-sdk: %s, %d s\n' "$*" "$SECONDS"; }

folders=()
shopt -s nullglob
for file in {sdk,examples}/{*,*/*,*/*/*}/conformance.json; do
    name=$(sed -n 's/.*"name": *"\([^"]*\)".*/\1/p' "$file")
    if [ $# = 0 ] || [[ " $* " == *" $name "* ]]; then folders+=("${file%/*}"); fi
done
if [ $# != 0 ] && [ ${#folders[@]} != $# ]; then
    echo "test-sdk: a driver is unknown or repeated in '$*'; use the names in the conformance.json files" >&2
    exit 2
fi
if [[ " ${folders[*]} " == *" sdk/go "* ]]; then PATH=$(sdk/go/find-go.sh):$PATH; fi
python=$(scripts/tools/python-env.sh conformance)/bin/python3

# The checks start hundreds of Python processes that write no bytecode, and each one would compile the SDK again.
python3 -m compileall -q sdk/python/src
"$python" -B sdk/conformance/run.py --build "${folders[@]}"
log "the drivers are built"
[ $# != 0 ] || [ ${#quick[@]} != 0 ] || scripts/test/test-generated-client.sh "$RAFTSMAN_BINARY"
exec timeout --kill-after=5 "${MINUTES_MAX}m" "$python" -B sdk/conformance/everything.py "${quick[@]}" "$RAFTSMAN_BINARY" "${folders[@]}"
