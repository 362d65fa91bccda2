#!/usr/bin/env bash
# Usage: test-http-calls.sh RAFTSMAN [--calls N]
#
# Verifies signed calls with the Standard Webhooks libraries for Python and JavaScript, and takes calls to six endpoints through a leader
# kill and a worker deploy. tests/http_calls has the scenarios. Writes nothing into the checkout.
set -euo pipefail

usage="usage: test-http-calls.sh RAFTSMAN [--calls N]"
raftsman=$(command -v "${1:?$usage}") || { echo "test-http-calls: $1 is not an executable; $usage" >&2; exit 2; }
raftsman=$(realpath "$raftsman")
shift
cd "$(dirname "$0")/../.."

python=$(scripts/tools/python-env.sh clients)/bin/python
NODE_PATH=$(scripts/tools/node-env.sh webhooks)

export PYTHONPATH=benches:tests NODE_PATH
"$python" -B tests/http_calls/signatures.py "$raftsman"
"$python" -B tests/http_calls/faults.py "$raftsman" "$@"
echo "http calls: ok"
