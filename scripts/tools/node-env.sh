#!/usr/bin/env bash
# Usage: node-env.sh NAME
#
# Installs the packages of scripts/tools/node/NAME/package-lock.json outside the checkout, and prints the path of their node_modules.
# To change a version, edit package.json in that folder and run `npm install --package-lock-only` there.
set -euo pipefail
cd "$(dirname "$0")"
if [ $# != 1 ] || [ ! -f "node/$1/package-lock.json" ]; then
    echo "usage: node-env.sh NAME, where NAME is a folder in scripts/tools/node" >&2
    exit 2
fi
# shellcheck source=sdk/typescript/tools.sh
. ../../sdk/typescript/tools.sh
install_locked_packages "node/$1" "$1"
