#!/bin/sh
# Type-checks the workspace and its tests for other platforms: `check-targets.sh [TARGET...]`.
#
# Nothing is linked or run. The C libraries are not compiled, so no cross compiler or SDK is needed.
set -eu
cd "$(dirname "$0")/../.."

[ $# != 0 ] || set -- aarch64-apple-darwin aarch64-unknown-linux-gnu
export CARGO_TARGET_DIR="${CARGO_TARGET_DIR:-$PWD/target}/other-platforms"
mkdir -p "$CARGO_TARGET_DIR"

# libproc generates its bindings only on a Mac, so it gets the copy that it ships for its documentation.
export RUSTC_WRAPPER="$CARGO_TARGET_DIR/rustc-wrapper"
cat > "$RUSTC_WRAPPER" << 'END'
#!/usr/bin/env bash
# Unlike dash, bash passes on Cargo's variables that have a hyphen in their names.
[ "${CARGO_CRATE_NAME:-}" != libproc ] || cp "$CARGO_MANIFEST_DIR/docs_rs/osx_libproc_bindings.rs" "$OUT_DIR"
exec "$@"
END
chmod +x "$RUSTC_WRAPPER"
# RocksDB's build script then only generates bindings, from headers that clang itself provides.
export ROCKSDB_LIB_DIR="$CARGO_TARGET_DIR" SNAPPY_LIB_DIR="$CARGO_TARGET_DIR" BINDGEN_EXTRA_CLANG_ARGS=-ffreestanding
# For an Apple target, libclang does not search its own headers where Linux distributions install them.
for headers in /usr/lib/llvm-*/lib/clang/*/include /usr/lib/clang/*/include /usr/lib64/clang/*/include; do
    [ ! -e "$headers/stdbool.h" ] || BINDGEN_EXTRA_CLANG_ARGS="-ffreestanding -isystem $headers"
done
ring=ring_core_$(sed -n '/^name = "ring"$/{n;s/[^0-9.]//g;s/\./_/g;p;}' Cargo.lock)_

for target in "$@"; do
    [ -d "$(rustc --print target-libdir --target "$target")" ] || rustup target add "$target"
    # A table for a native library replaces the build script that would compile it.
    for library in bzip2 jemalloc lz4 "$ring" z; do
        printf '[target.%s.%s]\nrustc-link-lib = []\n' "$target" "$library"
    done > "$CARGO_TARGET_DIR/config.toml"
    cargo check --locked --keep-going --config "$CARGO_TARGET_DIR/config.toml" --target "$target" --all-targets --features raftsman/server
    echo "$target: ok"
done
