#!/usr/bin/env bash
# Usage: lint-console.sh [--fix]
# Checks the console: its JSDoc types with tsc, against the API types generated from docs/openapi.json, and its format and lints
# with Biome. It also rejects import cycles. --fix applies the format instead. Building the console needs none of these tools.
set -euo pipefail
cd "$(dirname "$0")/../.."

OPENAPI_TYPESCRIPT=7.13.0
# openapi-typescript needs the compiler API of TypeScript 5, so it has its own directory.
GENERATOR_TYPESCRIPT=5.9.3
# The formatter wraps at 120 columns, but leaves templates and comments as they are.
COLUMNS_MAX=160
TOOLS=${RAFTSMAN_TOOLS:-$HOME/.cache/raftsman/tools}/console

packages=()
while read -r package; do packages+=("$package"); done < <(
    node -p 'Object.entries(require("./console/package.json").devDependencies).map((entry) => entry.join("@")).join("\n")')

# Usage: install_packages DIRECTORY PACKAGE...
install_packages() {
    local directory=$1
    shift
    [ "$(cat "$directory/installed" 2> /dev/null)" != "$*" ] || return 0
    mkdir -p "$directory"
    npm install --silent --no-audit --no-fund --no-save --prefix "$directory" "$@"
    echo "$*" > "$directory/installed"
}

biome() {
    "$TOOLS/node_modules/.bin/biome" "$@" --config-path=scripts/lint/biome.json console/{app,components,pages,locales}
}

install_packages "$TOOLS" "${packages[@]}"
# The link lets tsc and editors find the packages. It is not needed after `npm install` in console/.
[ -d console/node_modules ] || ln -sfn "$TOOLS/node_modules" console/node_modules
case "$*" in
    "") ;;
    --fix) biome format --write console/*.css; exit ;;
    *) echo "Usage: $0 [--fix]" >&2; exit 2 ;;
esac

install_packages "$TOOLS-api" "openapi-typescript@$OPENAPI_TYPESCRIPT" "typescript@$GENERATOR_TYPESCRIPT"
"$TOOLS-api/node_modules/.bin/openapi-typescript" docs/openapi.json --output console/node_modules/openapi.d.ts > /dev/null

"$TOOLS/node_modules/.bin/tsc" -p console
# Biome's noExplicitAny does not read JSDoc. The pattern matches the word where a type can stand, and not in prose.
if grep -rnE '([{<(,:|&[]|=>) *any *([]}>),|&[]|$)' console/{app,components,pages,locales}; then
    echo "These lines use the type any. Use a type of console/app/types.d.ts, or unknown." >&2
    exit 1
fi
echo "console types: ok"

biome format console/*.css || { echo "To format the console, run $0 --fix." >&2; exit 1; }
# Each translation stays on one line, so the locales are exempt.
if LC_ALL=C.UTF-8 grep -rnE "^.{$COLUMNS_MAX}." console/{app,components,pages,*.css}; then
    echo "These lines exceed $COLUMNS_MAX columns. Break them by hand." >&2
    exit 1
fi
echo "console format: ok"

node scripts/lint/console-cycles.mjs
biome lint --error-on-warnings
echo "console lint: ok"
