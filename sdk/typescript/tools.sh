# shellcheck shell=bash
# Functions that install npm packages from a lock file into RAFTSMAN_TOOLS. scripts/tools/node-env.sh uses them for the other tools.
# They are in this folder because the SDK's package must also build in a copy of it.

# Usage: install_locked_packages PROJECT NAME
#
# Installs the packages of PROJECT/package-lock.json as the tool NAME, and prints the path of their node_modules.
install_locked_packages() (
    tool=${RAFTSMAN_TOOLS:-$HOME/.cache/raftsman/tools}/node/$2
    mkdir -p "$tool" || exit
    exec 9> "$tool/lock"
    # macOS has no flock, and needs none to build the package.
    if command -v flock > /dev/null; then flock 9; fi
    cp "$1/package.json" "$1/package-lock.json" "$tool" || exit
    npm_install_in "$tool" || exit
    echo "$tool/node_modules"
)

# Usage: link_locked_packages PROJECT NAME
#
# Links PROJECT/node_modules to the tool NAME, for tsc and editors. A directory that `npm install` has created is updated instead.
link_locked_packages() {
    local modules
    if [ -d "$1/node_modules" ] && [ ! -L "$1/node_modules" ]; then npm_install_in "$1"; return; fi
    modules=$(install_locked_packages "$1" "$2") || return
    [ "$(readlink "$1/node_modules")" = "$modules" ] || ln -sfn "$modules" "$1/node_modules"
}

# Unlike `npm ci`, this changes only what differs from the lock file, so other scripts can use the packages meanwhile.
# The last three options override what an enclosing npm command, such as `npm pack --dry-run`, passes in the environment.
npm_install_in() (
    cd "$1" && npm install --no-save --prefer-offline --ignore-scripts --no-audit --no-fund --no-update-notifier --loglevel=error \
        --include=dev --global=false --dry-run=false > /dev/null
)
