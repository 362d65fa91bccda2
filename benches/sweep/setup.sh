#!/usr/bin/env bash
# Builds the sweep's programs under RAFTSMAN_PEERS with this checkout's SDKs, and installs Celery there. The arguments name the steps; the
# default is all. If a step lacks its toolchain, the benchmark skips its rows and quotes the last line of its log. Other failures are errors.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
sdk=$here/../../sdk
UNAVAILABLE=69

# languages.py looks in the same place.
folder=${RAFTSMAN_PEERS:-$HOME/.cache/raftsman/peers}/sweep
mkdir -p "$folder"
cd "$folder"

needs() {
    for tool in "$@"; do
        type -P "$tool" || { echo "$tool is not installed"; exit $UNAVAILABLE; }
    done
}

celery() {
    "$here/../../scripts/tools/python-link.sh" celery venv
}

typescript() {
    needs node npm
    # The package.json of the SDK comparison adds BullMQ.
    cp "$here"/programs/typescript/* "$here/../sdk_peers/clients/typescript/package.json" .
    rm -rf node_modules/raftsman package-lock.json
    package=$(npm pack --silent "$sdk/typescript")
    npm install --no-save --no-audit --no-fund --ignore-scripts "./$package"
}

go() {
    tools=$("$sdk/go/find-go.sh") || exit $UNAVAILABLE
    "$tools/go" build -C "$sdk/go" -o "$PWD/program" "$here/programs/go/main.go"
}

java() {
    needs java javac jar
    rm -rf classes
    javac -encoding UTF-8 -d classes -sourcepath "$sdk/java/raftsman/src/main/java" "$here/programs/java/Program.java"
    jar --create --file program.jar --main-class Program -C classes .
}

[ $# -gt 0 ] || set -- celery typescript go java
for step in "$@"; do
    mkdir -p "$step"
    rm -f "$step/ready"
    # A subshell in the background keeps `set -e` in effect, unlike one in a condition.
    (cd "$step" && "$step" && touch ready) > "$step/setup.log" 2>&1 &
    wait $! || [ $? -eq $UNAVAILABLE ] || { echo "the step $step failed; see $folder/$step/setup.log" >&2; exit 1; }
done
