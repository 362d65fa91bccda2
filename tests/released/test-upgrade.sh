#!/usr/bin/env bash
# Checks this checkout against its releases (README.md). About four minutes after the builds; `rolling` needs root.
#
#     test-upgrade.sh RAFTSMAN JST [PART...]
#
# The parts are fixtures, rust, rolling and protocol. Default: all.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
root=$(cd "$here/../.." && pwd)
raftsman=$(readlink -f "${1:?usage: test-upgrade.sh RAFTSMAN JST [PART...]}")
jst=$(readlink -f "${2:?usage: test-upgrade.sh RAFTSMAN JST [PART...]}")
parts=("${@:3}")
[[ ${#parts[@]} -gt 0 ]] || parts=(fixtures rust rolling protocol)
releases=(e74a56c 6ee1266)
target=${CARGO_TARGET_DIR:-$root/target}
export PYTHONDONTWRITEBYTECODE=1

work=$(mktemp -d)
dev=
clean_up() {
    local status=$?
    [[ -z $dev ]] || kill "$dev" 2> /dev/null || true
    if [[ $status == 0 ]]; then rm -rf "$work"; else echo "test-upgrade: logs are in $work" >&2; fi
}
trap clean_up EXIT
heading() { printf '\n-- %s (at %d s)\n' "$*" "$SECONDS"; }
fail() { echo "test-upgrade: $*" >&2; exit 1; }

install_java() {
    local missing=() as_root=()
    command -v javac > /dev/null || missing+=(default-jdk-headless)
    command -v mvn > /dev/null || missing+=(maven)
    [[ ${#missing[@]} -gt 0 ]] || return 0
    [[ $(id -u) == 0 ]] || as_root=(sudo)
    "${as_root[@]}" apt-get update -qq
    "${as_root[@]}" env DEBIAN_FRONTEND=noninteractive apt-get install -qq -y --no-install-recommends "${missing[@]}" > /dev/null
}

# Compiles this checkout's Java SDK and LTS adapter into $work/java. It is a subshell because cache.sh takes a lock and sets a trap.
compile_java() (
    cd "$root/sdk/java"
    # shellcheck source=sdk/java/cache.sh
    . ./cache.sh
    maven -pl raftsman,raftsman-lts compile
    mkdir "$work/java"
    cp -r "$out"/raftsman{,-lts}/classes/. "$work/java"
)

# `make test` checks the fixtures of e74a56c, which need no JDK.
fixtures() {
    local release=$here/6ee1266 python=$root/sdk/python/src java=$work/java
    install_java
    compile_java
    heading "6ee1266: its data directories, snapshot and SDK stores, opened by the new server and SDKs"
    "$release/check.py" "$raftsman" --python-sdk "$python" --java-sdk "$java"
    heading "6ee1266: its commands, flags, settings, metrics and routes"
    "$release/surface.py" "$raftsman"
    heading "6ee1266: its SDKs against the new server"
    "$release/python-user.py" "$raftsman"
    "$release/java-user.py" "$raftsman"
    heading "6ee1266: its programs with the new SDKs"
    "$release/python-user.py" "$raftsman" "$python"
    "$release/java-user.py" "$raftsman" "$java"
}

# The programs have the same dependencies and share a target directory, so the SDK is compiled once.
rust() {
    local release program address
    for release in "${releases[@]}"; do
        heading "$release: its Rust program with the new SDK"
        program=$work/sdk-user-$release
        cp -r "$here/$release/sdk-user" "$program"
        sed -i "s|^raftsman = .*|raftsman = { path = \"$root\" }|" "$program/Cargo.toml"
        cp "$root/Cargo.lock" "$program"
        (cd "$program" && CARGO_TARGET_DIR="$target/sdk-user" cargo build --quiet --features exhaustive)
        : > "$program/dev.log"
        "$raftsman" dev --port 0 --data-dir "$program/dev" >> "$program/dev.log" 2>&1 &
        dev=$!
        until address=$(awk '$1 == "JobTrackers" { print $NF }' "$program/dev.log") && [[ -n $address ]]; do
            kill -0 "$dev" 2> /dev/null || fail "raftsman dev exited: $(cat "$program/dev.log")"
            sleep 0.1
        done
        RAFTSMAN_ADDR=$address RAFTSMAN_BINARY=$raftsman timeout 120 "$target/sdk-user/debug/sdk-user"
        kill "$dev" && wait "$dev" || true
        dev=
    done
}

rolling() {
    local release released
    for release in "${releases[@]}"; do
        heading "$release: upgrade, roll back, upgrade again and finish the upgrade, under load"
        released=$("$here/binary.sh" "$release")
        # --time is a minimum: the load continues until the last node has restarted.
        "$jst" run --workload mixed --fault upgrade:at=500,hold=0,aim=all --time 25 --seed 7 \
            --binary "$raftsman" --released "$released" --dir "$work/run-$release" | tee "$work/rolling.log"
        # jst checks the history. It can pass although a fault was skipped or stopped halfway.
        if ! grep -q 'upgraded again, and finished' "$work/rolling.log" || grep -q '^  upgrade: ' "$work/rolling.log"; then
            fail "the rolling upgrade from $release did not complete"
        fi
    done
}

protocol() {
    heading "the protocol"
    "$root/scripts/lint/lint-protocol.sh" breaking
}

for part in "${parts[@]}"; do
    case $part in
        fixtures) fixtures ;;
        rust) rust ;;
        rolling) rolling ;;
        protocol) protocol ;;
        *) fail "unknown part '$part'; use fixtures, rust, rolling or protocol" ;;
    esac
done
heading "passed"
