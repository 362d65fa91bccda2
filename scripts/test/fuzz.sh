#!/usr/bin/env bash
# Runs coverage-guided fuzzing: fuzz.sh SECONDS [TARGET...]. See jepsen-style-tests/fuzz/README.md.
#
# If cargo-fuzz is missing, it is installed into the tools directory.
set -euo pipefail
cd "$(dirname "$0")/../../jepsen-style-tests/fuzz"

SECONDS_EACH=${1:?seconds for each target}
shift
VERSION=0.13.2
TOOLS=${RAFTSMAN_TOOLS:-$HOME/.cache/raftsman/tools}
export PATH="$TOOLS/bin:$PATH"
# The instrumentation would invalidate everything in the shared target directory.
export CARGO_TARGET_DIR="${CARGO_TARGET_DIR:-$PWD/../../target}/fuzz"

# Writes each seed of target $1 to its own file in directory $2, as libFuzzer requires.
unpack_seeds() {
    local line number=0
    rm -rf "$2"
    mkdir -p "$2"
    while IFS= read -r line || [[ -n $line ]]; do
        number=$((number + 1))
        [[ $line == '#'* ]] || printf '%b' "$line" >"$2/line-$number"
    done <"corpus/$1.seeds"
    [[ ! -d regressions/$1 ]] || cp "regressions/$1"/* "$2"
}

install_cargo_fuzz() {
    echo "compiling cargo-fuzz $VERSION"
    CARGO_TARGET_DIR="$TOOLS/target" cargo install --quiet --locked --root "$TOOLS" "cargo-fuzz@$VERSION"
}

[[ $(cargo-fuzz --version 2>/dev/null) == "cargo-fuzz $VERSION" ]] || install_cargo_fuzz

# Sanitizers need a nightly compiler, and the product has no unsafe code for them to check.
cargo fuzz build --fuzz-dir . --sanitizer none any
program=$CARGO_TARGET_DIR/$(rustc -vV | sed -n 's/^host: //p')/release/any

if [[ $# == 0 ]]; then
    targets=(corpus/*.seeds)
    targets=("${targets[@]%.seeds}")
    set -- "${targets[@]#corpus/}"
fi
failed=()
for target; do
    mkdir -p "found/$target" "artifacts/$target"
    seeds=$CARGO_TARGET_DIR/seeds
    unpack_seeds "$target" "$seeds"
    log=artifacts/$target.log
    if FUZZ_TARGET=$target "$program" -max_total_time="$SECONDS_EACH" -timeout=10 -malloc_limit_mb=64 -max_len=4096 \
        -use_value_profile=1 -artifact_prefix="artifacts/$target/" "found/$target" "$seeds" >"$log" 2>&1; then
        echo "$target: $(tail -1 "$log")"
    else
        failed+=("$target")
        echo "$target FAILED: $(grep -m1 -A1 -E 'panicked|ERROR' "$log" | tr '\n' ' ')(see $log)"
    fi
done
[[ ${#failed[@]} -eq 0 ]] || { echo "these targets failed: ${failed[*]}"; exit 1; }
