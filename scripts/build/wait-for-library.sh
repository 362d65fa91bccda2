#!/bin/sh
# The rustc wrapper of with-libraries.sh. rustc copies a static library into the crate that links it, so that crate waits here
# until the library is built. All other crates, and all build scripts, compile at once.
set -eu

case ${CARGO_CRATE_NAME:-} in
    librocksdb_sys) library=${RAFTSMAN_PENDING_ROCKSDB:-} ;;
    tikv_jemalloc_sys) library=${RAFTSMAN_PENDING_JEMALLOC:-} ;;
    *) library= ;;
esac

# The cache scripts rename a finished library into place, so a file that is not empty is complete.
while [ -n "$library" ] && [ ! -s "$library" ]; do
    if ! kill -0 "$RAFTSMAN_BUILD_PID" 2> /dev/null; then
        echo "wait-for-library: the build was stopped before $library was ready" >&2
        exit 1
    fi
    sleep 1
done
exec ${RAFTSMAN_NEXT_WRAPPER:+"$RAFTSMAN_NEXT_WRAPPER"} "$@"
