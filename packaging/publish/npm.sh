#!/usr/bin/env bash
# Usage: npm.sh FILES_DIR
#
# Publishes the TypeScript SDK and the packages with the binary. npm authenticates the workflow itself, which each package must name
# as its trusted publisher.
set -euo pipefail
# shellcheck source=packaging/publish/common.sh
. "$(dirname "$0")/common.sh"
cd "${1:?usage: npm.sh FILES_DIR}"
require_enabled NPM_TRUSTS_WORKFLOW

# The packages with the binaries come first, because an installation of `raftsman-bin` skips those that are missing.
for file in "raftsman-bin-$version"-linux-*.tgz "raftsman-bin-$version.tgz" "raftsman-$version.tgz"; do
    name=${file/-$version/}
    package=${name%.tgz}@$version
    # If the lookup fails for another reason, the registry still refuses to replace a version.
    if [ "$(npm view --prefer-online "$package" version 2> /dev/null)" = "$version" ]; then
        report "$package is already published"
    else
        npm publish --loglevel warn "./$file"
        report "published $package"
    fi
done
