#!/usr/bin/env bash
# Asks the HTTP API of a throw-away JobTracker all that its OpenAPI document allows, and much that it does not: no 5xx, no answer
# outside its schema, no hang.
#
#     fuzz-http.sh BINARY [SECONDS]      180 seconds unless told; SEED=7 repeats a run
#
# There is no TaskTracker, so nothing that is made up here is run. Not asked: what has a JobTracker call an address that it is
# given, and streams, which never end (tests/server/http_api.rs).
set -euo pipefail
binary=$(readlink -f "${1:?say which binary}")
seconds=${2:-180}
tools=${RAFTSMAN_TOOLS:-$HOME/.cache/raftsman/tools}
port=25870
VERSION=4.32.5

if ! "$tools/schemathesis/bin/schemathesis" --version 2> /dev/null | grep -q "$VERSION"; then
    python3 -m venv "$tools/schemathesis"
    "$tools/schemathesis/bin/pip" install --quiet "schemathesis==$VERSION"
fi
work=$(mktemp -d)
listen=(--listen-client "127.0.0.1:$port" --listen-peer "127.0.0.1:$((port + 1))")
"$binary" jobtracker --node-name n1 --data-dir "$work/n1" "${listen[@]}" > "$work/log" 2>&1 &
jobtracker=$!
trap 'kill $jobtracker 2> /dev/null; wait $jobtracker 2> /dev/null; rm -rf "$work"' EXIT
"$binary" --addr 127.0.0.1:$port --patience 30s cluster init

cd "$work"
# One worker: with two, Python 3.11 now and then fails in its own parser.
"$tools/schemathesis/bin/schemathesis" run "http://127.0.0.1:$port/openapi.json" \
    --checks not_a_server_error,status_code_conformance,content_type_conformance,response_schema_conformance \
    --phases examples,coverage,fuzzing --max-time "$seconds" --request-timeout 65 --workers 1 --continue-on-failure \
    --exclude-operation-id AddNode --exclude-operation-id Init \
    --exclude-operation-id-regex '^(TailLogs|Subscribe|ExportLog|SaveSnapshot)' ${SEED:+--seed "$SEED"}
kill -0 $jobtracker || { echo "the JobTracker has ended: $(tail -n 3 "$work/log")" >&2; exit 1; }
