#!/usr/bin/env bash
# Downloads Celery's source package, and compares its integration tests on Raftsman and on Redis. RAFTSMAN_BINARY names the raftsman
# to test with. Arguments are passed to pytest.
set -euo pipefail
# shellcheck source=sdk/python/celery_tests/setup.sh
. "$(dirname "$0")/../setup.sh"

VERSION=$(sed -n 's/^celery==//p' "$root/scripts/tools/python/locks/celery-upstream.txt")
# The hash of that version's source package.
SHA256=6a5dfcf6662287204f009a02002b9e66c83d4105e47ebabdc7079108772fc6f0
venv=$(python_env celery-upstream)
echo "celery==$VERSION --hash=sha256:$SHA256" > "$work/source.txt"
python3 -m pip download --quiet --disable-pip-version-check --no-deps --no-binary celery --dest "$work" --requirement "$work/source.txt"
tar -xzf "$work/celery-$VERSION.tar.gz" -C "$work"
# This test clears its flag after `delay`, which races with the worker that sets it. Swapping the two lines removes the race.
sed -i '/def test_replaced_task_nesting_level_0/,/assert res/ { /\.delay()/ { h; N; s/.*\n//; G } }' \
    "$work/celery-$VERSION/t/integration/test_tasks.py"
"$venv/bin/python" upstream/compare.py "$work/celery-$VERSION" "$@"
