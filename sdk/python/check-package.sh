#!/usr/bin/env bash
# Runs the README's first job with the package in a fresh environment, as a user would install it from a folder and from git, and builds
# the API reference. RAFTSMAN_BINARY names the raftsman to test with.
set -euo pipefail
# shellcheck source=sdk/python/check_support/setup.sh
. "$(dirname "$0")/check_support/setup.sh"
cd "$(dirname "$0")"
unset PYTHONPATH

# As a stranger: nothing of this folder is there but what the package has.
cat > "$work/test_shop.py" << 'PYTHON'
import subprocess
import sys

from raftsman import JobClient, TaskTracker

tracker = TaskTracker()


@tracker.job("greet")
def greet(name: str) -> str:
    return f"hello {name}"


def test_greeting(raftsman_cluster):
    with tracker:
        assert JobClient().submit(greet, "ann").result(timeout=20) == "hello ann"


def test_quick_start(raftsman_cluster):
    assert subprocess.check_output([sys.executable, "quick_start.py"], text=True, timeout=50) == "hello ann\n"
PYTHON
"${PYTHON:-python3}" -m venv "$work/fresh"
install() { "$work/fresh/bin/pip" install --quiet --disable-pip-version-check --no-compile "$@"; }
greet() { (cd "$work" && "$work/fresh/bin/python" -m pytest -q -p no:cacheprovider "$@" test_shop.py); }
install "$PWD" pytest --constraint "$root/scripts/tools/python/locks/sdk.txt"
awk '/^```python/ { inside = 1; next } inside && /^```/ { exit } inside' README.md > "$work/quick_start.py"
greet
"$work/fresh/bin/raftsman-worker" --help > /dev/null
install --force-reinstall --no-deps "git+file://$root#subdirectory=sdk/python"
greet -k greeting
RAFTSMAN_BINARY=/nowhere/raftsman greet -rs | grep "SKIPPED.*name it in RAFTSMAN_BINARY"
[ -f "$(echo "$work"/fresh/lib/python*/site-packages/raftsman/py.typed)" ]

./reference.sh "$work/reference" > "$work/pdoc" 2>&1 || { cat "$work/pdoc"; exit 1; }
if grep "^Warn" "$work/pdoc"; then exit 1; fi
grep -q "JobClient" "$work/reference/raftsman.html"

echo "Python package: ok"
