# shellcheck shell=bash
# The virtual environments of the Django integration's lint and tests, and of the example applications' fault test.

export PIP_DISABLE_PIP_VERSION_CHECK=1
TOOLS=${RAFTSMAN_TOOLS:-$HOME/.cache/raftsman/tools}
PSYCOPG='psycopg[binary]==3.2.13'
PYTEST=(pytest==8.4.2 pytest-timeout==2.4.0)
DJANGO_TASKS=django-tasks==0.12.0

# Usage: make_venv NAME PYTHON PACKAGE...
# Prints the directory of an environment with these packages, and creates it if necessary.
make_venv() {
    local directory=$TOOLS/$1 python=$2
    shift 2
    local wanted
    wanted="$("$python" --version) $PSYCOPG $*"
    if [ "$(cat "$directory/installed" 2> /dev/null)" != "$wanted" ]; then
        rm -rf "$directory"
        "$python" -m venv "$directory" && "$directory/bin/pip" install --quiet --no-compile "$PSYCOPG" "$@" >&2 || return 1
        echo "$wanted" > "$directory/installed"
    fi
    echo "$directory"
}

# The environment for Django 5.2 also runs the example application, and builds packages.
django_5_venv() {
    make_venv django-5.2 "$1" "${PYTEST[@]}" django==5.2.20 "$DJANGO_TASKS" dj-database-url==3.0.1 gunicorn==23.0.0 flit_core==3.12.0
}

# Usage: install_sdk VENV SDK_DIRECTORY TARGET
# Builds the SDK's package and installs it into the directory TARGET, for use in PYTHONPATH.
install_sdk() {
    "$1/bin/pip" install --quiet --no-build-isolation --no-deps --no-index --root-user-action ignore --target "$3" "$2"
}

# Usage: find_python MINOR
# Prints the path of a Python 3.MINOR or later, or fails.
find_python() {
    local python
    for python in "${PYTHON:-python3}" python3.{10..15} "${PYENV_ROOT:-$HOME/.pyenv}"/versions/3.1[0-9].*/bin/python; do
        if "$python" -c "import sys; sys.exit(sys.version_info < (3, $1))" 2> /dev/null; then
            command -v "$python"
            return
        fi
    done
    echo "Python 3.$1 or later was not found; install it, or name it in PYTHON" >&2
    return 1
}
