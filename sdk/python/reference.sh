#!/usr/bin/env bash
# Writes the API reference, made from the docstrings, into a directory.
set -euo pipefail
output=$(realpath -m "${1:?which directory?}")
cd "$(dirname "$0")"

tools=$(../../scripts/tools/python-env.sh sdk)/bin
PYTHONDONTWRITEBYTECODE=1 PYTHONPATH=src "$tools/pdoc" --docformat markdown --no-show-source --output-directory "$output" \
    raftsman raftsman.testing raftsman.dev raftsman.worker raftsman.otel raftsman.django
echo "$output/raftsman.html"
