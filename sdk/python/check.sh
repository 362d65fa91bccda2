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

# These two suites mostly wait, so they run side by side, and in more processes than there are cores.
venv=$(python_env sdk)
env --default-signal=INT "$venv/bin/pytest" -q -p forbid_skips --numprocesses 4 --dist loadfile --basetemp "$work/tests" > "$work/log" 2>&1 &
unit_tests=$!
status=0
# This suite starts a cluster before any test, so it fails at once with a broken server. SIGINT lets pytest stop its own processes.
DJANGO_VERSIONS=$versions django_tests/check.sh || { status=1; kill -INT "$unit_tests" 2> /dev/null || true; }
wait "$unit_tests" || status=1
cat "$work/log"
[ $status = 0 ] || exit 1

[ $# = 1 ] || ./check-package.sh
CELERY_VERSIONS=$versions celery_tests/check.sh "${celery_options[@]}"
echo "Python SDK: ok"
