#!/bin/sh
# Makes cargo build this checkout where another one has built. To cargo a source is built if it is older than what was built,
# wherever it lies: of several checkouts that share a target directory, one would run the other's programs. So whoever built
# there last is remembered, and to everybody else all sources are new.
set -eu

root=$(cd "$(dirname "$0")/../.." && pwd)
built_by="$CARGO_TARGET_DIR/built-by"
[ "$(cat "$built_by" 2> /dev/null)" = "$root" ] && exit 0
if ! find "$root" \( -name .git -o -name target \) -prune -o -name '*.rs' -exec touch {} +; then
    echo "these sources cannot be touched, so cargo may take for built what another checkout has built" >&2
    exit 0
fi
mkdir -p "$CARGO_TARGET_DIR"
echo "$root" > "$built_by"
