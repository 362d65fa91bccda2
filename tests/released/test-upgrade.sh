#!/usr/bin/env bash
# Checks this checkout against its releases; see README.md. The rolling upgrades need root.
#
#     test-upgrade.sh RAFTSMAN JST [PART...]
#
# Without a part, it runs DEFAULT_PARTS. `older` adds the older releases to the parts that check only the two newest.
# `all` runs everything.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
root=$(cd "$here/../.." && pwd)
raftsman=$(realpath "${1:?usage: test-upgrade.sh RAFTSMAN JST [PART...]}")
jst=$(realpath -m "${2:?usage: test-upgrade.sh RAFTSMAN JST [PART...]}")
target=$(realpath -m "${CARGO_TARGET_DIR:-$root/target}")
export PYTHONDONTWRITEBYTECODE=1

RELEASES=(e74a56c 6ee1266 11ab109 d6990772 9f09b2fb 32f28c6b)
NEWEST_RELEASE=${RELEASES[-1]}
# The releases that have all five SDKs.
SDK_RELEASES=("${RELEASES[@]:2}")
DEFAULT_PARTS=(fixtures rust python java go typescript protocol rolling)
OTHER_PARTS=(older rust-released celery-released all)
CELERY_VERSION=5.7.0
# The time limits are several times what a busy machine with two cores needs.
PROGRAM_SECONDS_MAX=120
CHECK_SECONDS_MAX=1800

parts=("${@:3}")
[[ ${parts[*]:-older} != older ]] || parts+=("${DEFAULT_PARTS[@]}")
# The process group of each running check.
declare -A running=()
failed=()

main() {
    local part release
    for part in "${parts[@]}"; do
        [[ " ${DEFAULT_PARTS[*]} ${OTHER_PARTS[*]} " == *" $part "* ]] || fail "unknown part '$part'; use ${DEFAULT_PARTS[*]} ${OTHER_PARTS[*]}"
    done
    releases=("${RELEASES[@]: -2}")
    if selected older; then releases=("${RELEASES[@]}"); fi
    work=$(mktemp -d)
    trap clean_up EXIT
    install_tools
    # A missing binary is built from its commit, which must not happen while a cluster runs.
    if selected rolling; then "$here/binary.sh" 9f09b2fb > /dev/null; fi
    if selected rust python java go typescript; then previous_server=$("$here/binary.sh" "$NEWEST_RELEASE"); fi

    # The checks use different ports and mostly wait, so they run side by side.
    if selected fixtures celery-released; then start fixtures_d6990772; fi
    for part in rust rust-released python go typescript; do
        if selected "$part"; then start "sdk_${part/-/_}"; fi
    done
    if selected protocol; then start protocol; fi
    if needs_java; then start compile_java; finish compile_java; fi
    if selected java; then start sdk_java; fi
    finish sdk_{rust,python,java,go,typescript} protocol

    # These have a single node or long election timeouts. They run at a lower priority, in the time that the clusters below spend waiting.
    if selected fixtures; then start fixtures_32f28c6b; fi
    if selected fixtures rolling; then start checks_9f09b2fb; fi

    # Each of these runs a cluster with short timeouts, which a busy machine would leave without a leader.
    finish fixtures_d6990772
    if selected fixtures; then
        for release in e74a56c 6ee1266 11ab109; do start "fixtures_$release"; finish "fixtures_$release"; done
    fi
    finish checks_9f09b2fb fixtures_32f28c6b

    # A cluster under load shares the machine only with the builds of the released Rust SDKs, which take the longest.
    if selected rolling; then
        for release in "${releases[@]}"; do rolling "$release"; done
    fi
    finish sdk_rust_released
    [[ ${#failed[@]} == 0 ]] || fail "these checks failed: ${failed[*]}"
    rm -rf "$work"
    heading "passed"
}

# -- The checks

fixtures_e74a56c() {
    # The disk of a test machine may be nearly full. The later releases have this setting in their `node.toml`.
    local -x RAFTSMAN_LIMITS__DISK_FREE_MIN_PERCENT=0
    "$here/e74a56c/check.sh" "$raftsman"
    if selected older; then "$here/e74a56c/cli-user.sh" "$raftsman"; fi
}

fixtures_6ee1266() {
    "$here/6ee1266/check.py" "$raftsman" --python-sdk "$root/sdk/python/src" --java-sdk "$work/java"
    if selected older; then "$here/6ee1266/surface.py" "$raftsman"; fi
}

fixtures_11ab109() {
    "$here/11ab109/check.py" "$raftsman"
    if selected older; then "$here/11ab109/surface.py" "$raftsman"; fi
}

# The two parts use the same ports, so they run one after the other.
fixtures_d6990772() {
    local venv
    # shellcheck source=sdk/python/django_tests/venv.sh
    . "$root/sdk/python/django_tests/venv.sh"
    venv=$(make_venv released-celery python3 "celery==$CELERY_VERSION")
    if selected fixtures; then
        "$venv/bin/python" "$here/d6990772/check.py" "$raftsman" --celery "$root/sdk/python/src"
        "$here/d6990772/surface.py" "$raftsman"
    fi
    if selected celery-released; then
        "$venv/bin/python" "$here/d6990772/check.py" "$raftsman" --celery "$here"/d6990772/*.whl
    fi
}

# The two parts use the same ports, so they run one after the other.
checks_9f09b2fb() {
    local released
    if selected fixtures; then
        with_lower_priority "$here/9f09b2fb/check.py" "$raftsman"
        with_lower_priority "$here/9f09b2fb/surface.py" "$raftsman"
    fi
    if selected rolling; then
        released=$("$here/binary.sh" 9f09b2fb)
        with_lower_priority "$here/9f09b2fb/edits.py" "$raftsman" "$released"
        with_lower_priority "$here/9f09b2fb/schedules.py" "$raftsman" "$released"
    fi
}

fixtures_32f28c6b() {
    with_lower_priority "$here/32f28c6b/check.py" "$raftsman"
    with_lower_priority "$here/32f28c6b/surface.py" "$raftsman"
}

sdk_rust() {
    local release
    for release in "${releases[@]}"; do
        "$here/rust_program.py" "$here/$release/sdk-user/src/main.rs" "$work/rust-user"
        run_program current "$work/rust-user"
    done
}

# Here the current SDK is also built as an application's dependency, with only its default features.
sdk_rust_released() {
    local version sdk probes=()
    for version in "${SDK_RELEASES[@]}" current; do
        sdk=$(sdk_folder "$version" rust "$root")
        mkdir -p "$target/sdk-user/$version"
        cd "$target/sdk-user/$version"
        # With the same lock file, the builds share their dependencies.
        cp "$root/Cargo.lock" .
        sed "s|^raftsman = .*|raftsman = { path = \"$sdk\" }|" "$here/$NEWEST_RELEASE/sdk-user/Cargo.toml" > Cargo.toml
        printf '\n[[bin]]\nname = "%s"\npath = "%s"\n' "probe-$version" "$here/values/probe.rs" \
            "user-$version" "$here/${version/current/$NEWEST_RELEASE}/sdk-user/src/main.rs" >> Cargo.toml
        nice cargo build --quiet --target-dir "$target/sdk-user"
        with_cluster "$raftsman" "$target/sdk-user/debug/user-$version"
        probes+=("'$target/sdk-user/debug/probe-$version'")
    done
    "$here/values/compare.py" rust "${probes[@]}"
}

sdk_python() {
    local current=$root/sdk/python/src version sdk release probes=()
    compare_api python "$here/python_api.py" "$current"
    if selected older; then
        "$here/6ee1266/python-user.py" "$raftsman"
        "$here/6ee1266/python-user.py" "$raftsman" "$current"
    fi
    for version in "${SDK_RELEASES[@]}" current; do
        sdk=$(sdk_folder "$version" python "$current")
        for release in $(programs_for "$version"); do
            run_program "$version" env PYTHONPATH="$sdk" python3 "$here/$release/python-user.py"
        done
        probes+=("env PYTHONPATH='$sdk' python3 '$here/values/probe.py'")
    done
    "$here/values/compare.py" python "${probes[@]}"
}

compile_java() {
    cd "$root/sdk/java"
    # shellcheck source=sdk/java/cache.sh
    . ./cache.sh
    MAVEN_OPTS="${MAVEN_OPTS:-} -XX:TieredStopAtLevel=1" maven compile
    mkdir "$work/java"
    cp -r "$out"/*/classes/. "$work/java"
}

# The programs are compiled with their released SDK, so running them with the current one also checks binary compatibility.
sdk_java() {
    local version sdk release jackson probes=() java=(java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC)
    compare_api java "$here/java_api.py" "$work/java"
    if selected older; then
        "$here/6ee1266/java-user.py" "$raftsman"
        "$here/6ee1266/java-user.py" "$raftsman" "$work/java"
    fi
    jackson="$("$here/sdk.sh" "$NEWEST_RELEASE" java)/lib/*"
    for version in "${SDK_RELEASES[@]}" current; do
        sdk=$(sdk_folder "$version" java "$work/java"):$jackson
        for release in $(programs_for "$version"); do
            javac -J-XX:TieredStopAtLevel=1 -cp "$sdk" -d "$work/java-$version" "$here/$release/JavaUser.java"
            run_program "$version" "${java[@]}" -cp "$sdk:$work/java-$release" JavaUser
        done
        probes+=("${java[*]} -cp '$sdk:$work/java-probe' Probe")
    done
    javac -J-XX:TieredStopAtLevel=1 -cp "$sdk" -d "$work/java-probe" "$here/values/Probe.java"
    "$here/values/compare.py" java "${probes[@]/%/ 2}"
    "$here/values/compare.py" java "${probes[@]/%/ 3}"
}

sdk_go() {
    local version sdk release probes=()
    PATH=$("$root/sdk/go/find-go.sh"):$PATH
    for version in "${SDK_RELEASES[@]}" current; do
        sdk=$work/go-sdk-$version
        copy_go_sdk "$(sdk_folder "$version" go "$root/sdk/go")" "$sdk"
        if [[ $version == current ]]; then compare_api go go run "$here/go_api.go" "$sdk"; fi
        mkdir "$work/go-$version"
        cd "$work/go-$version"
        sed "s|=> .*|=> \"$sdk\"|" "$here/$NEWEST_RELEASE/go-user/go.mod" > go.mod
        for release in $(programs_for "$version"); do
            go build -o user "$here/$release/go-user/main.go"
            run_program "$version" ./user
        done
        go build -o probe "$here/values/probe.go"
        probes+=("'$PWD/probe'")
    done
    "$here/values/compare.py" go "${probes[@]}"
}

# Usage: copy_go_sdk FOLDER COPY
# `packaging/set-owner.sh --break-go-imports` changes the module's path on purpose. The copy has the path that the programs here import.
copy_go_sdk() {
    local own imported
    cp -R "${1:?}" "$2"
    own=$(sed -n 's/^module //p' "$2/go.mod")
    imported=$(awk '$1 == "require" { print $2 }' "$here/$NEWEST_RELEASE/go-user/go.mod")
    grep -rlIFZ "$own" "$2" | xargs -0 sed -i "s|$own|$imported|g"
}

# The package is built in a copy, and the programs import it from node_modules as a user's program does.
sdk_typescript() {
    local package=$work/typescript compiler_api version sdk release probes=()
    mkdir "$package"
    cp -r "$root"/sdk/typescript/{src,*.json,*.sh} "$package"
    "$package/build.sh" package
    # shellcheck source=sdk/typescript/tools.sh
    . "$root/sdk/typescript/tools.sh"
    compiler_api=$(install_packages typescript@6.0.2)
    compare_api typescript env NODE_PATH="$compiler_api" node "$here/typescript_api.cjs" "$package"
    for version in "${SDK_RELEASES[@]}" current; do
        sdk=$(sdk_folder "$version" typescript "$package")
        mkdir -p "$work/typescript-$version/node_modules"
        cd "$work/typescript-$version"
        ln -s "$sdk" node_modules/raftsman
        ln -s "$package"/node_modules/{@types,zod} node_modules
        cp "$here/values/probe.mts" .
        for release in $(programs_for "$version"); do cp "$here/$release/typescript-user.mts" "$release.mts"; done
        "$package/node_modules/.bin/tsc" --strict --skipLibCheck --target es2022 --module nodenext --types node ./*.mts
        for release in $(programs_for "$version"); do run_program "$version" node "$release.mjs"; done
        probes+=("node '$PWD/probe.mjs'")
    done
    "$here/values/compare.py" typescript "${probes[@]}"
}

protocol() {
    "$root/scripts/lint/lint-protocol.sh" breaking
}

rolling() {
    local release=$1 released
    heading "$release: upgrade, roll back, upgrade again and finish the upgrade, under load"
    released=$("$here/binary.sh" "$release")
    # --time is a minimum: the load continues until the last node has restarted.
    "$jst" run --workload mixed --fault upgrade:at=500,hold=0,aim=all --time 25 --seed 7 --setup plain \
        --binary "$raftsman" --released "$released" --dir "$work/run-$release" | tee "$work/rolling.log"
    # jst checks the history. It can pass although a fault was skipped or stopped halfway.
    if ! grep -q 'upgraded again, and finished' "$work/rolling.log" || grep -q '^  upgrade: ' "$work/rolling.log"; then
        fail "the rolling upgrade from $release did not complete"
    fi
}

# Usage: sdk_folder VERSION LANGUAGE CURRENT_FOLDER
# Prints the folder of an SDK. VERSION is a release or `current`.
sdk_folder() {
    echo "SDK: $1" >&2
    if [[ $1 == current ]]; then echo "$3"; else "$here/sdk.sh" "$1" "$2"; fi
}

# Prints the releases whose programs run with this version of an SDK. Each runs with its own SDK and with the current one.
programs_for() {
    local release
    for release in "${SDK_RELEASES[@]}"; do
        if [[ $1 == "$release" || $1 == current ]]; then echo "$release"; fi
    done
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

# Usage: run_program SDK_VERSION COMMAND...
# Runs a program against the new server. Users may upgrade an SDK first, so the current SDK also runs against the previous server.
run_program() {
    with_cluster "$raftsman" "${@:2}"
    if [[ $1 == current ]]; then
        printf 'server %s: ' "$NEWEST_RELEASE"
        with_cluster "$previous_server" "${@:2}"
    fi
}

# Usage: with_cluster SERVER COMMAND...
# Runs a command with RAFTSMAN_ADDR set to a new, empty cluster of this binary. Its standard error appears only if it fails, because
# the programs log jobs that fail on purpose.
with_cluster() {
    local server=$1 directory cluster address deadline=$((SECONDS + PROGRAM_SECONDS_MAX))
    shift
    directory=$(mktemp -d "$work/cluster.XXXXXX")
    : > "$directory/log"
    "$server" dev --port 0 --data-dir "$directory/data" >> "$directory/log" 2>&1 &
    cluster=$!
    until address=$(awk '$1 == "JobTrackers" { print $NF }' "$directory/log") && [[ -n $address ]]; do
        if ! kill -0 "$cluster" 2> /dev/null || ((SECONDS > deadline)); then fail "raftsman dev did not start: $(cat "$directory/log")"; fi
        sleep 0.1
    done
    RAFTSMAN_ADDR=$address RAFTSMAN_BINARY=$server timeout --foreground --verbose --kill-after=5 "$PROGRAM_SECONDS_MAX" "$@" \
        2> "$directory/stderr" || fail "$* exited with status $? against $server: $(cat "$directory/stderr")"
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

# Runs a command at a slightly lower priority. At nice's default of 10, a build on the same machine would nearly stop it.
with_lower_priority() { nice -n 5 "$@"; }

needs_java() { selected java fixtures; }

install_tools() {
    local missing=()
    command -v python3 > /dev/null || missing+=(python3)
    command -v xz > /dev/null || missing+=(xz-utils)
    if selected fixtures celery-released; then python3 -c 'import ensurepip' 2> /dev/null || missing+=(python3-venv); fi
    if needs_java; then
        command -v javac > /dev/null || missing+=(default-jdk-headless)
        command -v mvn > /dev/null || missing+=(maven)
    fi
    if selected typescript protocol; then command -v npm > /dev/null || missing+=(nodejs npm); fi
    [[ ${#missing[@]} == 0 ]] || "$root/scripts/test/apt.sh" install "${missing[@]}"
}

# Starts a check in the background. Job control gives it a process group, so that stopping it also stops its servers.
# It leaves its status in a file, because Bash forgets the status of a child once a later child gets the same process id.
start() {
    set -m
    (set +em; (set -e; "$1"); echo $? > "$work/$1.status") < /dev/null > "$work/$1.log" 2>&1 &
    running[$1]=$!
    set +m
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
