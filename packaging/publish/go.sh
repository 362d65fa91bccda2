#!/usr/bin/env bash
# Publishes the Go module. A module in a folder of a repository has a version once a tag names that folder and version.
set -euo pipefail
# shellcheck source=packaging/publish/common.sh
. "$(dirname "$0")/common.sh"
cd "$REPOSITORY"
[ "$(go_module)" = "$(publishable_go_module)" ] \
    || not_configured "the module's path $(go_module) is not in this repository; run packaging/set-owner.sh with --break-go-imports"

module_tag=sdk/go/$tag
commit=$(git rev-parse HEAD)
# An annotated tag has a second line, with its commit.
published=$(git ls-remote origin "refs/tags/$module_tag" "refs/tags/$module_tag^{}" | tail -n 1 | cut -f 1)
if [ -z "$published" ]; then
    git push --quiet origin "$commit:refs/tags/$module_tag"
    report "published the tag $module_tag"
elif [ "$published" = "$commit" ]; then
    report "the tag $module_tag is already published"
else
    fail "the tag $module_tag is at commit $published instead of $commit; Go remembers a version's checksum, so release a new version"
fi
