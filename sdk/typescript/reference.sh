#!/usr/bin/env bash
# Generates the API reference from the doc comments: `reference.sh DIRECTORY`. It fails if a public name has no comment.
set -euo pipefail
output=$(mkdir -p "${1:?usage: reference.sh DIRECTORY}" && cd "$1" && pwd)
cd "$(dirname "$0")"
# shellcheck source=sdk/typescript/tools.sh
. ./tools.sh
link_locked_packages . typescript-sdk
# TypeDoc needs the JavaScript API of the compiler, which TypeScript 7 does not have, so it gets its own TypeScript 6.
modules=$(../../scripts/tools/node-env.sh typedoc)
"$modules/.bin/typedoc" --options typedoc.json --out "$output"
echo "The API reference is in $output/index.html"
