#!/usr/bin/env bash
# Lints proto/ with buf (buf.yaml). With the argument `breaking`, it checks proto/ for breaking changes since the previous release instead.
set -euo pipefail
cd "$(dirname "$0")/../.."

buf=$(scripts/tools/node-env.sh buf)/.bin/buf

if [[ ${1:-} == breaking ]]; then
    for release in tests/released/*/proto; do
        "$buf" breaking proto --against "$release"
        echo "buf breaking: no breaking change since $(basename "$(dirname "$release")")"
    done
else
    "$buf" lint
    echo "buf lint: ok"
fi
