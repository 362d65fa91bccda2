#!/usr/bin/env bash
# `build.sh` compiles the conformance driver into build/.
# `build.sh package` compiles the package into dist/, as ESM and as CommonJS. `npm pack` runs it.
set -euo pipefail
cd "$(dirname "$0")"
# shellcheck source=sdk/typescript/tools.sh
. ./tools.sh
link_locked_packages . typescript-sdk

if [ "${1:-}" = package ]; then
    rm -rf dist
    node_modules/.bin/tsc -p tsconfig.package.json --outDir dist/modules --declarationDir dist/esm >&2
    cp dist/modules/worker/isolation/main.mjs dist/esm/worker/isolation
    cp -R dist/esm dist/cjs
    node_modules/.bin/rolldown --config rolldown.config.mjs > /dev/null
    rm -r dist/modules
    echo '{ "type": "commonjs" }' > dist/cjs/package.json
else
    node_modules/.bin/tsc -p conformance
fi
