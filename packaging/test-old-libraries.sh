#!/usr/bin/env bash
# Usage: test-old-libraries.sh BINARY
#
# Runs a job with the oldest supported glibc, libstdc++ and libgcc, which micromamba installs from conda-forge. It also checks that the
# limits in common.sh accept the binary, and that they reject a program that these libraries cannot load.
set -euo pipefail
# shellcheck source=packaging/common.sh
. "$(dirname "$0")/common.sh"
[ $# = 1 ] || fail "usage: test-old-libraries.sh BINARY"
binary=$(realpath "$1")

PREFIX=$TOOLS/glibc-$OLDEST_GLIBC-gcc-$OLDEST_GCC
GLIBC=$PREFIX/$(uname -m)-conda-linux-gnu/sysroot/lib64
PACKAGES=("sysroot_linux-$(uname -m | sed s/x86_//)=$OLDEST_GLIBC" "libstdcxx-ng=$OLDEST_GCC" "libgcc-ng=$OLDEST_GCC")
# A job takes a few seconds, including the start of its cluster.
JOB_SECONDS_MAX=120

install_libraries() {
    # micromamba records each package after it has linked its files.
    [ "$(compgen -G "$PREFIX/conda-meta/*.json" | wc -l)" != ${#PACKAGES[@]} ] || return 0
    command -v micromamba > /dev/null || fail "micromamba is missing; it is needed to install glibc $OLDEST_GLIBC"
    rm -rf "$PREFIX"
    micromamba create --yes --quiet --no-deps --prefix "$PREFIX" --override-channels --channel conda-forge "${PACKAGES[@]}"
}

# Makes a program load only the old libraries. LD_LIBRARY_PATH would also affect the shell that runs a job.
use_old_libraries() {
    patchelf --set-interpreter "$GLIBC"/ld-linux-*.so.? "$1"
    patchelf --force-rpath --set-rpath "$GLIBC:$PREFIX/lib" "$1"
    patchelf --no-default-lib "$1"
}

# GCC 12 and later link this call to GLIBCXX_3.4.30.
check_that_a_newer_program_is_rejected() {
    "${CXX:-g++}" -x c++ -o newer - << 'END'
#include <condition_variable>
auto wait = static_cast<void (std::condition_variable::*)(std::unique_lock<std::mutex>&)>(&std::condition_variable::wait);
int main() {}
END
    local output
    if output=$(require_supported_symbol_versions newer 2>&1) || [[ $output != *GLIBCXX_3.4.30* ]]; then
        fail "packaging did not reject a program that needs GLIBCXX_3.4.30: $output"
    fi
    use_old_libraries newer
    if output=$(./newer 2>&1) || [[ $output != *GLIBCXX_3.4.30* ]]; then
        fail "the loader did not reject a program that needs GLIBCXX_3.4.30: $output"
    fi
}

command -v patchelf > /dev/null || "$REPOSITORY/scripts/test/apt.sh" install patchelf
install_libraries
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

check_that_a_newer_program_is_rejected
install -m 755 "$binary" raftsman
use_old_libraries raftsman
timeout --kill-after=5 "$JOB_SECONDS_MAX" env -i HOME="$work" TMPDIR="$work" PATH=/usr/bin:/bin LD_BIND_NOW=1 ./raftsman dev --once --port 0
require_supported_symbol_versions "$binary"
say "a job ran with glibc $OLDEST_GLIBC and the libstdc++ of GCC $OLDEST_GCC"
