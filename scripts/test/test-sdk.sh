#!/usr/bin/env bash
# Holds every SDK to the same stories, lets all of them work on a real cluster of the binary that is named, and tries their packages and
# first jobs. Further words choose among the SDKs. Five minutes after the build; what did not change is not built again.
#
# An SDK is a folder with a conformance.json: sdk/conformance/README.md. Its check.sh, if it has one, tests its package with
# RAFTSMAN_BINARY.
set -euo pipefail
RAFTSMAN_BINARY=$(realpath "${1:?which raftsman?}")
export RAFTSMAN_BINARY
cd "$(dirname "$0")/../.."
shift

# Several times what it takes on two free cores: a first run downloads what Maven and npm want.
MINUTES_MAX=25
CARGO_TARGET_DIR=$(realpath -m "${CARGO_TARGET_DIR:-target}")
export CARGO_TARGET_DIR

say() { printf 'test-sdk: %s, %d s\n' "$*" "$SECONDS"; }

missing=()
command -v npm > /dev/null || missing+=(nodejs npm)
command -v javac > /dev/null || missing+=(default-jdk-headless)
command -v mvn > /dev/null || missing+=(maven)
[ ${#missing[@]} = 0 ] || scripts/test/apt.sh install "${missing[@]}"

folders=()
for file in {sdk,examples}/*/conformance.json; do
    name=$(sed -n 's/.*"name": *"\([^"]*\)".*/\1/p' "$file")
    if [ $# = 0 ] || [[ " $* " == *" $name "* ]]; then folders+=("${file%/*}"); fi
done
# Debian's Go is too old for the SDK.
if [[ " ${folders[*]} " == *" sdk/go "* ]]; then PATH=$(sdk/go/find-go.sh):$PATH; fi
python=$(sdk/conformance/venv.sh)/python3

"$python" -B sdk/conformance/run.py --build "${folders[@]}"
say "the drivers are built"
[ $# != 0 ] || scripts/test/test-generated-client.sh "$RAFTSMAN_BINARY"
exec timeout --kill-after=5 "${MINUTES_MAX}m" "$python" -B sdk/conformance/everything.py "$RAFTSMAN_BINARY" "${folders[@]}"
