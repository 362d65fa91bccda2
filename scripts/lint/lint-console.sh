#!/usr/bin/env bash
# Usage: lint-console.sh [--fix]
# Checks the console: its JSDoc types with tsc, against the API types generated from docs/openapi.json, and its format and lints
# with Biome. It also rejects import cycles. --fix applies the format instead. Building the console needs none of these tools.
set -euo pipefail
cd "$(dirname "$0")/../.."

# The formatter wraps at 120 columns, but leaves templates and comments as they are.
COLUMNS_MAX=160

# shellcheck source=sdk/typescript/tools.sh
. sdk/typescript/tools.sh
# The console and the TypeScript SDK share one version of tsc and of Biome.
tools=$(install_locked_packages sdk/typescript typescript-sdk)/.bin
link_locked_packages console console

biome() {
    "$tools/biome" "$@" --config-path=scripts/lint/biome.json console/{app,components,pages,locales}
}

case "$*" in
    "") ;;
    --fix) biome format --write console/*.css; exit ;;
    *) echo "Usage: $0 [--fix]" >&2; exit 2 ;;
esac

generator=$(scripts/tools/node-env.sh openapi)/.bin/openapi-typescript
"$generator" docs/openapi.json --output console/node_modules/openapi.d.ts > /dev/null

"$tools/tsc" -p console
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
