#!/usr/bin/env bash
# Checks the sources and tests of the TypeScript SDK with strict tsc, and with biome's linter and formatter.
set -euo pipefail
cd "$(dirname "$0")"
# shellcheck source=sdk/typescript/tools.sh
. ./tools.sh
link_locked_packages . typescript-sdk
node_modules/.bin/tsc
node_modules/.bin/biome check --error-on-warnings
(cd ../../benches/sdk_peers/clients/typescript && "$OLDPWD/node_modules/.bin/biome" lint --error-on-warnings client.mjs)
(cd ../../benches/sweep/programs/typescript && "$OLDPWD/node_modules/.bin/biome" lint --error-on-warnings ./*.mjs)
echo "TypeScript lint: ok"
