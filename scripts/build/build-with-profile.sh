#!/usr/bin/env bash
# Builds the binary of the release files with profile-guided optimisation, as target/pgo/raftsman.
#
# It builds an instrumented binary, records which code the benchmarks execute, and builds again with those counts.
set -euo pipefail
cd "$(dirname "$0")/../.."

target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
host=$(rustc --print host-tuple)
binary=$target/$host/dist/raftsman

# The tool must have the compiler's version of LLVM.
merge=$(rustc --print sysroot)/lib/rustlib/$host/bin/llvm-profdata
if [[ ! -x $merge ]]; then
    llvm=$(rustc -vV | sed -nE 's/^LLVM version: ([0-9]+).*/\1/p')
    merge=llvm-profdata-$llvm
    command -v "$merge" > /dev/null || scripts/test/apt.sh install "llvm-$llvm" || {
        echo "$merge is missing; install it, or run \`rustup component add llvm-tools\`" >&2
        exit 1
    }
fi

# The first argument is a flag for every crate, and the others apply to the last one. `--target` exempts build scripts.
build() {
    RUSTFLAGS="${RUSTFLAGS:-} $1" scripts/build/with-static-rocksdb.sh \
        cargo rustc -p raftsman --bin raftsman --features server --profile dist --target "$host" -- "${@:2}"
}

# The counters are inserted before the link, so optimising at the link would only cost time. LLVM then warns that it cannot use
# the counts of the few functions in src/main.rs.
build -Cprofile-generate -Copt-level=0
rm -rf "$target/pgo"
LLVM_PROFILE_FILE=$target/pgo/%m.profraw benches/realistic/run.py "$binary" \
    --only typical,batched,retention,payload-8k,timers --pairs 1 --scale 0.1 --timeout-scale 10
"$merge" merge --output "$target/pgo/counts.profdata" "$target"/pgo/*.profraw
build "-Cprofile-use=$target/pgo/counts.profdata"
cp "$binary" "$target/pgo/raftsman"
