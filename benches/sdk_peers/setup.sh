#!/usr/bin/env bash
# Installs the peers of the SDK comparison under RAFTSMAN_PEERS, and builds the clients there with this checkout's SDKs. The arguments
# name the languages or `floor`; the default is all. If a step fails, the benchmark skips the systems that need it and names its log.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
sdk=$here/../../sdk

# systems.py looks in the same place.
folder=${RAFTSMAN_PEERS:-$HOME/.cache/raftsman/peers}/sdk
mkdir -p "$folder"
cd "$folder"

python() {
    "$here/../../scripts/tools/python-link.sh" peers venv
}

typescript() {
    cp "$here"/clients/typescript/* .
    rm -rf node_modules/raftsman package-lock.json
    npm install --no-save --no-audit --no-fund --ignore-scripts "./$(npm pack --silent "$sdk/typescript")"
}

go() {
    cp "$here"/clients/go/* .
    ln -sfn "$sdk/go" raftsman
    "$("$sdk/go/find-go.sh")/go" build -mod=mod -buildvcs=false -o client .
}

java() {
    [ libraries -nt "$here/clients/java/pom.xml" ] || {
        rm -rf libraries
        mvn -q -B -f "$here/clients/java/pom.xml" dependency:copy-dependencies -DoutputDirectory="$PWD/libraries"
    }
    rm -rf classes
    javac -Xlint:all,-path -encoding UTF-8 -d classes -cp 'libraries/*' -sourcepath "$sdk/java/raftsman/src/main/java" "$here"/clients/java/*.java \
        "$sdk/java/raftsman/src/main/java/io/github/raftsman/jackson/Jackson2Codec.java"
}

floor() {
    rustc --edition 2024 -C opt-level=3 -o floor "$here/floor.rs"
}

"$here/../python_harness/install-servers.sh"
[ $# -gt 0 ] || set -- python typescript go java floor
for language in "$@"; do
    mkdir -p "$language"
    rm -f "$language/ready"
    # A subshell in the background keeps `set -e` in effect, unlike one in a condition.
    (cd "$language" && "$language" && touch ready) > "$language/setup.log" 2>&1 &
    wait $! || echo "could not set up the $language client; see $folder/$language/setup.log" >&2
done
