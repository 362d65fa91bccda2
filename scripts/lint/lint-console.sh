#!/usr/bin/env bash
# Checks the console's JavaScript: its types, which stand in comments, with tsc, and its ways with biome. Nobody needs either
# to build or to change the console.
set -euo pipefail
cd "$(dirname "$0")/../.."

TYPESCRIPT=7.1.2
BIOME=2.6.11
TOOLS=${RAFTSMAN_TOOLS:-$HOME/.cache/raftsman/tools}/console

# The types of what console/vendor has, in the same versions.
packages=("typescript@$TYPESCRIPT" "@biomejs/biome@$BIOME")
while read -r package; do packages+=("$package"); done < <(
    awk -F ' *[|] *' '$2 ~ /^`/ { print $3 "@" $4 }' console/vendor/README.md | sort -u)

wanted="${packages[*]}"
if [ "$(cat "$TOOLS/installed" 2> /dev/null)" != "$wanted" ]; then
    command -v npm > /dev/null || { echo "SKIPPED the console: there is no npm"; exit 0; }
    mkdir -p "$TOOLS"
    npm install --silent --no-audit --no-fund --no-save --prefix "$TOOLS" "${packages[@]}"
    echo "$wanted" > "$TOOLS/installed"
fi

types() { printf '"%s": ["%s/node_modules/%s"]' "$1" "$TOOLS" "$1"; }
cat > "$TOOLS/tsconfig.json" << END
{
  "compilerOptions": {
    "allowJs": true, "checkJs": true, "noEmit": true, "strict": true, "noUnusedLocals": true, "noUnusedParameters": true,
    "target": "esnext", "module": "esnext", "moduleResolution": "bundler", "lib": ["esnext", "dom", "dom.iterable"],
    "types": [], "skipLibCheck": true,
    "paths": { $(types preact), $(types preact/hooks), $(types @preact/signals), $(types htm), $(types @dagrejs/dagre) }
  },
  "include": ["$PWD/console/app", "$PWD/console/pages", "$PWD/console/components", "$PWD/console/locales"]
}
END
"$TOOLS/node_modules/.bin/tsc" -p "$TOOLS/tsconfig.json"
echo "console types: ok"

echo '{ "formatter": { "enabled": false }, "assist": { "enabled": false } }' > "$TOOLS/biome.json"
"$TOOLS/node_modules/.bin/biome" lint --error-on-warnings --config-path="$TOOLS" console/{app,components,pages,locales}
echo "console lint: ok"
