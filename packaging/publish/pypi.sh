#!/usr/bin/env bash
# Usage: pypi.sh FILES_DIR
#
# Publishes the Python SDK as `raftsman`, and the wheels with the binary as `raftsman-bin`.
set -euo pipefail
# shellcheck source=packaging/publish/common.sh
. "$(dirname "$0")/common.sh"
cd "${1:?usage: pypi.sh FILES_DIR}"
require_settings PYPI_TOKEN
use_python_tools

# The index refuses to replace a file, and says why only in the body of its response. `twine upload --skip-existing` reads the same words,
# but it cannot be rehearsed, because it rejects any other index.
for file in "raftsman-$version-py3-none-any.whl" "raftsman-$version.tar.gz" "raftsman_bin-$version"-*.whl; do
    if output=$(COLUMNS=1000 TWINE_USERNAME=__token__ TWINE_PASSWORD=$PYPI_TOKEN \
        twine upload --non-interactive --disable-progress-bar --verbose "$file" 2>&1); then
        report "published $file"
    elif grep -qi 'file already exists' <<< "$output"; then
        report "$file is already published"
    else
        fail "cannot publish $file: $output"
    fi
done
