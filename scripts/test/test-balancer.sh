#!/usr/bin/env bash
# Usage: test-balancer.sh RAFTSMAN [--pauses N] [--seed N]
#
# Takes workers of all five SDKs and of Celery through leader pauses behind the manual's nginx. tests/balancer has the scenario.
set -euo pipefail

usage="usage: test-balancer.sh RAFTSMAN [--pauses N] [--seed N]"
raftsman=$(command -v "${1:?$usage}") || { echo "test-balancer: $1 is not an executable; $usage" >&2; exit 2; }
raftsman=$(realpath "$raftsman")
shift
cd "$(dirname "$0")/../.."

DRIVERS=(examples/conformance sdk/go sdk/java sdk/python sdk/typescript)
CARGO_TARGET_DIR=$(realpath -m "${CARGO_TARGET_DIR:-target}")
PATH=$(sdk/go/find-go.sh):$PATH
export CARGO_TARGET_DIR

"$(scripts/tools/python-env.sh conformance)/bin/python" -B sdk/conformance/run.py --build "${DRIVERS[@]}"
python=$(scripts/tools/python-env.sh celery)/bin/python
export PYTHONPATH=$PWD/tests:$PWD/sdk/conformance:$PWD/sdk/python/src
exec "$python" -B tests/balancer/pauses.py "$raftsman" "${DRIVERS[@]}" "$@"
