#!/usr/bin/env bash
# Prints the path of a release's server binary, which is cached outside the checkout.
#
#     binary.sh COMMIT
#
# It is unpacked from $RAFTSMAN_RELEASES/COMMIT/raftsman.xz if that file exists, and otherwise built from the commit.
set -euo pipefail
root=$(cd "$(dirname "$0")/../.." && pwd)
commit=${1:?usage: binary.sh COMMIT}
directory=${RAFTSMAN_CACHE:-$HOME/.cache/raftsman}/releases/$commit
packed=${RAFTSMAN_RELEASES:+$RAFTSMAN_RELEASES/$commit/raftsman.xz}

fail() { echo "binary.sh: $*" >&2; exit 1; }
locked_rocksdb() { grep -A 1 '^name = "librocksdb-sys"' "$1/Cargo.lock"; }

# A release is built by its own Makefile and scripts. It shares only the compiled RocksDB, and only if the versions are equal.
build() {
    git -C "$root" cat-file -e "$commit^{commit}" 2> /dev/null \
        || fail "this clone does not have commit $commit; run 'git fetch --unshallow', or set RAFTSMAN_RELEASES to a folder with $commit/raftsman.xz"
    echo "binary.sh: building release $commit once, because ${packed:-RAFTSMAN_RELEASES} is missing" >&2
    git -C "$root" archive "$commit" | tar -x -C "$scratch"
    local wrapper=(env -u ROCKSDB_LIB_DIR)
    if [[ $(locked_rocksdb "$scratch") == "$(locked_rocksdb "$root")" ]]; then wrapper=("$root/scripts/build/with-static-rocksdb.sh"); fi
    # In the checkout's target directory, this build would replace the binary under test.
    RAFTSMAN_COMMIT=$commit "${wrapper[@]}" make -C "$scratch" build CARGO_TARGET_DIR="$scratch/target" >&2 9>&-
    mv "$scratch/target/release/raftsman" "$scratch/raftsman"
}

mkdir -p "$directory"
# A concurrent call waits here and then finds the binary.
exec 9> "$directory/lock"
if command -v flock > /dev/null; then flock 9; fi
if [[ ! -x $directory/raftsman ]]; then
    scratch=$(mktemp -d "$directory/build.XXXXXX")
    trap 'rm -rf "$scratch"' EXIT
    if [[ -f $packed ]]; then xz -dc "$packed" > "$scratch/raftsman"; else build; fi
    chmod +x "$scratch/raftsman"
    mv "$scratch/raftsman" "$directory/raftsman"
fi
echo "$directory/raftsman"
