#!/usr/bin/env bash
# Builds the release files, and checks their checksums, notices and metadata.
set -euo pipefail
# shellcheck source=packaging/rehearsal/common.sh
. "$(dirname "$0")/common.sh"

build_files
packaging/test-release.sh "$FILES"
