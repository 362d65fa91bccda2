# shellcheck shell=bash
# Functions that the packaging scripts share.

REPOSITORY=$(realpath "$(dirname "${BASH_SOURCE[0]}")/..")

# The oldest libraries with which a released binary must run. They are those of RHEL 9.
OLDEST_GLIBC=2.34
OLDEST_GCC=11
# The newest symbol version of each family that those libraries define.
SYMBOL_VERSIONS_MAX=("GLIBC_$OLDEST_GLIBC" "GCC_$OLDEST_GCC.0" GLIBCXX_3.4.29 CXXABI_1.3.13)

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

# The dynamic loader does not start a binary that needs a symbol version that the system's libraries lack.
require_supported_symbol_versions() {
    local needed version unsupported=()
    needed=$(LC_ALL=C readelf --version-info --wide "$1" | awk '$2 == "Name:" { print $3 }' | sort -uV) \
        || fail "cannot read $1 as a Linux executable"
    for version in $needed; do
        is_supported_symbol_version "$version" || unsupported+=("$version")
    done
    [ ${#unsupported[@]} = 0 ] || fail "$1 needs ${unsupported[*]}, so it would not run with glibc $OLDEST_GLIBC and the libstdc++ of" \
        "GCC $OLDEST_GCC; build it on Debian 12, or find the symbols with \`objdump -T\`"
}

is_supported_symbol_version() {
    local newest
    for newest in "${SYMBOL_VERSIONS_MAX[@]}"; do
        if [ "${1%_*}" = "${newest%_*}" ] && printf '%s\n' "$1" "$newest" | sort -CV; then return 0; fi
    done
    return 1
}
