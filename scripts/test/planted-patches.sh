#!/usr/bin/env bash
# Checks that the tests detect the planted bugs in jepsen-style-tests/planted/. Each patch is applied, tested and reverted.
#
#     planted-patches.sh [NAME|SUITE...]            requires each patch's commands to fail with the expected text; all by default
#     planted-patches.sh --check [NAME|SUITE...]    only verifies that each patch applies, is documented and names an existing test
#
# docs/internals/planted-bugs.md describes the headers of a patch and the variables SOUND and PROFILE.
set -euo pipefail
cd "$(dirname "$0")/../.."

PATCHES=jepsen-style-tests/planted
PAGE=docs/internals/planted-bugs.md
GUARANTEES=docs/reference/guarantees.md
TARGET=${CARGO_TARGET_DIR:-$PWD/target}
PROFILE=${PROFILE:-dev}
OUTPUT=runs/planted

fail() { echo "planted-patches: $*" >&2; exit 1; }
header() { sed -n "/^diff /q; s/^$1: //p" "$patch"; }

read_headers() {
    name=$(basename "$patch" .patch)
    suite=$(header Suite)
    mapfile -t commands < <(header Command)
    mapfile -t patterns < <(header Expect)
    [[ $suite =~ ^(unit|world|sdk|simulation|process|outbox|ci)$ ]] || fail "$patch names the unknown suite '$suite'; $PAGE lists the suites"
}

seeds_of() {
    case $1 in
        jst*) seq 1 5 ;;
        raftsman-simulation*) seq 0 49 ;;
        *) echo 0 ;; # These tests choose their own seeds.
    esac
}

check_patch() {
    local command entry="\`$name\`"
    [[ ${#commands[@]} -gt 0 && ${#commands[@]} -eq ${#patterns[@]} ]] || fail "$patch needs pairs of 'Command:' and 'Expect:' lines"
    git apply --check "$patch" || fail "$patch does not apply; make its change again and save the new diff"
    for command in "${commands[@]}"; do
        [[ $command != "cargo test "* ]] || grep -rqF --include='*.rs' "fn ${command##* }(" src ||
            fail "the test ${command##* } does not exist in src; correct the 'Command:' line of $patch"
    done
    [[ -z $(header Guarantee) ]] || entry="| $entry | $(header Guarantee) | $(header LTS) | $suite | $(header Checker) |"
    grep -qF -- "$entry" "$PAGE" || fail "$PAGE does not list $patch; add: $entry"
}

# Builds the program of command $1. Binaries are moved out of the target directory, so that nobody runs a planted bug by accident.
build() {
    case $1 in
        jst*)
            cargo build --profile "$PROFILE" --bin raftsman --bin jst &&
                mv "$TARGET/${PROFILE/#dev/debug}"/{raftsman,jst} "$binaries"
            ;;
        *.sh*) cargo build --profile "$PROFILE" --bin raftsman && mv "$TARGET/${PROFILE/#dev/debug}/raftsman" "$binaries" ;;
        raftsman-simulation*) make simulation-binary && mv "$TARGET/simulation/release/raftsman-simulation" "$binaries" ;;
        *) run "${1%% -- *} --no-run" ;;
    esac
}

# Runs command $1 with seed $2. A cluster test is stored under the name $3.
run() {
    local words
    read -ra words <<< "$1"
    case $1 in
        jst*)
            rm -rf "${OUTPUT:?}/$3"
            words+=(--seed "$2" --binary "$binaries/raftsman" --dir "$OUTPUT/$3")
            ;;
        raftsman-simulation*) words+=(--seed "$2") ;;
        test-outbox.sh*) words=(bash scripts/test/test-outbox.sh "$binaries/raftsman" "${words[@]:1}") ;;
        scripts/test/*) words=(bash "${words[0]}" "$binaries/raftsman" "${words[@]:1}") ;;
        sdk/*) words=(bash "${words[@]}") ;;
        *) words=(cargo test --profile "$PROFILE" "${words[@]:2}") ;;
    esac
    [[ ${words[0]} == cargo || ${words[0]} == bash ]] || words[0]=$binaries/${words[0]}
    RAFTSMAN_BINARY=$binaries/raftsman "${words[@]}"
}

# Succeeds if command $1 fails with output that matches $2. A compiler error does not count.
detects() {
    local seed
    build "$1" > "$log" 2>&1 || return 1
    for seed in $(seeds_of "$1"); do
        if ! run "$1" "$seed" "$name-$seed" > "$log" 2>&1 && grep -m 1 -E -- "$2" "$log"; then
            return 0
        fi
    done
    return 1
}

report_failure() {
    failed+=("$name")
    tail -n 40 "$log"
    echo "$name $1; see $log"
}

# Restores whole files, which works whether or not an interruption came before the patch. They had no uncommitted changes.
revert() {
    if [[ -n $applied ]]; then
        git apply --numstat "$applied" | cut -f 3 | git restore --pathspec-from-file=- ||
            fail "$applied could not be reverted; undo its change manually"
    fi
    applied=
}

check_only=false
if [[ ${1:-} == --check ]]; then
    check_only=true
    shift
fi
[[ $# -gt 0 ]] || set -- "$PATCHES"/*.patch

patches=()
for name; do
    patch=$PATCHES/$(basename -- "$name" .patch).patch
    selected=$patch
    [[ -f $patch ]] || selected=$(grep -lxF "Suite: $name" "$PATCHES"/*.patch) || fail "$name is neither a suite nor a patch in $PATCHES"
    mapfile -t -O "${#patches[@]}" patches <<< "$selected"
done
for patch in "${patches[@]}"; do
    read_headers
    check_patch
    if ! $check_only; then
        mapfile -t files < <(git apply --numstat "$patch" | cut -f3)
        changes=$(git status --porcelain -- "${files[@]}")
        [[ -z $changes ]] || fail "$patch patches files with uncommitted changes; commit or stash them first:"$'\n'"$changes"
    fi
done
if $check_only; then
    guarantees=$(sed -nE 's/^([0-9]+)\. \*\*.*/\1/p' "$GUARANTEES")
    [[ -n $guarantees ]] || fail "$GUARANTEES has no numbered guarantees"
    for guarantee in $guarantees; do
        grep -qx "Guarantee: $guarantee" "$PATCHES"/*.patch || fail "no patch violates guarantee $guarantee; add one"
    done
    while read -r name; do
        [[ -f $PATCHES/$name.patch ]] || fail "$PAGE lists $name, which has no patch; remove its row"
    done < <(sed -nE 's/^\| .([a-z_]+). \| [0-9]+ \|.*/\1/p' "$PAGE")
    echo "planted-patches: ${#patches[@]} patches apply"
    exit 0
fi

if grep -qx 'Suite: process' "${patches[@]}"; then
    scripts/test/setup-faults.sh
fi
mkdir -p "$OUTPUT" "$TARGET"
applied=
binaries=$(mktemp -d "$TARGET/planted.XXXXXX")
trap 'trap "" HUP INT TERM; rm -rf "$binaries"; revert' EXIT
trap 'exit 129' HUP
trap 'exit 130' INT
trap 'exit 143' TERM

failed=()
for patch in "${patches[@]}"; do
    read_headers
    for index in "${!commands[@]}"; do
        command=${commands[index]}
        log=$OUTPUT/$name.$index.log
        if [[ -n ${SOUND:-} ]] && ! { build "$command" && run "$command" "$(seeds_of "$command" | sed -n 1p)" "$name-sound"; } > "$log" 2>&1; then
            report_failure "NOT SOUND: '$command' fails without the bug"
            continue
        fi
        applied=$patch
        git apply "$patch"
        if message=$(detects "$command" "${patterns[index]}"); then
            echo "$name: detected: ${message:0:170}"
        else
            report_failure "MISSED: '$command' did not build, or did not fail with '${patterns[index]}'"
        fi
        revert
    done
done
[[ ${#failed[@]} -eq 0 ]] || fail "these bugs were not detected: ${failed[*]}"
