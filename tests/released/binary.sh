#!/usr/bin/env bash
# Prints the path of a release's server binary, which is cached outside the checkout.
#
#     binary.sh COMMIT
#
# It is unpacked from $RAFTSMAN_RELEASES/COMMIT/raftsman.xz if that file exists, and otherwise built from the commit.
set -euo pipefail
root=$(cd "$(dirname "$0")/../.." && pwd)
# shellcheck source=scripts/build/cached.sh
. "$root/scripts/build/cached.sh"
commit=${1:?usage: binary.sh COMMIT}
directory=$cache/releases/$commit
packed=${RAFTSMAN_RELEASES:+$RAFTSMAN_RELEASES/$commit/raftsman.xz}

build() {
    git -C "$root" cat-file -e "$commit^{commit}" 2> /dev/null \
        || fail "this clone does not have commit $commit; run 'git fetch --unshallow', or set RAFTSMAN_RELEASES to a folder with $commit/raftsman.xz"
    say "building release $commit once, because ${packed:-RAFTSMAN_RELEASES} is missing"
    git -C "$root" archive "$commit" | tar -x -C "$scratch"
    # In the checkout's target directory, this build would replace the binary under test.
    make -C "$scratch" build CARGO_TARGET_DIR="$scratch/target" >&2 9>&-
    mv "$scratch/target/release/raftsman" "$scratch/raftsman"
}

work_alone_in "$directory"
if [[ ! -x $directory/raftsman ]]; then
    scratch=$(mktemp -d "$directory/build.XXXXXX")
    trap 'rm -rf "$scratch"' EXIT
    if [[ -f $packed ]]; then xz -dc "$packed" > "$scratch/raftsman"; else build; fi
    chmod +x "$scratch/raftsman"
    mv "$scratch/raftsman" "$directory/raftsman"
fi
echo "$directory/raftsman"
