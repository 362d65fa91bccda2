#!/usr/bin/env bash
# A client that openapi-python-client writes from the served OpenAPI document submits a job and waits for it, on a cluster of the binary
# that is named.
set -euo pipefail
binary=$(realpath "${1:?say which binary}")
tools=${RAFTSMAN_TOOLS:-$HOME/.cache/raftsman/tools}/generated-client
VERSION=0.29.1

if ! "$tools/bin/openapi-python-client" --version 2> /dev/null | grep -q " $VERSION$"; then
    python3 -m venv "$tools"
    "$tools/bin/pip" install --quiet "openapi-python-client==$VERSION"
fi
work=$(mktemp -d)
"$binary" dev --port 0 > "$work/said" &
trap 'kill $!; wait; rm -rf "$work"' EXIT
until grep -q '^Try:' "$work/said"; do kill -0 $!; sleep 0.1; done
url=$(sed -n 's/^ *Console *\(.*\)\/$/\1/p' "$work/said")

# It says what it leaves out, which is nothing but to format what it wrote.
"$tools/bin/openapi-python-client" generate --url "$url/openapi.json" --meta none --output-path "$work/raftsman_client" > "$work/written" 2>&1
if grep -qi 'unable\|cannot\|unsupported\|error' "$work/written"; then cat "$work/written" && exit 1; fi
PYTHONPATH=$work "$tools/bin/python" -B "$(dirname "$0")/../../tests/generated_client.py" "$url"
echo "a client made from openapi.json: ok"
