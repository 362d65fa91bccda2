#!/usr/bin/env bash
# Checks that the tests detect the planted bugs in jepsen-style-tests/planted/. Each patch is applied, tested and reverted.
#
#     planted-patches.sh [NAME...]            requires each patch's test to fail with the expected text; all patches by default
#     planted-patches.sh --check [NAME...]    only verifies that each patch applies and that its test exists
set -euo pipefail
cd "$(dirname "$0")/../.."

PATCHES=jepsen-style-tests/planted

fail() { echo "planted-patches: $*" >&2; exit 1; }
header() { sed -n "/^diff /q; s/^$1: //p" "$2"; }

check_only=false
if [[ ${1:-} == --check ]]; then
    check_only=true
    shift
fi
[[ $# -gt 0 ]] || set -- "$PATCHES"/*.patch

patches=()
for name; do
    patch=$PATCHES/$(basename -- "$name" .patch).patch
    [[ -f $patch ]] || fail "$patch does not exist; name a patch in $PATCHES"
    if ! $check_only; then
        mapfile -t files < <(git apply --numstat "$patch" | cut -f3)
        changes=$(git status --porcelain -- "${files[@]}")
        [[ -z $changes ]] || fail "$patch patches files with uncommitted changes; commit or stash them first:"$'\n'"$changes"
    fi
    test=$(header Test "$patch")
    [[ -n $test && -n $(header Expect "$patch") ]] || fail "$patch lacks a 'Test:' or an 'Expect:' line; add it above the diff"
    git apply --check "$patch" || fail "$patch does not apply; make its change again and save the new diff"
    grep -rqF --include='*.rs' "fn $test()" src || fail "the test $test does not exist in src; correct the 'Test:' line of $patch"
    patches+=("$patch")
done
if $check_only; then
    echo "planted-patches: ok"
    exit 0
fi

applied=
revert() {
    # An interruption can come before the patch has changed anything.
    if [[ -n $applied ]] && ! git apply --check "$applied" 2> /dev/null; then
        git apply --reverse "$applied" || fail "$applied could not be reverted; undo its change by hand"
    fi
    applied=
}
log=$(mktemp)
trap 'trap "" HUP INT TERM; rm -f "$log"; revert' EXIT
trap 'exit 129' HUP
trap 'exit 130' INT
trap 'exit 143' TERM

missed=()
for patch in "${patches[@]}"; do
    name=$(basename "$patch" .patch)
    test=$(header Test "$patch")
    expected=$(header Expect "$patch")
    applied=$patch
    git apply "$patch"
    status=0
    cargo test --no-default-features --features machine --lib "$test" > "$log" 2>&1 || status=$?
    revert
    # A compiler error also fails, and it may quote the expected text from the source.
    if [[ $status != 0 ]] && grep -q 'test result: .*FAILED' "$log" && grep -qF -- "$expected" "$log"; then
        echo "$name: detected by $test"
    else
        missed+=("$name")
        tail -n 40 "$log"
        echo "$name MISSED: $test did not fail with \"$expected\""
    fi
done
[[ ${#missed[@]} -eq 0 ]] || fail "these bugs were not detected: ${missed[*]}"
