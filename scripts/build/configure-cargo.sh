#!/bin/sh
# Chooses the RocksDB of development builds and writes it to .cargo/config.toml, where make, plain cargo and editors find it.
#
# The first of these is used: the directory in ROCKSDB_LIB_DIR; conda-forge's build of the locked version, if micromamba, mamba or conda
# can fetch it; a build from source. RAFTSMAN_ROCKSDB=source skips conda-forge.
set -eu

root=$(cd "$(dirname "$0")/../.." && pwd)
config=$root/.cargo/config.toml
version=$(sed -n '/^name = "librocksdb-sys"/ { n; s/.*+\(.*\)"/\1/p; }' "$root/Cargo.lock")
prebuilt=${RAFTSMAN_CACHE:-$HOME/.cache/raftsman}/rocksdb/prebuilt-$version
marker='# Written by "make setup". Run it again if these paths no longer exist. Delete this line to keep your own edits.'

log() { echo "setup: $*" >&2; }

# The test program shows that the library links and loads on this system, and marks the download as complete.
fetch_prebuilt() {
    [ ! -e "$prebuilt/verified" ] || return 0
    conda=$(command -v micromamba || command -v mamba || command -v conda) || return 1
    log "fetching RocksDB $version from conda-forge"
    rm -rf "$prebuilt"
    "$conda" create --quiet --yes --prefix "$prebuilt" --override-channels --channel conda-forge "rocksdb=$version=*default" > /dev/null \
        && echo 'extern "C" void *rocksdb_options_create(); int main() { return !rocksdb_options_create(); }' \
        | "${CXX:-g++}" -x c++ - -L"$prebuilt/lib" -Wl,-rpath,"$prebuilt/lib" -lrocksdb -o "$prebuilt/probe" \
        && "$prebuilt/probe" && mv "$prebuilt/probe" "$prebuilt/verified" && return 0
    log "the prebuilt RocksDB is not usable here, so it is built from source"
    return 1
}

can_use_prebuilt() {
    # RUSTFLAGS would replace the flag through which a binary finds the shared library.
    [ "${RAFTSMAN_ROCKSDB:-}" != source ] && [ -z "${RUSTFLAGS+set}" ] || return 1
    # Another choice would rebuild the server, and a download that failed would be tried before every build.
    ! grep -qsF "+$version-" "$config" && fetch_prebuilt
}

if [ -e "$config" ] && [ "$(head -n 1 "$config")" != "$marker" ]; then
    [ -d "$(sed -n 's/^ROCKSDB_LIB_DIR *= *"\(.*\)"/\1/p' "$config")" ] \
        || log "keeping your own $config; set ROCKSDB_LIB_DIR in its [env] table to an existing directory, or delete the file"
    exit 0
fi

if [ -n "${ROCKSDB_LIB_DIR:-}" ]; then
    directory=$ROCKSDB_LIB_DIR
elif can_use_prebuilt; then
    directory=$prebuilt/lib
else
    directory=$("$root/scripts/build/rocksdb-cache.sh")
fi

case $directory in /*) ;; *) directory=$PWD/$directory ;; esac
escaped=$(printf '%s' "$directory" | sed 's/["\\]/\\&/g')
if [ -e "$directory/librocksdb.so" ] || [ -e "$directory/librocksdb.dylib" ]; then
    flags="[\"-C\", \"link-arg=-Wl,-rpath,$escaped\"]"
    linking=$(printf '\n[build]\nrustflags = %s\nrustdocflags = %s' "$flags" "$flags")
elif [ -e "$directory/librocksdb.a" ]; then
    linking='ROCKSDB_STATIC = "1"'
else
    log "$directory contains no RocksDB library; correct or unset ROCKSDB_LIB_DIR"
    exit 1
fi
mkdir -p "$root/.cargo"
printf '%s\n[env]\nROCKSDB_LIB_DIR = "%s"\n%s\n' "$marker" "$escaped" "$linking" > "$config.$$"
mv "$config.$$" "$config"
