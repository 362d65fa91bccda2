# shellcheck shell=bash
# What the SDK's test scripts share: the server, a temporary folder `work`, and the settings of Python and pytest. Source this file.

RAFTSMAN_BINARY=$(command -v "${RAFTSMAN_BINARY:-raftsman}") || { echo "raftsman was not found; name it in RAFTSMAN_BINARY" >&2; exit 1; }
RAFTSMAN_BINARY=$(realpath "$RAFTSMAN_BINARY")
export RAFTSMAN_BINARY
root=$(realpath "$(dirname "${BASH_SOURCE[0]}")/../../..")
work=$(realpath "$(mktemp -d)")

# The tests start hundreds of processes, which would each spend seconds on compiling their imports.
PYTHONPYCACHEPREFIX=$(realpath -m "${RAFTSMAN_TOOLS:-$HOME/.cache/raftsman/tools}/python/bytecode")
export PYTHONPYCACHEPREFIX
unset PYTHONDONTWRITEBYTECODE
trap 'rm -rf "$work" "$PYTHONPYCACHEPREFIX$work"' EXIT

export PYTHONPATH=$root/sdk/python/check_support

python_env() { "$root/scripts/tools/python-env.sh" "$1"; }
