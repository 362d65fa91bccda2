#!/usr/bin/env bash
# Checks the tag and the repository's owner, so that a release with a mistake ends before its long builds.
set -euo pipefail
# shellcheck source=packaging/publish/common.sh
. "$(dirname "$0")/common.sh"
"$REPOSITORY/packaging/sync-version.sh" --check
say "$tag can be published"
