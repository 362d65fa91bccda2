#!/bin/sh
# Stands in for the C++ compiler while cargo builds RocksDB's package: it notes how each source is to be compiled and compiles
# none of them, since scripts/build/rocksdb-cache.sh does that in a tenth of the processor time. What the package asks about the
# compiler goes to the compiler.
set -eu

for source in "$@"; do :; done
object=
previous=
for word in "$@"; do
    [ "$previous" = -o ] && object=$word
    previous=$word
done
case $source in
    rocksdb/*.cc | build_version.cc)
        # All are compiled with the same flags: only the source and its object differ.
        for word in "$@"; do
            case $word in
                -o | -c | "$source" | "$object") ;;
                *) echo "$word" ;;
            esac
        done > "$ROCKSDB_NOTES/flags.$$"
        mv "$ROCKSDB_NOTES/flags.$$" "$ROCKSDB_NOTES/flags"
        echo "$PWD" > "$ROCKSDB_NOTES/directory"
        echo "$source" >> "$ROCKSDB_NOTES/sources"
        echo | "$ROCKSDB_CXX" -x c++ -c -o "$object" - ;;
    # LZ4: of it only the headers are wanted.
    liblz4/*.c) echo | "$ROCKSDB_CXX" -x c++ -c -o "$object" - ;;
    *) exec "$ROCKSDB_CXX" "$@" ;;
esac
