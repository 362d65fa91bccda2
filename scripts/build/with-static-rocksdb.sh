#!/bin/sh
# Runs a command whose binaries must work on other machines: `with-static-rocksdb.sh cargo build --release`.
#
# It links the static RocksDB from the cache, which it builds first if necessary, instead of the library of development
# builds. ROCKSDB_LIB_DIR selects another directory with a librocksdb.a.
set -eu

[ $# != 0 ] || { echo "usage: with-static-rocksdb.sh COMMAND [ARGUMENT...]" >&2; exit 2; }
ROCKSDB_LIB_DIR=${ROCKSDB_LIB_DIR:-$("$(dirname "$0")/rocksdb-cache.sh")}
[ -e "$ROCKSDB_LIB_DIR/librocksdb.a" ] || { echo "$ROCKSDB_LIB_DIR has no librocksdb.a; correct or unset ROCKSDB_LIB_DIR" >&2; exit 1; }
ROCKSDB_LIB_DIR=$(cd "$ROCKSDB_LIB_DIR" && pwd)
# Even an empty RUSTFLAGS replaces the flags of .cargo/config.toml, so the binary gets no library path of this machine.
export ROCKSDB_LIB_DIR ROCKSDB_STATIC=1 RUSTFLAGS="${RUSTFLAGS:-}"
exec "$@"
