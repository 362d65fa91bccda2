#!/usr/bin/env bash
# Checks the types of the Python test kit and of the programs that use it. Each SDK's lint.sh covers its own Python code.
set -euo pipefail
cd "$(dirname "$0")/../.."
tools=$(sdk/conformance/venv.sh)

check() { MYPYPATH=tests "$tools/mypy" --strict --cache-dir "$tools/../mypy" --no-error-summary "$@"; }

check tests/python_kit tests/containers/{api_server,init_process,overrides}.py tests/openapi/{fuzz,generate_client}.py
check benches/realistic benches/sweep/{,suites/}*.py benches/{cron_lateness,outbox,sdk_peers}/*.py benches/{dns_failover,follow_log,health,http_calls,list_memory,stalls,unfit_leader,versions}.py
MYPYPATH=sdk/python/src "$tools/mypy" --strict --cache-dir "$tools/../mypy" --no-error-summary --ignore-missing-imports benches/sdk_peers/clients/python
MYPYPATH=sdk/python/src "$tools/mypy" --strict --cache-dir "$tools/../mypy" --no-error-summary benches/sweep/programs/python/program.py
MYPYPATH=tests:sdk/python/src "$tools/mypy" --strict --cache-dir "$tools/../mypy" --no-error-summary benches/checkpoints
MYPYPATH=tests:benches "$tools/mypy" --strict --cache-dir "$tools/../mypy" --no-error-summary --ignore-missing-imports tests/http_calls
MYPYPATH=tests:benches "$tools/mypy" --strict --cache-dir "$tools/../mypy" --no-error-summary --ignore-missing-imports tests/outbox
check benches/idle_workers/run.py benches/python_harness
check tests/released/*.py
MYPYPATH=sdk/python/src "$tools/mypy" --strict --cache-dir "$tools/../mypy" --no-error-summary tests/released/three-nodes/*.py
check packaging/*.py packaging/rehearsal/*.py
check scripts/docs/*.py
MYPYPATH=sdk/python/src "$tools/mypy" --strict --cache-dir "$tools/../mypy" --no-error-summary jepsen-style-tests/programs/python
echo "mypy: ok"
