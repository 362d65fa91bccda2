#!/usr/bin/env bash
# Tests the packed SDK in empty projects outside the checkout, on a cluster of RAFTSMAN_BINARY. It does not touch build/, which
# the conformance suite may be using. Arguments select test files: `check.sh worker` runs only tests/worker.test.ts.
# `check.sh --quick` runs the QUICK_TESTS.
set -euo pipefail
cd "$(dirname "$0")"
QUICK_TESTS=(admin arguments batching checkpoints client endings error-origin fail-store failures fake-timers package replay run-job stops values)
if [ "${1:-}" = --quick ]; then set -- "${QUICK_TESTS[@]}"; fi
# shellcheck source=sdk/typescript/tools.sh
. ./tools.sh
sdk=$PWD
tsc=$sdk/node_modules/.bin/tsc
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
export npm_config_audit=false npm_config_fund=false npm_config_update_notifier=false

# The quick start runs `npm pack`, which builds dist/.
if [ $# = 0 ]; then ../conformance/quick_start.py .; else ./build.sh package; fi
tarball=$work/$(npm pack --silent --ignore-scripts --pack-destination "$work")

# Compiles the current directory with the options in the arguments.
compile() {
    echo '{"compilerOptions": {"strict": true, "target": "es2026", "module": "nodenext", "types": ["node"]}}' > tsconfig.json
    "$tsc" --typeRoots "$sdk/node_modules/@types" "$@"
}

for type in module commonjs; do
    mkdir "$work/$type"
    cd "$work/$type"
    echo "{\"type\": \"$type\"}" > package.json
    npm install --silent --offline "$tarball"
    cp "$sdk/tests/programs/application.ts" "$sdk/tests/programs/types.ts" .
    compile
done

# The tests find the SDK in the parent project, and the development dependencies through the link.
mkdir -p "$work/module/suite/guide"
cd "$work/module/suite"
cp -R "$sdk/tests" .
ln -s "$sdk/node_modules" node_modules
ln -s "$sdk/node_modules/@nestjs" ../node_modules/@nestjs
# The NestJS page shows parts of this application.
cp tests/nestjs/database.ts guide
# Each `ts` block of the guide becomes a file. A first line such as `// jobs.ts` names it, so that other blocks can import it.
awk '/^```ts$/ { getline; file = "guide/" ($0 ~ /^\/\/ [a-z]+\.ts$/ ? $2 : "block" ++count ".ts") } /^```/ { file = "" } file { print > file }' \
    "$sdk/README.md" "$sdk"/docs/*.md
compile --skipLibCheck --experimentalDecorators --emitDecoratorMetadata
if [[ $# == 0 || " $* " == *" sentry "* ]]; then sentry=$(install_packages @sentry/node@11.31.0); fi
if [[ $# == 0 || " $* " == *" jest "* ]]; then
    jest=$(install_packages @nestjs/{common,core,platform-express,testing}@10.4.22 @nestjs/terminus@10.3.0 jest@29.7.0 typescript@5.9.3)
fi
JEST_MODULES=${jest:-} SENTRY_MODULES=${sentry:-} SDK_DIRECTORY=$sdk PROJECTS_DIRECTORY=$work node tests/run.js "$@"

if [ $# = 0 ]; then
    "$sdk/reference.sh" "$work/reference"
    grep -q "Stops taking jobs" "$work/reference/classes/raftsman.Worker.html"
fi
echo "TypeScript SDK: ok"
