#!/usr/bin/env bash
# `build.sh` compiles the conformance driver into build/.
# `build.sh package` compiles the package into dist/, as ESM and as CommonJS. `npm pack` runs it.
set -euo pipefail
cd "$(dirname "$0")"
# shellcheck source=sdk/typescript/tools.sh
. ./tools.sh
link_dev_dependencies

if [ "${1:-}" = package ]; then
    rm -rf dist
    node_modules/.bin/tsc -p tsconfig.package.json --outDir dist/esm >&2
    node_modules/.bin/tsc -p tsconfig.package.json --outDir dist/cjs --module commonjs --moduleResolution bundler --noCheck >&2
    echo '{ "type": "commonjs" }' > dist/cjs/package.json
else
    node_modules/.bin/tsc -p conformance
fi
