#!/usr/bin/env bash
# Tests the Celery integration from the built package, on three JobTrackers with TLS and scoped tokens. RAFTSMAN_BINARY is the absolute
# path of raftsman. CELERY_VERSIONS selects versions. Arguments are passed to pytest: --full adds the slow tests and the full sizes.
set -euo pipefail
: "${RAFTSMAN_BINARY:?name the raftsman binary}"
cd "$(dirname "$0")"
versions=${CELERY_VERSIONS:-5.7.0 5.6.3}
# shellcheck source=sdk/python/celery_tests/setup.sh
. ./setup.sh

for version in $versions; do
    venv=$(make_venv "celery-$version" "$python" "${PYTEST[@]}" pytest-xdist==3.8.0 "celery[redis]==$version" django==5.2.20)
    PATH=$venv/bin:$PATH pytest -q --numprocesses 3 --basetemp "$work/$version" "$@"
    echo "Celery $version: ok"
done
