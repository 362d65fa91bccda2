#!/usr/bin/env bash
# Rewrites recording.jsonl. It builds the typed jobs of the conformance drivers against the SDKs of this release, and observes which bytes
# they write and decode. Run `make test-sdk` first, which builds the current drivers.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
root=$(cd "$here/../../../.." && pwd)
export CARGO_TARGET_DIR=${CARGO_TARGET_DIR:-$root/target}

main() {
    work=$(mktemp -d)
    trap 'rm -rf "$work"' EXIT
    mkdir "$work"/{release,go,java,python,rust,typescript}
    git -C "$root" archive 11ab109 | tar -x -C "$work/release"
    for language in go java python rust typescript; do (cd "$work/$language"; "build_$language"); done
    python3 -B "$root/sdk/conformance/real_cluster.py" "$("$here/../../binary.sh" 11ab109)" --record "$work" \
        "$root"/sdk/{go,java,python,typescript} "$root/examples/conformance"
}

build_go() {
    local package=$work/release/sdk/go/values
    mkdir -p "$package"
    cp "$here/driver.go" "$package"
    # The module's path may have changed since this release.
    sed 's|"github.com/.*/sdk/go"|"github.com/raftsman/raftsman/sdk/go"|' "$root/sdk/go/driver/typed.go" > "$package/typed.go"
    "$("$root/sdk/go/find-go.sh")/go" build -C "$package" -buildvcs=false -o "$PWD/driver"
    declare_driver ./driver
}

build_java() {
    local libraries="${RAFTSMAN_JAVA_CACHE:-$HOME/.cache/raftsman/java}/driver-libraries/*" sources=$work/release/sdk/java/raftsman/src/main/java
    javac -encoding UTF-8 -d . -cp "$libraries" -sourcepath "$sources" "$sources"/io/github/raftsman/{*,jackson/Jackson2Codec}.java \
        "$here/Driver.java" "$root/sdk/java/conformance/io/github/raftsman/TypedJobs.java"
    declare_driver java -XX:TieredStopAtLevel=1 -cp ".:$libraries" io.github.raftsman.Driver
}

build_python() {
    cp -r "$here/driver.py" "$root/sdk/python/conformance_values.py" "$work/release/sdk/python/src/raftsman" .
    declare_driver python3 driver.py
}

build_rust() {
    mkdir src
    cp "$here/driver.rs" src/main.rs
    cp "$root/examples/conformance/typed_jobs.rs" src
    cp ../release/Cargo.lock .
    sed -e 's|^raftsman = .*|raftsman = { path = "../release" }|' -e 's|"sdk-user"|"released-values"|' "$here/../sdk-user/Cargo.toml" > Cargo.toml
    cargo build --quiet --target-dir "$CARGO_TARGET_DIR/sdk-user"
    declare_driver "$CARGO_TARGET_DIR/sdk-user/debug/released-values"
}

build_typescript() {
    local package=$work/release/sdk/typescript
    cp "$here/driver.ts" "$root/sdk/typescript/conformance/typed.ts" "$package/conformance"
    "$package/build.sh"
    declare_driver node "$package/build/conformance/driver.js"
}

# Writes the conformance.json of the current folder. The arguments are the driver's command.
declare_driver() {
    python3 -c 'import json, sys; print(json.dumps({"name": sys.argv[1], "run": sys.argv[2:]}))' "released-${PWD##*/}" "$@" > conformance.json
}

# A shell that sources this file can build the drivers separately.
if [[ ${BASH_SOURCE[0]} == "$0" ]]; then main; fi
