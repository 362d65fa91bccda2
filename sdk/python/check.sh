#!/usr/bin/env bash
# Tests the Python SDK: its rules, the README's first job, and the package in a fresh environment, as a user would install it from a
# folder and from git. RAFTSMAN_BINARY names the raftsman to test with, PYTHON the Python. Writes nothing into the checkout.
# `check.sh --quick` runs only the QUICK_TESTS.
set -euo pipefail
cd "$(dirname "$0")"

PYTHON=${PYTHON:-python3}
PACKAGES=(pytest==9.2.0 pytest-timeout==2.4.0 pydantic==2.14.4 django==6.1.4 pytest-xdist==3.9.0 mypy==2.5.0 opentelemetry-sdk==1.46.2
    sentry-sdk==3.1.0)
QUICK_TESTS=(tests/test_{failure_handlers_cluster,gates_cluster,workflows_cluster,checkpoints,gates,middleware,receive_any,recording,secrets,stops,values,workflows}.py
    tests/test_stopped_loops.py tests/values)
RAFTSMAN_BINARY=$(command -v "${RAFTSMAN_BINARY:-raftsman}") || { echo "which raftsman? name it in RAFTSMAN_BINARY"; exit 1; }
RAFTSMAN_BINARY=$(realpath "$RAFTSMAN_BINARY")
version=$("$PYTHON" -c 'import sys; print("%d.%d" % sys.version_info[:2])')
TOOLS=${RAFTSMAN_TOOLS:-$HOME/.cache/raftsman/tools}/python-check-$version
export RAFTSMAN_BINARY PYTHONDONTWRITEBYTECODE=1 PIP_DISABLE_PIP_VERSION_CHECK=1

if [ "$(cat "$TOOLS/installed" 2> /dev/null)" != "${PACKAGES[*]}" ]; then
    rm -rf "$TOOLS"
    "$PYTHON" -m venv "$TOOLS"
    "$TOOLS/bin/pip" install --quiet "${PACKAGES[@]}"
    echo "${PACKAGES[*]}" > "$TOOLS/installed"
fi

work=$(mktemp -d)
trap 'kill $(jobs -p) 2> /dev/null || true; rm -rf "$work"' EXIT

if [ "${1:-}" = --quick ]; then
    "$TOOLS/bin/pytest" -q --exitfirst --basetemp "$work/tests" "${QUICK_TESTS[@]}"
    exit
fi

# The tests mostly wait, so they run in several processes while the package is built.
"$TOOLS/bin/pytest" -q --numprocesses 4 --dist loadfile --basetemp "$work/tests" > "$work/rules" 2>&1 &
rules=$!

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
repository=$(git rev-parse --show-toplevel)
"$PYTHON" -m venv --without-pip "$work/fresh"
install() { "$TOOLS/bin/pip" --python "$work/fresh/bin/python" install --quiet "$@"; }
greet() { (cd "$work" && "$work/fresh/bin/python" -m pytest -q -p no:cacheprovider "$@" test_shop.py); }
install "$PWD" "${PACKAGES[0]}"
awk '/^```python/ { inside = 1; next } inside && /^```/ { exit } inside' README.md > "$work/quick_start.py"
greet
"$work/fresh/bin/raftsman-worker" --help > /dev/null
install --force-reinstall --no-deps "git+file://$repository#subdirectory=sdk/python"
greet -k greeting
RAFTSMAN_BINARY=/nowhere/raftsman greet -rs | grep "SKIPPED.*name it in RAFTSMAN_BINARY"
[ -f "$(echo "$work"/fresh/lib/python*/site-packages/raftsman/py.typed)" ]

./reference.sh "$work/reference" > "$work/pdoc" 2>&1 || { cat "$work/pdoc"; exit 1; }
if grep "^Warn" "$work/pdoc"; then exit 1; fi
grep -q "JobClient" "$work/reference/raftsman.html"

wait "$rules" || { cat "$work/rules"; exit 1; }
sed -n '/ slowest /,$p' "$work/rules"
django_tests/check.sh
CELERY_VERSIONS=5.7.0 celery_tests/check.sh
echo "Python SDK: ok"
