#!/usr/bin/env bash
# Lints proto/ with buf (buf.yaml). With the argument `breaking`, it checks proto/ for breaking changes since each release instead.
#
# buf comes from npm. If it is unavailable, the lint is skipped with a message, but the check for breaking changes fails.
set -euo pipefail
cd "$(dirname "$0")/../.."

VERSION=1.75.0

if command -v buf > /dev/null; then
    buf=(buf)
elif command -v npx > /dev/null && npx --yes "@bufbuild/buf@$VERSION" --version > /dev/null 2>&1; then
    buf=(npx --yes "@bufbuild/buf@$VERSION")
elif [[ ${1:-} == breaking ]]; then
    echo "the protocol cannot be compared: buf is not installed, and npx cannot fetch it" >&2
    exit 1
else
    echo "SKIPPED buf lint: buf is not installed, and npx cannot fetch it"
    exit 0
fi

if [[ ${1:-} == breaking ]]; then
    for release in tests/released/*/proto; do
        "${buf[@]}" breaking proto --against "$release"
        echo "buf breaking: no breaking change since $(basename "$(dirname "$release")")"
    done
else
    "${buf[@]}" lint
    echo "buf lint: ok"
fi
