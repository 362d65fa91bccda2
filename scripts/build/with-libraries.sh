#!/usr/bin/env bash
# Runs a cargo command against the cached RocksDB and jemalloc: `with-libraries.sh cargo build --features server`.
#
# A library that is not cached yet is built while the command runs, and wait-for-library.sh holds back only the crate that links
# it. A signal or a failed library build stops everything at once. After a compile error, cargo prints it at once but exits only
# when a crate that is already waiting has its library. ROCKSDB_LIB_DIR and JEMALLOC_OVERRIDE select other libraries.
set -euo pipefail

here=$(cd "$(dirname "$0")" && pwd)
[[ $# != 0 ]] || { echo "usage: with-libraries.sh COMMAND [ARGUMENT...]" >&2; exit 2; }

missing=()
if [[ -z ${ROCKSDB_LIB_DIR:-} ]]; then
    ROCKSDB_LIB_DIR=$("$here/rocksdb-cache.sh" --path)
    if [[ ! -s $ROCKSDB_LIB_DIR/librocksdb.a ]]; then
        missing+=(rocksdb)
        export RAFTSMAN_PENDING_ROCKSDB=$ROCKSDB_LIB_DIR/librocksdb.a
    fi
fi
if [[ -z ${JEMALLOC_OVERRIDE:-} ]]; then
    JEMALLOC_OVERRIDE=$("$here/jemalloc-cache.sh" --path)
    if [[ ! -s $JEMALLOC_OVERRIDE ]]; then
        missing+=(jemalloc)
        export RAFTSMAN_PENDING_JEMALLOC=$JEMALLOC_OVERRIDE
        # The crate's build script only checks that the file exists. An empty file does not count as cached.
        mkdir -p "$(dirname "$JEMALLOC_OVERRIDE")"
        : >> "$JEMALLOC_OVERRIDE"
    fi
fi
export ROCKSDB_STATIC=1 ROCKSDB_LIB_DIR JEMALLOC_OVERRIDE
[[ ${#missing[@]} != 0 ]] || exec "$@"

# The names of the running jobs, indexed by process id.
running=()
stop_jobs() {
    for pid in "${!running[@]}"; do kill -TERM -- "-$pid" 2> /dev/null || true; done
    wait 2> /dev/null
}
trap stop_jobs EXIT
trap 'exit 129' HUP
trap 'exit 130' INT
trap 'exit 131' QUIT
trap 'exit 143' TERM

# Job control gives each job its own process group, so that stopping it also stops its compilers.
set -m
for library in "${missing[@]}"; do
    "$here/$library-cache.sh" < /dev/null > /dev/null &
    running[$!]="the $library build"
done
# The wrapper is not part of cargo's fingerprints, so the next build reuses everything without it.
env -u RUSTC_WRAPPER CARGO_BUILD_RUSTC_WRAPPER="$here/wait-for-library.sh" RAFTSMAN_BUILD_PID=$$ \
    RAFTSMAN_NEXT_WRAPPER="${RUSTC_WRAPPER-${CARGO_BUILD_RUSTC_WRAPPER:-}}" "$@" < /dev/null &
running[$!]=$1
set +m

# This polls because the bash of macOS has no `wait -n`.
while [[ ${#running[@]} != 0 ]]; do
    sleep 0.2
    for pid in "${!running[@]}"; do
        kill -0 "$pid" 2> /dev/null && continue
        status=0
        wait "$pid" || status=$?
        if [[ $status != 0 ]]; then
            echo "with-libraries: ${running[pid]} failed with exit code $status; see the error above" >&2
            exit "$status"
        fi
        unset "running[pid]"
    done
done
