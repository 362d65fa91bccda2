# shellcheck shell=bash
# Functions that the packaging scripts share.

REPOSITORY=$(realpath "$(dirname "${BASH_SOURCE[0]}")/..")

say() { echo "$(basename "$0" .sh): $*" >&2; }
fail() { say "$*"; exit 1; }

# Prints a string field of the root package, which may be inherited from the workspace.
cargo_field() {
    awk -F '"' -v key="$1 = " '
        /^\[/ { is_package = $0 == "[package]" || $0 == "[workspace.package]" }
        is_package && $1 == key { value = $2 }
        END { print value; exit value == "" }' "$REPOSITORY/Cargo.toml" || fail "Cargo.toml has no $1"
}

# A development build may load RocksDB from a cache directory, which users do not have.
require_self_contained() {
    local dynamic library
    dynamic=$(readelf --dynamic "$1") || fail "cannot read $1 as a Linux executable"
    if library=$(grep NEEDED <<< "$dynamic" | grep -m 1 -oE 'lib(rocksdb|jemalloc)[^]]*'); then
        fail "$1 links the shared library $library, so it would not run on other hosts; use \`make release\`"
    fi
}
