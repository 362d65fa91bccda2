#!/usr/bin/env bash
# A client that openapi-python-client writes from the served OpenAPI document submits a job and waits for it, on a cluster of the binary
# that is named.
set -euo pipefail
binary=$(realpath "${1:?say which binary}")
cd "$(dirname "$0")/../.."
python=$(scripts/tools/python-env.sh openapi)/bin/python
PYTHONPATH=tests "$python" -B tests/openapi/generate_client.py "$binary"
echo "a client made from openapi.json: ok"
