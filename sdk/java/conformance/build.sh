#!/usr/bin/env bash
# Compiles the driver with the SDK's sources, unless that was done: it needs nothing but a JDK.
set -euo pipefail
cd "$(dirname "$0")/.."

CACHE="${RAFTSMAN_JAVA_CACHE:-$HOME/.cache/raftsman/java}"
sources=(raftsman/src/main/java/io/github/raftsman/{,internal/}*.java conformance/io/github/raftsman/*.java)
built="$CACHE/driver-$(cat "${sources[@]}" | sha256sum | cut -c1-16)"
if [[ ! -d "$built" ]]; then
    mkdir -p "$CACHE"
    half="$(mktemp -d "$CACHE/driver.XXXXXX")"
    javac --release 8 -Xlint:-options -encoding UTF-8 -d "$half" "${sources[@]}"
    rm -rf "$CACHE"/driver-*
    mv -T "$half" "$built"
fi
ln -sfn "$built" "$CACHE/driver"
