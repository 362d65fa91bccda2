#!/usr/bin/env bash
# Usage: find-go.sh [VERSION]
#
# Prints the directory of a Go that has at least this version, which defaults to the one in go.mod. If the Go on the PATH is missing or too
# old, it installs one from conda-forge, or fails with a message that names the version.
set -euo pipefail
INSTALLED_VERSION=1.26

required=${1:-$(sed -n 's/^go //p' "$(dirname "$0")/go.mod")}
prefix=${RAFTSMAN_TOOLS:-$HOME/.cache/raftsman/tools}/go-$INSTALLED_VERSION

version_of() { (cd / && "$1" version 2> /dev/null) | sed -n 's/^go version [^0-9]*\([0-9.]*\).*/\1/p' || true; }

is_recent() {
    local found
    found=$(version_of "$1")
    [ -n "$found" ] && printf '%s\n' "$required" "$found" | sort -C -V
}

if is_recent go; then
    # Unlike /usr/bin, this directory shadows no other programs when it comes first on the PATH.
    echo "$(cd / && go env GOROOT)/bin"
    exit
fi
if ! is_recent "$prefix/bin/go" && command -v micromamba > /dev/null; then
    echo "installing Go $INSTALLED_VERSION into $prefix" >&2
    rm -rf "$prefix"
    # The build without cgo does not bring a C compiler with it.
    micromamba create --yes --quiet --prefix "$prefix" -c conda-forge "go-nocgo=$INSTALLED_VERSION" >&2 || rm -rf "$prefix"
fi
if ! is_recent "$prefix/bin/go"; then
    found=$(version_of go)
    echo "Go $required or later is required, but the PATH has ${found:-none}; install it, or provide a micromamba that can" >&2
    exit 1
fi
echo "$prefix/bin"
