#!/usr/bin/env bash
# Usage: check.sh [--quick]
#
# Tests the Python SDK. RAFTSMAN_BINARY names the raftsman to test with, PYTHON the Python. Writes nothing into the checkout.
#
# --quick runs every test in tests/, those of the newest Django, and the quick ones of the newest Celery. Without it, the script also
# checks the package, and runs all tests of the oldest and the newest Django and Celery.
set -euo pipefail
case $* in
    --quick) versions=newest celery_options=() ;;
    "") versions="newest oldest" celery_options=(--full) ;;
    *) echo "usage: check.sh [--quick]" >&2; exit 2 ;;
esac
# shellcheck source=sdk/python/check_support/setup.sh
. "$(dirname "$0")/check_support/setup.sh"
cd "$(dirname "$0")"

# This suite comes first, because it starts a cluster before any test, and so fails soonest with a broken server.
DJANGO_VERSIONS=$versions django_tests/check.sh

venv=$(python_env sdk)
# The tests mostly wait, so there are more processes than cores.
"$venv/bin/pytest" -q -p forbid_skips --numprocesses 4 --dist loadfile --basetemp "$work/tests"

[ $# = 1 ] || ./check-package.sh
CELERY_VERSIONS=$versions celery_tests/check.sh "${celery_options[@]}"
echo "Python SDK: ok"
