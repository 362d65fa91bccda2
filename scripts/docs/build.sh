#!/usr/bin/env bash
# Builds the manual as a static site in $CARGO_TARGET_DIR/site (default: target/site). A broken link or anchor fails the build.
# It needs Python 3.15 or later and npm, and installs the generator into the tools directory once.
set -euo pipefail
cd "$(dirname "$0")/../.."

tools=$(scripts/tools/python-env.sh docs)/bin
# The theme expects version 11. This build of Mermaid is one file, without mind maps and formulas.
mermaid=$(scripts/tools/node-env.sh docs)/@mermaid-js/tiny
target=${CARGO_TARGET_DIR:-target}

mkdir -p "$target/site"
site=$(realpath "$target/site")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

"$tools/python" scripts/docs/collect.py "$work"
cp -R scripts/docs/mkdocs.yml scripts/docs/theme "$work"
cp console/icon.svg "$mermaid/dist/mermaid.tiny.js" "$work/theme/assets"
cp "$mermaid/LICENSE" "$work/theme/assets/mermaid-LICENSE.txt"
NO_MKDOCS_2_WARNING=1 "$tools/mkdocs" build --strict --config-file "$work/mkdocs.yml" --site-dir "$site"
"$tools/python" -B scripts/docs/llms.py "$work" "$site"
echo "To read the site, run: python3 -m http.server --bind 127.0.0.1 --directory $site"
