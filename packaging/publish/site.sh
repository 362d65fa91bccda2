#!/usr/bin/env bash
# Decides whether this tag publishes the manual's site, which .github/workflows/docs.yml then does. It needs a clone with all tags.
set -euo pipefail
# shellcheck source=packaging/publish/common.sh
. "$(dirname "$0")/common.sh"
require_enabled PUBLISH_SITE

# A tag that does not name the version of its commit was refused, so it is not a release.
released_tags() {
    local other
    for other in $(git -C "$REPOSITORY" tag --list 'v[0-9]*'); do
        if git -C "$REPOSITORY" grep -qE "^version = \"${other#v}\"$" "$other" -- Cargo.toml; then echo "$other"; fi
    done
}

newest=$(released_tags | sort -V | tail -n 1)
if [ "$newest" = "$tag" ]; then
    echo "publish=true" >> "$GITHUB_OUTPUT"
    report "the site gets the manual of $tag"
else
    report "the site keeps the manual of the newer release $newest"
fi
