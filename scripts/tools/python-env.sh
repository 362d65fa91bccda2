#!/usr/bin/env bash
# Usage: python-env.sh GROUP
#
# Prints the directory of the virtual environment of a group in python/pyproject.toml, after it has installed exactly the locked
# versions there. An environment that is up to date needs no network. Concurrent calls wait for each other. PYTHON names the interpreter.
#
# Nothing is compiled to bytecode in advance, because a run imports only a small part of its environment. A caller that starts many
# processes should let Python cache what they import.
set -euo pipefail
# shellcheck source=scripts/tools/python-uv.sh
. "$(dirname "$0")/python-uv.sh"

lock=$LOCKS/${1:-}.txt
if [ $# != 1 ] || [ ! -f "$lock" ]; then
    echo "python-env.sh: '$*' is not a group; use one of these: $(basename --suffix .txt "$LOCKS"/*.txt | xargs)" >&2
    exit 2
fi

interpreter=$("$PYTHON" -c 'import sys; print("%d.%d%s" % (*sys.version_info[:2], sys.abiflags), sys.executable)')
environment=$TOOLS/${interpreter%% *}/$1
mkdir -p "$(dirname "$environment")"
exec 9> "$environment.lock"
flock 9

[ -x "$environment/bin/python" ] || uv venv --quiet --clear --no-project --python "${interpreter#* }" "$environment" >&2
uv pip sync --quiet --python "$environment/bin/python" "$lock" >&2
echo "$environment"
