#!/usr/bin/env bash
# Checks the suite with ruff and mypy.
set -euo pipefail
cd "$(dirname "$0")"
tools=$(../../scripts/tools/python-env.sh conformance)/bin
RUFF_CACHE_DIR=$tools/../ruff "$tools/ruff" check --quiet --config ruff.toml . ../../examples/conformance/builtin
"$tools/mypy" --cache-dir "$tools/../mypy" --no-error-summary ./*.py ../../examples/conformance/builtin/*.py
echo "conformance suite lint: ok"
