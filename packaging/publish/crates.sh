#!/usr/bin/env bash
# Publishes the crates of the Rust SDK, with the manifests that packaging/rust_sdk.py generates.
set -euo pipefail
# shellcheck source=packaging/publish/common.sh
. "$(dirname "$0")/common.sh"
require_settings CARGO_REGISTRY_TOKEN

# The registry accepts five new names at once, and then one every ten minutes. Only the first release has to wait.
RETRY_SECONDS=${RAFTSMAN_RETRY_SECONDS:-120}
ATTEMPTS_MAX=10

# The rehearsal has compiled these crates, so cargo does not compile each one again.
publish() {
    local output attempt
    for ((attempt = 1; attempt <= ATTEMPTS_MAX; attempt++)); do
        if output=$(cargo publish --no-verify --package "$1" 2>&1); then
            report "published $1 $version"
            return
        elif grep -qF "$1@$version already exists" <<< "$output"; then
            report "$1 $version is already published"
            return
        fi
        grep -q 'status 429' <<< "$output" || break
        say "the registry's rate limit delays $1; trying again in $RETRY_SECONDS s"
        sleep "$RETRY_SECONDS"
    done
    fail "cannot publish $1: $output"
}

export_commit "$work/source"
cd "$work/source"
make_links_absolute docs/guides/rust-sdk.md
crates=$(packaging/rust_sdk.py "$work/sdk")
cd "$work/sdk"
for crate in $crates; do publish "$crate"; done
