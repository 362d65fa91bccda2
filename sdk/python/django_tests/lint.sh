#!/usr/bin/env bash
# Checks the Django integration, the Django example and the examples' fault test with ruff and mypy. Writes nothing into the checkout.
set -euo pipefail
cd "$(dirname "$0")"

venv=$(../../../scripts/tools/python-env.sh lint)
root=$(realpath ../../..)
package=$root/sdk/python/src/raftsman/django example=$root/examples/django-shop harness=$root/tests/examples

export RUFF_CACHE_DIR=$venv/ruff-cache
# For files without a configuration of their own, ruff's rules depend on the current directory.
sources=("$PWD" "$package" "$example" "$harness")
(cd "$root" && "$venv/bin/ruff" check --quiet "${sources[@]}")
(cd "$root" && "$venv/bin/ruff" format --quiet --check --line-length 130 "${sources[@]}")

# The plugin of django-stubs imports the example's settings, which also install the package's models.
export PYTHONDONTWRITEBYTECODE=1 PYTHONPATH=$root/sdk/python/src:$example MYPYPATH=$root/sdk/python/src:$root/sdk/conformance:$root/tests
DATABASE_URL=sqlite://:memory: "$venv/bin/mypy" --config-file mypy.ini --cache-dir "$venv/mypy-cache-django" --no-error-summary \
    "$package" "$example" "$harness" run_suites.py support.py
echo "Django integration lint: ok"
