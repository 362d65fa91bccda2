#!/usr/bin/env bash
# Checks the Go SDK and its recipes with gofmt, go vet and staticcheck.
set -euo pipefail
cd "$(dirname "$0")"
STATICCHECK_VERSION=v0.7.0

command -v go > /dev/null || { echo "SKIPPED the Go SDK: there is no go command"; exit 0; }
./go-version.sh
tools=${RAFTSMAN_TOOLS:-$HOME/.cache/raftsman/tools}/staticcheck-$STATICCHECK_VERSION
if [ ! -x "$tools/staticcheck" ] && ! GOBIN=$tools go install "honnef.co/go/tools/cmd/staticcheck@$STATICCHECK_VERSION"; then
    echo "cannot install staticcheck $STATICCHECK_VERSION; it requires Go 1.25, so install that or set GOTOOLCHAIN=auto" >&2
    exit 1
fi

unformatted=$(gofmt -l .)
[ -z "$unformatted" ] || { echo "these files are not formatted; run gofmt -w on them: $unformatted" >&2; exit 1; }
for module in . recipes; do
    (cd "$module" && go vet ./... && "$tools/staticcheck" -checks all ./...)
done
echo "Go lint: ok"
