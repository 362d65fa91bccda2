#!/usr/bin/env bash
# Lets the same application run on LTS itself and on Raftsman, and compares what it hears: the part of ../check.sh that needs micromamba.
# JobTrackers are those of RAFTSMAN_BINARY, or of the raftsman on the path.
set -euo pipefail
binary="$(realpath "$(command -v "${RAFTSMAN_BINARY:-raftsman}")")"
cd "$(dirname "$0")/.."
# shellcheck source=sdk/java/cache.sh
. ./cache.sh
# shellcheck source=sdk/java/raftsman-lts/itself.sh
. raftsman-lts/itself.sh

maven -Draftsman.binary="$binary" -Dlts.itself="$lts" -pl raftsman,raftsman-lts test \
    -Dtest=OriginalLtsComparisonTest -Dsurefire.failIfNoSpecifiedTests=false
echo "LTS itself and Raftsman: an application hears the same"
