#!/usr/bin/env bash
# Tests the packed SDK in empty projects outside the checkout, on a cluster of RAFTSMAN_BINARY. It does not touch build/, which
# the conformance suite may be using. Arguments select test files: `check.sh worker` runs only tests/worker.test.ts.
# `check.sh --quick` runs all test files, but neither the README's quick start nor the generator of the API reference.
set -euo pipefail
cd "$(dirname "$0")"
quick=
if [ "${1:-}" = --quick ]; then quick=1; shift; fi
is_full() { [ -z "$quick" ] && [ ${#files[@]} = 0 ]; }
files=("$@")
sdk=$PWD
tsc=$sdk/node_modules/.bin/tsc
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
export npm_config_audit=false npm_config_fund=false npm_config_update_notifier=false

# The quick start runs `npm pack`, which builds dist/.
if is_full; then ../conformance/quick_start.py .; else ./build.sh package; fi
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
sentry=$("$sdk/../../scripts/tools/node-env.sh" sentry)
jest=$("$sdk/../../scripts/tools/node-env.sh" nestjs-10)
JEST_MODULES=$jest SENTRY_MODULES=$sentry SDK_DIRECTORY=$sdk PROJECTS_DIRECTORY=$work node tests/run.js "$@"

if is_full; then
    "$sdk/reference.sh" "$work/reference"
    grep -q "Stops taking jobs" "$work/reference/classes/raftsman.Worker.html"
fi
echo "TypeScript SDK: ok"
