#!/bin/sh
# Cargo as the tests use it: `cargo-for-tests.sh test --features server --lib expire`. Our own code is compiled quickly and checks all
# that it can (tests/profile.toml); its dependencies are those of `make build`, so they are compiled once for both.
#
# Programs land in tests/release of the target directory, where nobody takes them for the fast ones. A cargo before 1.91 cannot keep
# what it builds apart from them, and compiles the dependencies a second time.
set -eu

root=$(cd "$(dirname "$0")/../.." && pwd)
target=${CARGO_TARGET_DIR:-$HOME/.cache/raftsman/target}
verb=${1:?say what cargo is to do, such as test or build}
shift
export CARGO_BUILD_BUILD_DIR="$target"
exec cargo "$verb" --profile release --config "$root/tests/profile.toml" --target-dir "$target/tests" "$@"
