#!/usr/bin/env bash
# Stands in for the `gh release` commands of packaging/publish/github.sh, and keeps the release in the folder RELEASE.
# GH_FAIL names a file whose upload fails, and GH_DOWN makes every call fail.
set -euo pipefail
fail() { echo "$*" >&2; exit 1; }

[ -z "${GH_DOWN:-}" ] || fail "HTTP 503"
[[ $2 = create || -d $RELEASE ]] || fail "release not found"
case "$1 $2" in
    "release create") mkdir "$RELEASE" "$RELEASE/assets" && touch "$RELEASE/draft" ;;
    "release view") ls "$RELEASE/assets" ;;
    "release upload") if [ "$4" = "${GH_FAIL:-}" ]; then fail "the upload broke off"; else cp "$4" "$RELEASE/assets"; fi ;;
    "release download") cp "$RELEASE/assets/$5" "$7" ;;
    "release edit") rm -f "$RELEASE/draft" ;;
    *) fail "unknown command: $*" ;;
esac
