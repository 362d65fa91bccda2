#!/usr/bin/env bash
# Tests raftsman-lts with JobTrackers of RAFTSMAN_BINARY, or of the raftsman on the path. Nothing is written into the checkout.
set -euo pipefail

binary=$(realpath "$(command -v "${RAFTSMAN_BINARY:-raftsman}")")
cd "$(dirname "$0")/.."
# shellcheck source=sdk/java/cache.sh
. ./cache.sh
maven -Draftsman.binary="$binary" \
    -pl raftsman,raftsman-lts test -Dtest='io.github.raftsman.lts.**' -Dsurefire.failIfNoSpecifiedTests=false
