#!/usr/bin/env bash
# Fails with a clear message unless the installed Go is at least the version in go.mod.
set -euo pipefail
required=$(sed -n 's/^go //p' "$(dirname "$0")/go.mod")
found=$(cd / && go version 2> /dev/null | grep -o 'go[0-9][0-9.]*' | head -n 1) || found=
if [ -z "$found" ] || ! printf '%s\n' "$required" "${found#go}" | sort -C -V; then
    echo "the Go SDK requires Go $required or later, but found ${found:-no go command}; install a newer Go and put it on the PATH" >&2
    exit 1
fi
