#!/usr/bin/env bash
# Runs the linter and type checker of each SDK: sdk/*/lint.sh. They run concurrently, because a first run mostly waits for downloads.
set -euo pipefail
cd "$(dirname "$0")/../.."
logs=$(mktemp -d)
trap 'rm -rf "$logs"' EXIT

checks=(sdk/*/lint.sh) pids=() status=0
for index in "${!checks[@]}"; do
    "${checks[index]}" > "$logs/$index" 2>&1 &
    pids+=($!)
done
for index in "${!checks[@]}"; do
    wait "${pids[index]}" || { status=1; echo "FAILED ${checks[index]}:"; }
    cat "$logs/$index"
done
exit $status
