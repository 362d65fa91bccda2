#!/usr/bin/env bash
# Checks each SDK by the linter and type checker of its language: sdk/*/lint.sh, which install what they need beside the other tools.
set -euo pipefail
cd "$(dirname "$0")/../.."
for check in sdk/*/lint.sh; do "$check"; done
