#!/usr/bin/env bash
# Usage: check.sh [--quick | FLAGS OF GO TEST, such as -race]
#
# Runs the tests and the recipes against RAFTSMAN_BINARY. Then it runs the README's quick start as written, and builds the same
# program in an empty project that gets the module as a zip from a file proxy. --quick runs only the tests and the recipes.
set -euo pipefail
RAFTSMAN_BINARY=$(realpath "${RAFTSMAN_BINARY:?set it to the raftsman executable}")
export RAFTSMAN_BINARY
cd "$(dirname "$0")"
PATH=$(./find-go.sh):$PATH
# The tests mostly wait for the cluster.
PARALLEL_TESTS=16
VERSION=v0.1.0

module=$(go list -m)
dependencies=$(go list -m all)
[ "$dependencies" = "$module" ] || { echo "the SDK must depend only on the standard library, but has: $dependencies" >&2; exit 1; }
quick=
if [ "${1:-}" = --quick ]; then quick=1; shift; fi
# lint.sh runs go vet.
go test -count 1 -vet off -parallel "$PARALLEL_TESTS" "$@" ./...
go -C recipes test -count 1 -vet off "$@" ./...
[ -z "$quick" ] || exit 0

# Without a proxy, a step that depends on a published module fails.
GOPROXY=off ../conformance/quick_start.py .

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
content=$work/content/$module@$VERSION versions=$work/proxy/$module/@v
mkdir -p "$content" "$versions"
# As in a published module, nested modules are left out and the repository's license is added.
tar -c --exclude ./recipes --exclude ./tools --exclude ./build . | tar -x -C "$content"
cp ../../LICENSE "$content"
(cd "$work/content" && find . -type f | python3 -c '
import sys, zipfile
with zipfile.ZipFile(sys.argv[1], "w") as archive:
    for name in sys.stdin.read().splitlines():
        archive.write(name)' "$versions/$VERSION.zip")
cp go.mod "$versions/$VERSION.mod"
echo "{\"Version\": \"$VERSION\"}" > "$versions/$VERSION.info"
echo "$VERSION" > "$versions/list"
mkdir "$work/shop"
awk '/^```/ { is_go = /go$/; next } is_go' README.md > "$work/shop/main.go"
cd "$work/shop"
export GOPROXY=file://$work/proxy GONOPROXY=none GONOSUMDB=$module GOMODCACHE=$work/modules GOFLAGS=-modcacherw GOWORK=off
go mod init shop
go get "$module"
go build . "$module/raftsmantest"
echo "the packaged module builds"
