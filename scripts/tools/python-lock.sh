#!/usr/bin/env bash
# Usage: python-lock.sh [--upgrade | --upgrade-package NAME]
#
# Writes python/locks from python/pyproject.toml. Without an option, it keeps the locked versions that still fit. --upgrade moves every
# package to its latest release. The locks are requirements files, because uv.lock would name the registry that was used.
set -euo pipefail
# shellcheck source=scripts/tools/python-uv.sh
. "$(dirname "$0")/python-uv.sh"
project=scripts/tools/python/pyproject.toml

groups=$("$PYTHON" -c 'import sys, tomllib; print(*tomllib.load(sys.stdin.buffer)["dependency-groups"])' < "$project")
for group in $groups; do
    [[ $group != part-* ]] || continue
    uv pip compile --quiet --universal --python-version "$(< .python-version)" --no-annotate \
        --custom-compile-command scripts/tools/python-lock.sh --group "$project:$group" --output-file "$LOCKS/$group.txt" "$@"
done
