#!/usr/bin/env bash
# Lints proto/ with buf (buf.yaml); with `breaking` it holds proto/ to that of each release instead.
#
# buf comes from npm. A machine without npx skips the lint and says so; without a comparison there is no promise, so that fails.
set -euo pipefail
cd "$(dirname "$0")/../.."

VERSION=1.75.0

if command -v buf > /dev/null; then
    buf=(buf)
elif command -v npx > /dev/null && npx --yes "@bufbuild/buf@$VERSION" --version > /dev/null 2>&1; then
    buf=(npx --yes "@bufbuild/buf@$VERSION")
elif [[ ${1:-} == breaking ]]; then
    echo "the protocol cannot be compared: buf is neither here nor to be had by npx" >&2
    exit 1
else
    echo "SKIPPED buf lint: buf is neither here nor to be had by npx"
    exit 0
fi

if [[ ${1:-} == breaking ]]; then
    for release in tests/released/*/proto; do
        "${buf[@]}" breaking proto --against "$release"
        echo "buf breaking: nothing is, since $(basename "$(dirname "$release")")"
    done
else
    "${buf[@]}" lint
    echo "buf lint: ok"
fi
