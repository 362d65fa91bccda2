#!/bin/sh
# Builds jemalloc's static library once and keeps it. Its package compiles it anew for each profile of each target directory, and
# twice each time, since it also makes the variant that nobody links.
#
# Prints the library to be given to cargo as JEMALLOC_OVERRIDE as the only line on its standard output; everything else goes to
# standard error. It is named by the locked version of jemalloc's package and by the C compiler.
# With --path it only prints the path and builds nothing.
set -eu

root=$(cd "$(dirname "$0")/../.." && pwd)
. "$root/scripts/build/cached.sh"

version=$(locked tikv-jemalloc-sys)
[ -n "$version" ] || fail "tikv-jemalloc-sys is not in Cargo.lock"
cc=${CC:-cc}
command -v "$cc" > /dev/null || fail "no C compiler ($cc); run scripts/build/setup.sh"
make=$(command -v make) || fail "no make; run scripts/build/setup.sh"
dir=$cache/jemalloc/$version-$(compiler_name "$cc")
library=$dir/libjemalloc_pic.a

# The package configures jemalloc and calls `make`, first for all of it and then to install it. This one makes what is linked.
write_make() {
    mkdir -p "$1/bin"
    cat > "$1/bin/make" << SH
#!/bin/sh
case " \$* " in
    *" install_lib_static "*) mkdir -p ../lib && cp lib/libjemalloc_pic.a ../lib && exec cp lib/libjemalloc_pic.a "$1" ;;
    *) exec "$make" "\$@" lib/libjemalloc_pic.a ;;
esac
SH
    chmod +x "$1/bin/make"
}

build() {
    scratch=$(mktemp -d "$cache/jemalloc/build.XXXXXX")
    trap 'rm -rf "$scratch"' EXIT
    trap 'exit 130' INT TERM
    say "building jemalloc ${version%%+*} with $cc: about a minute on two cores, once"
    write_make "$scratch"
    mkdir "$scratch/src"
    : > "$scratch/src/lib.rs"
    cp "$root/Cargo.lock" "$scratch/Cargo.lock"
    cat > "$scratch/Cargo.toml" << TOML
[package]
name = "jemalloc-cache"
version = "0.0.0"
edition = "2021"

[workspace]

[dependencies]
tikv-jemalloc-sys = "=${version%%+*}"
TOML
    # Cargo runs in /, because the checkout's .cargo/config.toml would apply to a cache inside the checkout.
    (cd / && env -u JEMALLOC_OVERRIDE -u RUSTFLAGS -u CARGO_ENCODED_RUSTFLAGS PATH="$scratch/bin:$PATH" \
        CARGO_TARGET_DIR="$scratch/target" cargo build --quiet --release --manifest-path "$scratch/Cargo.toml" >&2) \
        || fail "jemalloc could not be built; the reason is above"
    [ -s "$scratch/libjemalloc_pic.a" ] || fail "jemalloc's package made no library"
    mkdir -p "$dir"
    mv "$scratch/libjemalloc_pic.a" "$library"
    say "done: $library"
}

[ "${1:-}" != --path ] || { echo "$library"; exit 0; }
work_alone_in "$cache/jemalloc"
if [ ! -s "$library" ]; then
    # What a killed run left.
    rm -rf "$cache"/jemalloc/build.*
    build
fi
echo "$library"
