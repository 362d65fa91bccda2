# shellcheck shell=bash
# Puts uv on the PATH, and changes to the repository's root, where a version manager finds .python-version. Source this file.

TOOLS=$(realpath -m "${RAFTSMAN_TOOLS:-$HOME/.cache/raftsman/tools}")/python
cd "$(dirname "${BASH_SOURCE[0]}")/../.." || exit
LOCKS=scripts/tools/python/locks
PYTHON=${PYTHON:-python3}
export UV_PYTHON_DOWNLOADS=never

if ! command -v uv > /dev/null; then
    requirement=$(grep '^uv==' "$LOCKS/uv.txt")
    installation=$TOOLS/${requirement/==/-}
    mkdir -p "$TOOLS"
    {
        flock 9
        # pip fills the target only after it has unpacked the whole package elsewhere.
        [ -x "$installation/bin/uv" ] || "$PYTHON" -m pip install --quiet --disable-pip-version-check --root-user-action ignore \
            --no-compile --upgrade --target "$installation" "$requirement" >&2
    } 9> "$installation.lock"
    PATH=$installation/bin:$PATH
fi
