#!/usr/bin/env bash
# Usage: long-check.sh TARGET...
#
# Runs the make targets of a long check one at a time. A failure does not stop the later ones.
set -euo pipefail
cd "$(dirname "$0")/../.."
# shellcheck source=scripts/test/steps.sh
. scripts/test/steps.sh

status=0
for target; do step make "$target" || status=1; done
exit "$status"
