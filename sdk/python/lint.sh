#!/usr/bin/env bash
# Checks the Python SDK by ruff and mypy. Installs them beside the other tools, and writes nothing into the checkout.
set -euo pipefail
cd "$(dirname "$0")"

TOOLS=$(../../scripts/tools/python-env.sh lint)
export RUFF_CACHE_DIR=$TOOLS/ruff-cache
# The Django integration has its own script, which installs Django.
django=src/raftsman/django,django_tests
"$TOOLS/bin/ruff" check --quiet --exclude "$django" .
"$TOOLS/bin/ruff" format --quiet --check --exclude "$django" .
"$TOOLS/bin/mypy" --strict --cache-dir "$TOOLS/mypy-cache" --no-error-summary --exclude src/raftsman/django/ \
    src tests check_support conformance_*.py
MYPYPATH=src:celery_tests:../conformance "$TOOLS/bin/mypy" --cache-dir "$TOOLS/mypy-cache" --no-error-summary celery_tests/upstream
django_tests/lint.sh
echo "Python SDK lint: ok"
