#!/usr/bin/env bash
# Usage: npm.sh FILES_DIR
#
# Publishes the TypeScript SDK. npm authenticates the workflow itself, which the package must name as its trusted publisher.
set -euo pipefail
# shellcheck source=packaging/publish/common.sh
. "$(dirname "$0")/common.sh"
cd "${1:?usage: npm.sh FILES_DIR}"
require_enabled NPM_TRUSTS_WORKFLOW

# If the lookup fails for another reason, the registry still refuses to replace a version.
if [ "$(npm view --prefer-online "raftsman@$version" version 2> /dev/null)" = "$version" ]; then
    report "raftsman@$version is already published"
else
    npm publish --loglevel warn "./raftsman-$version.tgz"
    report "published raftsman@$version"
fi
