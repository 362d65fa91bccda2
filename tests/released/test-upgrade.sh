#!/usr/bin/env bash
# Checks this checkout against its releases; see README.md.
#
#     test-upgrade.sh RAFTSMAN JST [PART...]
#
# Without a part, it runs DEFAULT_PARTS. `all` runs everything. Only the part `rolling` needs JST, and root.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
root=$(cd "$here/../.." && pwd)
raftsman=$(realpath "${1:?usage: test-upgrade.sh RAFTSMAN JST [PART...]}")
jst=$(realpath -m "${2:?usage: test-upgrade.sh RAFTSMAN JST [PART...]}")
target=$(realpath -m "${CARGO_TARGET_DIR:-$root/target}")
# Otherwise each Python worker would compile the SDK and Celery again.
unset PYTHONDONTWRITEBYTECODE

PREVIOUS_RELEASE=45aea031
programs=$here/$PREVIOUS_RELEASE
DEFAULT_PARTS=(fixtures rust python java go typescript protocol)
OTHER_PARTS=(rolling rust-released celery-released all)
# The time limits are several times what a busy machine with two cores needs.
PROGRAM_SECONDS_MAX=120
CHECK_SECONDS_MAX=1800
STOP_SECONDS=5

parts=("${@:3}")
[[ ${#parts[@]} != 0 ]] || parts=("${DEFAULT_PARTS[@]}")
# The process group of each running check.
declare -A running=()
failed=()

main() {
    local part check
    for part in "${parts[@]}"; do
        [[ " ${DEFAULT_PARTS[*]} ${OTHER_PARTS[*]} " == *" $part "* ]] || fail "unknown part '$part'; use ${DEFAULT_PARTS[*]} ${OTHER_PARTS[*]}"
    done
    work=$(mktemp -d)
    trap clean_up EXIT
    # A missing binary is built from its commit, which must not happen while a cluster runs.
    if selected rolling; then released=$("$here/binary.sh" --unoptimised "$PREVIOUS_RELEASE"); fi
    if selected fixtures celery-released; then celery_python=$("$root/scripts/tools/python-env.sh" celery)/bin/python; fi

    # The checks use different ports and mostly wait, so they run side by side. Those with a cluster, which a busy machine would leave
    # without a leader, have the normal priority, and at most two of them run at a time.
    if selected fixtures; then start fixtures_d6990772; fi
    if selected fixtures celery-released; then start_with_lower_priority fixtures_1002dbf2; fi
    if selected fixtures; then start_with_lower_priority fixtures_{45aea031,32f28c6b,9f09b2fb} log_tails; fi
    if selected java fixtures; then start_with_lower_priority compile_java; fi
    for part in rust rust-released python go typescript; do
        if selected "$part"; then start_with_lower_priority "sdk_${part/-/_}"; fi
    done
    if selected protocol; then start_with_lower_priority protocol; fi
    finish compile_java
    if selected java; then start_with_lower_priority sdk_java; fi
    if selected fixtures; then
        for check in fixtures_{11ab109,6ee1266,e74a56c} flush_points; do start "$check"; finish "$check"; done
    fi
    finish sdk_{rust,python,java,go,typescript} protocol log_tails fixtures_{d6990772,9f09b2fb,32f28c6b,1002dbf2,45aea031}

    # A cluster under load shares the machine only with the build of the released Rust SDK, which takes the longest.
    if selected rolling; then
        start rolling_with_released_workers
        finish rolling_with_released_workers
        rolling_with_checked_history
    fi
    finish sdk_rust_released
    [[ ${#failed[@]} == 0 ]] || fail "these checks failed: ${failed[*]}"
    rm -rf "$work"
    heading "passed"
}

# -- The checks

fixtures_e74a56c() { "$here/e74a56c/check.py" "$raftsman"; }
fixtures_6ee1266() { "$here/6ee1266/check.py" "$raftsman" --java-sdk "$work/java"; }
fixtures_11ab109() { "$here/11ab109/check.py" "$raftsman"; }
fixtures_d6990772() { "$celery_python" "$here/d6990772/check.py" "$raftsman" --celery "$root/sdk/python/src"; }
fixtures_9f09b2fb() { "$here/9f09b2fb/check.py" "$raftsman"; }
fixtures_32f28c6b() { "$here/32f28c6b/check.py" "$raftsman"; }
fixtures_45aea031() { "$root/scripts/test/with-postgres.sh" "$here/45aea031/check.py" "$raftsman"; }
log_tails() { "$here/log-tails/check.py" "$raftsman"; }
flush_points() { "$here/three-nodes/check.py" "$raftsman"; }

# This is the newest data with Celery tasks, so the previous release's worker runs on it too. Both parts use the same ports.
fixtures_1002dbf2() {
    local check=("$celery_python" "$here/1002dbf2/check.py" "$raftsman" --celery) sdk
    if selected fixtures; then "${check[@]}" "$root/sdk/python/src"; fi
    if selected celery-released; then
        sdk=$("$here/sdk.sh" "$PREVIOUS_RELEASE" python)
        "${check[@]}" "$sdk"
    fi
}

sdk_rust() {
    "$here/rust_program.py" "$programs/sdk-user/src/main.rs" "$work/rust-user"
    with_cluster "$work/rust-user"
}

# Here each SDK is built as an application's dependency, with only its default features.
sdk_rust_released() {
    local version sdk
    for version in "$PREVIOUS_RELEASE" current; do
        sdk=$(sdk_folder "$version" rust "$root")
        mkdir -p "$target/sdk-user/$version"
        cd "$target/sdk-user/$version"
        # With the same lock file, the builds share their dependencies.
        cp "$root/Cargo.lock" .
        sed "s|^raftsman = .*|raftsman = { path = \"$sdk\" }|" "$programs/sdk-user/Cargo.toml" > Cargo.toml
        printf '\n[[bin]]\nname = "%s"\npath = "%s"\n' "user-$version" "$programs/sdk-user/src/main.rs" >> Cargo.toml
        nice cargo build --quiet --target-dir "$target/sdk-user"
        with_cluster "$target/sdk-user/debug/user-$version"
    done
}

sdk_python() {
    local version sdk
    for version in "$PREVIOUS_RELEASE" current; do
        sdk=$(sdk_folder "$version" python "$root/sdk/python/src")
        with_cluster env PYTHONPATH="$sdk" python3 "$programs/python-user.py"
    done
}

# This compiles the SDK, and those classes of the LTS adapter that the check of 6ee1266 uses. Maven would build the Spring starter too.
compile_java() {
    local released
    released=$("$here/sdk.sh" "$PREVIOUS_RELEASE" java)
    cd "$root/sdk/java"
    javac -J-XX:TieredStopAtLevel=1 -J-XX:+UseSerialGC -cp "$released/lib/*" -d "$work/java" \
        -sourcepath raftsman/src/main/java:raftsman-lts/src/main/java \
        raftsman/src/main/java/io/github/raftsman/{.,jackson}/*.java "$here/6ee1266/SdkStore.java"
}

# Both SDKs compile the program. Both then run the classes of the released one, which also checks binary compatibility.
sdk_java() {
    local version sdk jackson
    jackson="$("$here/sdk.sh" "$PREVIOUS_RELEASE" java)/lib/*"
    for version in "$PREVIOUS_RELEASE" current; do
        sdk=$(sdk_folder "$version" java "$work/java"):$jackson
        javac -J-XX:TieredStopAtLevel=1 -cp "$sdk" -d "$work/java-$version" "$programs/JavaUser.java"
        with_cluster java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp "$sdk:$work/java-$PREVIOUS_RELEASE" JavaUser
    done
}

sdk_go() {
    local version sdk
    PATH=$("$root/sdk/go/find-go.sh"):$PATH
    for version in "$PREVIOUS_RELEASE" current; do
        sdk=$work/go-sdk-$version
        copy_go_sdk "$(sdk_folder "$version" go "$root/sdk/go")" "$sdk"
        mkdir "$work/go-$version"
        cd "$work/go-$version"
        sed "s|=> .*|=> \"$sdk\"|" "$programs/go-user/go.mod" > go.mod
        # As `go get` does, this raises the program's Go version to that of the SDK.
        go mod edit -go="$(sed -n 's/^go //p' "$sdk/go.mod")"
        go build -o user "$programs/go-user/main.go"
        with_cluster ./user
    done
}

# Usage: copy_go_sdk FOLDER COPY
# `packaging/set-owner.sh --break-go-imports` changes the module's path on purpose. The copy has the path that the program imports.
copy_go_sdk() {
    local own imported
    cp -R "${1:?}" "$2"
    own=$(sed -n 's/^module //p' "$2/go.mod")
    imported=$(awk '$1 == "require" { print $2 }' "$programs/go-user/go.mod")
    grep -rlIFZ "$own" "$2" | xargs -0 sed -i "s|$own|$imported|g"
}

# The package is built in a copy, and the program imports it from node_modules as a user's program does.
sdk_typescript() {
    local package=$work/typescript version sdk
    mkdir "$package"
    cp -R "$root"/sdk/typescript/{src,.npmrc,*.json,*.mjs,*.sh} "$package"
    "$package/build.sh" package
    for version in "$PREVIOUS_RELEASE" current; do
        sdk=$(sdk_folder "$version" typescript "$package")
        mkdir -p "$work/typescript-$version/node_modules"
        cd "$work/typescript-$version"
        ln -s "$sdk" node_modules/raftsman
        ln -s "$package/node_modules/@types" node_modules
        cp "$programs/typescript-user.mts" user.mts
        "$package/node_modules/.bin/tsc" --strict --skipLibCheck --target es2022 --module nodenext --types node user.mts
        with_cluster node user.mjs
    done
}

protocol() { "$root/scripts/lint/lint-protocol.sh" breaking; }

rolling_with_released_workers() {
    local sdk
    sdk=$("$here/sdk.sh" "$PREVIOUS_RELEASE" python)
    "$here/three-nodes/rolling.py" "$raftsman" "$released" "$sdk"
}

rolling_with_checked_history() {
    heading "jst: upgrade, roll back, upgrade again and finish the upgrade, under load"
    # --time is a minimum: the load continues until the last node has restarted.
    "$jst" run --workload mixed --fault upgrade:at=500,hold=0,aim=all --time 25 --seed 7 --setup plain \
        --binary "$raftsman" --released "$released" --dir "$work/run" | tee "$work/rolling.log"
    # jst checks the history. It can pass although a fault was skipped or stopped halfway.
    if ! grep -q 'upgraded again, and finished' "$work/rolling.log" || grep -q '^  upgrade: ' "$work/rolling.log"; then
        fail "the rolling upgrade from $PREVIOUS_RELEASE did not complete"
    fi
}

# Usage: sdk_folder VERSION LANGUAGE CURRENT_FOLDER
# Prints the folder of an SDK. VERSION is a release or `current`.
sdk_folder() {
    echo "SDK: $1" >&2
    if [[ $1 == current ]]; then echo "$3"; else "$here/sdk.sh" "$1" "$2"; fi
}

# Runs a command with RAFTSMAN_ADDR set to a new, empty cluster of the new binary. Its standard error appears only if it fails, because
# the programs log jobs that fail on purpose.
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

# The priority is only slightly lower. At nice's default of 10, a build on the same machine would nearly stop the checks.
start_with_lower_priority() {
    local check
    for check in "$@"; do start "$check" 5; done
}

# Usage: start CHECK [NICE_INCREMENT]
# Starts a check in the background. Job control gives it a process group, so that stopping it also stops its servers.
# It leaves its status in a file, because Bash forgets the status of a child once a later child gets the same process id.
start() {
    set -m
    (set +em; (set -e; lower_priority "${2:-0}"; "$1"); echo $? > "$work/$1.status") < /dev/null > "$work/$1.log" 2>&1 &
    running[$1]=$!
    set +m
}

lower_priority() {
    local shell=$BASHPID
    renice "$(($(nice) + $1))" -p "$shell" > /dev/null
}

# Waits for those of the checks that were started, and prints their output.
finish() {
    local check pid deadline=$((SECONDS + CHECK_SECONDS_MAX)) result
    for check in "$@"; do
        pid=${running[$check]:-}
        [[ -n $pid ]] || continue
        while [[ ! -s $work/$check.status ]] && ((SECONDS < deadline)); do sleep 0.2; done
        case $(cat "$work/$check.status" 2> /dev/null) in
            0) result=passed ;;
            "") result="TIMED OUT" ;;
            *) result=FAILED ;;
        esac
        # SIGTERM lets with-postgres.sh stop its server, which is in another process group.
        if [[ $result == "TIMED OUT" ]] && kill -- "-$pid" 2> /dev/null; then sleep "$STOP_SECONDS"; fi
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
