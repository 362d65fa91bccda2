#!/bin/sh
# Builds RocksDB's static library once and keeps it, so that no target directory compiles its C++ again.
#
# Prints the directory to be given to cargo as ROCKSDB_LIB_DIR (with ROCKSDB_STATIC=1) as the only line on its standard
# output; everything else goes to standard error. The archive is named by what it depends on: the locked version of
# librocksdb-sys, its features, the recipe and the C++ compiler. It is built into a temporary place and renamed, so an interrupted run
# leaves nothing that looks complete.
set -eu

root=$(cd "$(dirname "$0")/../.." && pwd)
cache=${RAFTSMAN_CACHE:-$HOME/.cache/raftsman}/rocksdb

say() { echo "rocksdb-cache: $*" >&2; }
fail() { say "$*"; exit 1; }
locked() { sed -n "/^name = \"$1\"/ { n; s/.*\"\(.*\)\"/\1/p; }" "$root/Cargo.lock"; }

version=$(locked librocksdb-sys)
[ -n "$version" ] || fail "librocksdb-sys is not in Cargo.lock"
cxx=${CXX:-g++}
command -v "$cxx" > /dev/null || fail "no C++ compiler ($cxx); run scripts/build/setup.sh"
compiler=$(basename "$cxx")-$("$cxx" -dumpfullversion -dumpversion)-$("$cxx" -dumpmachine)
# As Cargo.toml has them.
features=lz4
# More would let more cores help, and cost more time in all.
parts=3
# What nothing calls while jobs run, or nothing at all: it is compiled in half of the time, without optimisation. First whole
# directories, then single files by how their names begin.
seldom='^rocksdb/((options|table/(adaptive|cuckoo|plain)|test_util|tools|trace_replay|utilities)/'\
'|cache/(compressed|secondary|tiered)'\
'|db/(convenience|db_filesnapshot|db_info|experimental|forward|import|internal_stats|repair|transaction_log|wal_manager)'\
'|db/compaction/(compaction_picker_(fifo|universal)|compaction_service)'\
'|db/db_impl/(compacted|db_impl_(debug|experimental|follower|open|readonly|secondary))'\
'|env/(env_chroot|env_encryption|file_system_tracer|fs_on_demand|fs_remap|mock_env)'\
'|memtable/(hash|vector|wbwi)'\
'|monitoring/(in_memory|persistent)'\
'|table/(external|sst_file_(dumper|reader))'\
'|util/(auto_tune|io_dispatcher|ribbon))'
checksum=rocksdb/util/crc32c.cc
# It grows when this script makes another library of the same sources.
recipe=5
# On macOS, fsync leaves data in the drive's cache. RocksDB uses F_FULLFSYNC only with this definition, which its package omits.
case $compiler in
    *-darwin*) recipe=$recipe-fullfsync; export CXXFLAGS="${CXXFLAGS:-} -DHAVE_FULLFSYNC" ;;
esac
dir=$cache/$version-$features-$recipe-$compiler
archive=$dir/librocksdb.a

# A package of its own with the workspace's locked versions: cargo then builds RocksDB's package and nothing of ours.
write_package() {
    mkdir -p "$1/src"
    : > "$1/src/lib.rs"
    cp "$root/Cargo.lock" "$1/Cargo.lock"
    cat > "$1/Cargo.toml" << TOML
[package]
name = "rocksdb-cache"
version = "0.0.0"
edition = "2021"

[workspace]

[dependencies]
rocksdb = { version = "=$(locked rocksdb)", default-features = false, features = ["bindgen-runtime", "$features"] }

[patch.crates-io]
bindgen = { path = "bindgen" }
TOML
    write_bindgen "$1/bindgen"
}

# Nobody calls what is built here, so it needs no bindings, and making them takes as long as a tenth of RocksDB. This has the
# calls of the package's build script and binds nothing. Of the two locked versions, the package uses the older one.
write_bindgen() {
    mkdir -p "$1/src"
    cat > "$1/Cargo.toml" << TOML
[package]
name = "bindgen"
version = "$(locked bindgen | head -n 1)"
edition = "2021"

[features]
runtime = []
TOML
    cat > "$1/src/lib.rs" << 'RUST'
#[derive(Default)]
pub struct Builder;
impl Builder {
    pub fn header(self, _: String) -> Self { self }
    pub fn derive_debug(self, _: bool) -> Self { self }
    pub fn blocklist_type(self, _: &str) -> Self { self }
    pub fn ctypes_prefix(self, _: &str) -> Self { self }
    pub fn size_t_is_usize(self, _: bool) -> Self { self }
    pub fn generate(self) -> Result<Self, ()> { Ok(self) }
    pub fn write_to_file(&self, path: std::path::PathBuf) -> std::io::Result<()> { std::fs::write(path, "") }
}
RUST
}

# Asks RocksDB's package how its sources are compiled: flags, sources and their directory land in $scratch.
ask_package() {
    write_package "$scratch"
    # The cache must not feed on itself, and flags of the caller must not get into the name's promise.
    # Cargo runs in /, because the checkout's .cargo/config.toml would apply to a cache inside the checkout.
    (cd / && env -u ROCKSDB_LIB_DIR -u ROCKSDB_STATIC -u RUSTFLAGS -u CARGO_ENCODED_RUSTFLAGS \
        ROCKSDB_CXX="$cxx" ROCKSDB_NOTES="$scratch" CC="$root/scripts/build/rocksdb-cxx.sh" CXX="$root/scripts/build/rocksdb-cxx.sh" \
        CARGO_TARGET_DIR="$scratch/target" cargo build --quiet --release --manifest-path "$scratch/Cargo.toml" --package librocksdb-sys >&2) \
        || fail "RocksDB's package could not be asked how it is built; the reason is above"
    [ -s "$scratch/sources" ] || fail "RocksDB's package compiled nothing"
}

# Four fifths of the time to compile a source of RocksDB go into the headers that it shares with all others. So a few files are
# compiled that only include the sources; RocksDB keeps them fit for that.
compile_parts() {
    sort -u "$scratch/sources" | grep -v "^$checksum\$" > "$scratch/all"
    (cd "$(cat "$scratch/directory")" && xargs wc -c < "$scratch/all") | grep -v ' total$' | sort -rn \
        | awk -v parts="$parts" -v seldom="$seldom" -v to="$scratch/part" '
            $2 ~ seldom { printf "#include \"%s\"\n", $2 > (to "-seldom.cc"); next }
            { least = 1; for (i = 2; i <= parts; i++) if (size[i] < size[least]) least = i
              size[least] += $1; printf "#include \"%s\"\n", $2 > (to "-" least ".cc") }'
    # The inner shell expands them; of several levels of optimisation the last one counts.
    # shellcheck disable=SC2016
    { seq "$parts"; echo seldom; } | (cd "$(cat "$scratch/directory")" && xargs -P "$(getconf _NPROCESSORS_ONLN)" -I '{}' sh -c '
        level=-O2; [ "{}" != seldom ] || level=-O0
        "$0" $(cat "$1/flags") "$level" -w -c "$1/part-{}.cc" -o "$1/part-{}.o" \
            && echo "rocksdb-cache: part {} of $2 compiled" >&2
        ' "$cxx" "$scratch" "$parts") \
        || fail "RocksDB could not be compiled; the reason is above"
    compile_checksum || fail "RocksDB's checksum could not be compiled; the reason is above"
    # Of what several parts have, the first one counts, and that is never one that was not optimised, or is for some processors only.
    # One word a part, on purpose.
    # shellcheck disable=SC2046
    "${LD:-ld}" -r -o "$scratch/rocksdb.o" $(seq -f "$scratch/part-%.0f.o" "$parts") "$scratch/part-seldom.o" "$scratch"/checksum-*.o
}

# rocksdb-checksum.cc says why it is compiled twice. The flags are many words, on purpose.
# shellcheck disable=SC2046
compile_checksum() (
    cd "$(cat "$scratch/directory")"
    set -- "$cxx" $(cat "$scratch/flags") -O2 -w -c
    case $("$cxx" -dumpmachine) in
        x86_64-*)
            "$@" "$root/scripts/build/rocksdb-checksum.cc" -o "$scratch/checksum-1.o" \
                && "$@" -msse4.2 -mpclmul -DROCKSDB_NAMESPACE=rocksdb_sse42 "$checksum" -o "$scratch/checksum-2.o" ;;
        *) "$@" "$checksum" -o "$scratch/checksum-1.o" ;;
    esac
)

build() {
    scratch=$(mktemp -d "$cache/build.XXXXXX")
    trap 'rm -rf "$scratch"' EXIT
    trap 'exit 130' INT TERM
    say "building RocksDB $version with $compiler: 4 to 7 minutes on two cores, once"
    ask_package
    compile_parts
    mkdir -p "$dir"
    "${AR:-ar}" crs "$archive.$$" "$scratch/rocksdb.o"
    mv "$archive.$$" "$archive"
    say "done: $archive"
}

mkdir -p "$cache"
exec 9> "$cache/lock"
if command -v flock > /dev/null; then flock 9; fi
if [ ! -s "$archive" ]; then
    # What a killed run left.
    rm -rf "$cache"/build.*
    build
fi
# The linker searches this directory first. The binary then runs on hosts whose libstdc++ is older than the compiler's.
runtime=$("$cxx" -print-file-name=libstdc++.a)
[ ! -f "$runtime" ] || [ -e "$dir/libstdc++.a" ] || ln -sf "$runtime" "$dir/libstdc++.a"
echo "$dir"
