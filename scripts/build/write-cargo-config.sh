#!/bin/sh
# Writes .cargo/config.toml, so that plain cargo and editors link the cached RocksDB and jemalloc. Builds them first if necessary.
#
# The environment takes precedence over the file, and make always sets these variables, so a stale file cannot affect make.
set -eu

root=$(cd "$(dirname "$0")/../.." && pwd)
. "$root/scripts/build/cached.sh"

rocksdb=${ROCKSDB_LIB_DIR:-$("$root/scripts/build/rocksdb-cache.sh")}
jemalloc=${JEMALLOC_OVERRIDE:-$("$root/scripts/build/jemalloc-cache.sh")}

config=$root/.cargo/config.toml
marker='# Written by "make setup". Run it again if these paths no longer exist. Delete this line to keep your own edits.'
toml_string() { printf '"%s"' "$(printf '%s' "$1" | sed 's/["\\]/\\&/g')"; }
content="$marker
[env]
ROCKSDB_STATIC = \"1\"
ROCKSDB_LIB_DIR = $(toml_string "$rocksdb")
JEMALLOC_OVERRIDE = $(toml_string "$jemalloc")"

if [ -e "$config" ]; then
    [ "$(cat "$config")" != "$content" ] || exit 0
    if [ "$(head -n 1 "$config")" != "$marker" ]; then
        grep -qF "$rocksdb" "$config" || say "keeping your own $config; set ROCKSDB_LIB_DIR in its [env] table to $rocksdb"
        exit 0
    fi
fi
# A read-only checkout can still be built with make.
if ! { mkdir -p "$root/.cargo" && printf '%s\n' "$content" > "$config.$$" && mv "$config.$$" "$config"; }; then
    say "cannot write $config, so plain cargo will not find the cached libraries"
fi
