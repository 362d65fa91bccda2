#!/usr/bin/env bash
# Checks the types of all Python programs that no SDK's lint.sh covers. A new file is found once git tracks it.
set -euo pipefail
cd "$(dirname "$0")/../.."
tools=$(scripts/tools/python-env.sh lint)

EXCLUDED=(
    # The scripts sdk/*/lint.sh check these.
    sdk examples/conformance examples/django-shop tests/examples
    # What a release has stored is never changed.
    'tests/released/*/inputs/*'
    # These have no type annotations, or use packages that are not installed here.
    examples/http-tasktracker monitoring tests/cli
    tests/containers/{notes,settings}.py tests/monitoring tests/openapi/use_client.py
)

# Programs in different folders use the same module names, so each folder or package is checked alone.
declare -A files_by_folder
while IFS= read -r file; do
    folder=${file%/*}
    while [[ -f $folder/__init__.py && -f ${folder%/*}/__init__.py ]]; do folder=${folder%/*}; done
    files_by_folder[$folder]+=" $file"
done < <(git ls-files -- '*.py' "${EXCLUDED[@]/#/:!}")

status=0
for folder in $(printf '%s\n' "${!files_by_folder[@]}" | sort); do
    read -ra files <<< "${files_by_folder[$folder]}"
    "$tools/bin/mypy" --config-file scripts/lint/mypy.ini --cache-dir "$tools/mypy-cache-programs" --no-error-summary "${files[@]}" || status=1
done
[ $status = 0 ] || exit 1
echo "mypy: ok"
