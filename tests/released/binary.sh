#!/usr/bin/env bash
# Prints the path of a release's server binary. It is built from its commit once, and cached outside the checkout.
#
#     binary.sh [--unoptimised] COMMIT
#
# With --unoptimised, a development build will do. It takes a few minutes, because it shares the checkout's compiled dependencies.
set -euo pipefail
root=$(cd "$(dirname "$0")/../.." && pwd)
profile=release
if [[ ${1:-} == --unoptimised ]]; then profile=debug; shift; fi
commit=${1:?usage: binary.sh [--unoptimised] COMMIT}
directory=${RAFTSMAN_CACHE:-$HOME/.cache/raftsman}/releases/$commit
binary=$directory/raftsman
[[ $profile == release || -x $binary ]] || binary=$directory/raftsman-debug

locked_rocksdb() { grep -A 1 '^name = "librocksdb-sys"' "$1/Cargo.lock"; }

# This build shares only the compiled RocksDB, and only if the versions are equal.
build_release() {
    local wrapper=(env -u ROCKSDB_LIB_DIR)
    if [[ $(locked_rocksdb .) == "$(locked_rocksdb "$root")" ]]; then wrapper=("$root/scripts/build/with-static-rocksdb.sh"); fi
    "${wrapper[@]}" make build
}

# Cargo keeps the release's crates apart from the checkout's, because their versions differ.
build_debug() {
    scripts/build/configure-cargo.sh
    CARGO_BUILD_BUILD_DIR=$checkout_target CARGO_INCREMENTAL=0 cargo build --locked --bin raftsman
}

mkdir -p "$directory"
# A concurrent call waits here and then finds the binary.
exec 9> "$directory/lock"
if command -v flock > /dev/null; then flock 9; fi
if [[ ! -x $binary ]]; then
    if ! git -C "$root" cat-file -e "$commit^{commit}" 2> /dev/null; then
        echo "binary.sh: this clone does not have commit $commit; run 'git fetch --unshallow'" >&2
        exit 1
    fi
    echo "binary.sh: building release $commit once" >&2
    scratch=$(mktemp -d "$directory/build.XXXXXX")
    trap 'rm -rf "$scratch"' EXIT
    git -C "$root" archive "$commit" | tar -x -C "$scratch"
    checkout_target=$(realpath -m "${CARGO_TARGET_DIR:-$root/target}")
    # In the checkout's target directory, the result would replace the binary under test.
    export CARGO_TARGET_DIR=$scratch/target RAFTSMAN_COMMIT=$commit
    (cd "$scratch"; "build_$profile") >&2 9>&-
    mv "$scratch/target/$profile/raftsman" "$binary"
fi
echo "$binary"
