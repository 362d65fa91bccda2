#!/usr/bin/env bash
# Usage: fuzz-http.sh BINARY [SECONDS]
#
# Installs Schemathesis and runs tests/openapi/fuzz.py, by default for 180 seconds. SEED=7 repeats a run.
set -euo pipefail
binary=$(readlink -f "${1:?say which binary}")
seconds=${2:-180}
cd "$(dirname "$0")/../.."
python=$(scripts/tools/python-env.sh openapi)/bin/python
PYTHONPATH=tests exec "$python" -B tests/openapi/fuzz.py "$binary" "$seconds" ${SEED:+--seed "$SEED"}
