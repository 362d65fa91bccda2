#!/usr/bin/env bash
# Tests the Celery integration from the built package, on three JobTrackers with TLS and scoped tokens. RAFTSMAN_BINARY names the
# raftsman to test with. CELERY_VERSIONS is `newest`, `oldest` or, by default, both. Arguments are passed to pytest: --full adds the
# tests without the marker `quick`, and the full sizes.
set -euo pipefail
versions=${CELERY_VERSIONS:-newest oldest}
# shellcheck source=sdk/python/celery_tests/setup.sh
. "$(dirname "$0")/setup.sh"

for version in $versions; do
    case $version in
        newest) venv=$(python_env celery) ;;
        oldest) venv=$(python_env celery-oldest) ;;
        *) echo "invalid version $version in CELERY_VERSIONS; use newest or oldest" >&2; exit 2 ;;
    esac
    # The tests mostly wait, and some for minutes, so an idle process takes tests from a busy one.
    PATH=$venv/bin:$PATH pytest -q -p forbid_skips --numprocesses 4 --dist worksteal --basetemp "$work/$version" "$@"
    echo "$version Celery: ok"
done
