#!/usr/bin/env bash
# Checks this checkout against its releases; see README.md. The rolling upgrades need root.
#
#     test-upgrade.sh RAFTSMAN JST [PART...]
#
# The default parts are fixtures, rust, python, java, go, typescript, protocol and rolling. `all` also runs rolling-older.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
root=$(cd "$here/../.." && pwd)
raftsman=$(realpath "${1:?usage: test-upgrade.sh RAFTSMAN JST [PART...]}")
jst=$(realpath -m "${2:?usage: test-upgrade.sh RAFTSMAN JST [PART...]}")
target=$(realpath -m "${CARGO_TARGET_DIR:-$root/target}")
export PYTHONDONTWRITEBYTECODE=1

OLDER_RELEASES=(e74a56c 6ee1266)
NEWEST_RELEASE=11ab109
DEFAULT_PARTS=(fixtures rust python java go typescript protocol rolling)
# The time limits are several times what a busy machine with two cores needs.
PROGRAM_SECONDS_MAX=120
CHECK_SECONDS_MAX=1800

parts=("${@:3}")
[[ ${#parts[@]} -gt 0 ]] || parts=("${DEFAULT_PARTS[@]}")
# The process group of each running check.
declare -A running=()
failed=()

main() {
    local part release
    for part in "${parts[@]}"; do
        [[ " ${DEFAULT_PARTS[*]} rolling-older all " == *" $part "* ]] || fail "unknown part '$part'; use ${DEFAULT_PARTS[*]} rolling-older or all"
    done
    work=$(mktemp -d)
    trap clean_up EXIT
    install_tools

    # The checks use different ports and mostly wait, so they run side by side. Compilers get the CPU time that is left.
    if selected fixtures; then start fixtures_e74a56c; start fixtures_11ab109; fi
    for part in rust python go typescript; do
        if selected "$part"; then start "sdk_$part"; fi
    done
    if selected protocol; then start protocol; fi
    if selected fixtures java; then start compile_java; finish compile_java; fi
    if selected fixtures; then start fixtures_6ee1266; fi
    if selected java; then start sdk_java; fi
    finish fixtures_{e74a56c,6ee1266,11ab109} sdk_{python,java,go,typescript} protocol

    # A cluster under load shares the machine only with the Rust check, whose first build takes the longest.
    if selected rolling; then rolling "$NEWEST_RELEASE"; fi
    if selected rolling-older; then
        for release in "${OLDER_RELEASES[@]}"; do rolling "$release"; done
    fi
    finish sdk_rust
    [[ ${#failed[@]} == 0 ]] || fail "these checks failed: ${failed[*]}"
    rm -rf "$work"
    heading "passed"
}

# -- The checks

fixtures_e74a56c() {
    "$here/e74a56c/check.sh" "$raftsman"
    "$here/e74a56c/cli-user.sh" "$raftsman"
}

fixtures_6ee1266() {
    "$here/6ee1266/check.py" "$raftsman" --python-sdk "$root/sdk/python/src" --java-sdk "$work/java"
    "$here/6ee1266/surface.py" "$raftsman"
}

fixtures_11ab109() {
    "$here/11ab109/check.py" "$raftsman"
    "$here/11ab109/surface.py" "$raftsman"
}

# The programs are built as binaries of one package, so the SDK is compiled once. The newest manifest has all their dependencies.
sdk_rust() {
    local package=$target/sdk-user/package releases=("${OLDER_RELEASES[@]}" "$NEWEST_RELEASE") release
    mkdir -p "$package"
    cd "$package"
    cp "$root/Cargo.lock" .
    sed "s|^raftsman = .*|raftsman = { path = \"$root\" }|" "$here/$NEWEST_RELEASE/sdk-user/Cargo.toml" > Cargo.toml
    for release in "${releases[@]}"; do
        printf '\n[[bin]]\nname = "user-%s"\npath = "%s"\n' "$release" "$here/$release/sdk-user/src/main.rs" >> Cargo.toml
    done
    nice cargo build --quiet --features exhaustive --target-dir "$target/sdk-user"
    echo "ok: the released API compiles"
    for release in "${releases[@]}"; do with_cluster "$target/sdk-user/debug/user-$release"; done
}

# Each program runs with its released SDK and with the current one.
sdk_python() {
    local current=$root/sdk/python/src sdk
    compare_api python "$here/python_api.py" "$current"
    "$here/6ee1266/python-user.py" "$raftsman"
    "$here/6ee1266/python-user.py" "$raftsman" "$current"
    for sdk in "$here"/11ab109/*.whl "$current"; do
        with_cluster env PYTHONPATH="$sdk" python3 "$here/11ab109/python-user.py"
    done
}

compile_java() {
    cd "$root/sdk/java"
    # shellcheck source=sdk/java/cache.sh
    . ./cache.sh
    MAVEN_OPTS="${MAVEN_OPTS:-} -XX:TieredStopAtLevel=1" maven compile
    mkdir "$work/java"
    cp -r "$out"/*/classes/. "$work/java"
}

sdk_java() {
    compare_api java "$here/java_api.py" "$work/java"
    "$here/6ee1266/java-user.py" "$raftsman"
    "$here/6ee1266/java-user.py" "$raftsman" "$work/java"
    with_cluster java -cp "$work/java" "$here/11ab109/JavaUser.java"
}

sdk_go() {
    PATH=$("$root/sdk/go/find-go.sh"):$PATH
    compare_api go nice go run "$here/go_api.go" "$root/sdk/go"
    nice go build -C "$here/11ab109/go-user" -buildvcs=false -o "$work/go-user"
    with_cluster "$work/go-user"
}

# The package is built in a copy, and the program imports it from node_modules as a user's program does.
sdk_typescript() {
    local package=$work/typescript/raftsman compiler_api
    mkdir -p "$package" "$work/typescript/node_modules"
    cp -r "$root"/sdk/typescript/{src,*.json,*.sh} "$package"
    nice "$package/build.sh" package
    # shellcheck source=sdk/typescript/tools.sh
    . "$root/sdk/typescript/tools.sh"
    compiler_api=$(install_packages typescript@6.0.2)
    compare_api typescript env NODE_PATH="$compiler_api" node "$here/typescript_api.cjs" "$package"
    cd "$work/typescript"
    ln -s "$package" "$package/node_modules/@types" node_modules
    cp "$here/11ab109/typescript-user.mts" .
    nice "$package/node_modules/.bin/tsc" --strict --skipLibCheck --target es2022 --module nodenext --types node typescript-user.mts
    with_cluster node typescript-user.mjs
}

protocol() {
    "$root/scripts/lint/lint-protocol.sh" breaking
}

rolling() {
    local release=$1 released
    heading "$release: upgrade, roll back, upgrade again and finish the upgrade, under load"
    released=$("$here/binary.sh" "$release")
    # --time is a minimum: the load continues until the last node has restarted.
    "$jst" run --workload mixed --fault upgrade:at=500,hold=0,aim=all --time 25 --seed 7 \
        --binary "$raftsman" --released "$released" --dir "$work/run-$release" | tee "$work/rolling.log"
    # jst checks the history. It can pass although a fault was skipped or stopped halfway.
    if ! grep -q 'upgraded again, and finished' "$work/rolling.log" || grep -q '^  upgrade: ' "$work/rolling.log"; then
        fail "the rolling upgrade from $release did not complete"
    fi
}

# Usage: compare_api LANGUAGE COMMAND...
# Fails unless the command prints every line of each release's API list.
compare_api() {
    local current=$work/$1-api.txt released missing
    "${@:2}" | LC_ALL=C sort -u > "$current"
    for released in "$here"/*/api/"$1.txt"; do
        missing=$(LC_ALL=C sort -u "$released" | LC_ALL=C comm -23 - "$current")
        [[ -z $missing ]] || fail "these entries of ${released#"$root/"} were removed or changed (compare $current):"$'\n'"$missing"
        echo "ok: $(wc -l < "$released") entries of ${released#"$here/"}"
    done
}

# Runs a command with RAFTSMAN_ADDR set to a new, empty cluster. Its standard error appears only if it fails, because the programs
# log jobs that fail on purpose.
with_cluster() {
    local directory cluster address deadline=$((SECONDS + PROGRAM_SECONDS_MAX))
    directory=$(mktemp -d "$work/cluster.XXXXXX")
    : > "$directory/log"
    "$raftsman" dev --port 0 --data-dir "$directory/data" >> "$directory/log" 2>&1 &
    cluster=$!
    until address=$(awk '$1 == "JobTrackers" { print $NF }' "$directory/log") && [[ -n $address ]]; do
        if ! kill -0 "$cluster" 2> /dev/null || ((SECONDS > deadline)); then fail "raftsman dev did not start: $(cat "$directory/log")"; fi
        sleep 0.1
    done
    RAFTSMAN_ADDR=$address RAFTSMAN_BINARY=$raftsman timeout --foreground --verbose --kill-after=5 "$PROGRAM_SECONDS_MAX" "$@" \
        2> "$directory/stderr" || fail "$* exited with status $?: $(cat "$directory/stderr")"
    kill "$cluster"
    wait "$cluster" || true
}

# -- Running the checks

# Succeeds if one of the parts in the arguments is to run.
selected() {
    local part
    for part in all "$@"; do [[ " ${parts[*]} " != *" $part "* ]] || return 0; done
    return 1
}

install_tools() {
    local missing=()
    command -v python3 > /dev/null || missing+=(python3)
    command -v xz > /dev/null || missing+=(xz-utils)
    if selected fixtures java; then
        command -v javac > /dev/null || missing+=(default-jdk-headless)
        command -v mvn > /dev/null || missing+=(maven)
    fi
    if selected typescript protocol; then command -v npm > /dev/null || missing+=(nodejs npm); fi
    [[ ${#missing[@]} == 0 ]] || "$root/scripts/test/apt.sh" install "${missing[@]}"
}

# Starts a check in the background. Job control gives it a process group, so that stopping it also stops its servers.
start() {
    set -m
    (set +m; "$1") < /dev/null > "$work/$1.log" 2>&1 &
    running[$1]=$!
    set +m
}

# Waits for those of the checks that were started, and prints their output.
finish() {
    local check pid deadline=$((SECONDS + CHECK_SECONDS_MAX)) result
    for check in "$@"; do
        pid=${running[$check]:-}
        [[ -n $pid ]] || continue
        while kill -0 "$pid" 2> /dev/null && ((SECONDS < deadline)); do sleep 0.2; done
        if kill -0 "$pid" 2> /dev/null; then result="TIMED OUT"; elif wait "$pid"; then result=passed; else result=FAILED; fi
        kill -KILL -- "-$pid" 2> /dev/null || true
        unset "running[$check]"
        [[ $result == passed ]] || failed+=("$check")
        heading "$check: $result"
        cat "$work/$check.log"
    done
}

clean_up() {
    local pid
    for pid in "${running[@]}"; do kill -- "-$pid" 2> /dev/null || true; done
    [[ ! -d $work ]] || echo "test-upgrade: logs are in $work" >&2
}

heading() { printf '\n-- %s (at %d s)\n' "$*" "$SECONDS"; }
fail() { echo "test-upgrade: $*" >&2; exit 1; }

main
