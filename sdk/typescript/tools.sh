# shellcheck shell=bash
# Functions that install pinned npm packages under RAFTSMAN_TOOLS. Source this file from the SDK's directory.

# Installs the packages in the arguments once, and prints the path of their node_modules.
install_packages() {
    local directory staging
    directory="${RAFTSMAN_TOOLS:-$HOME/.cache/raftsman/tools}/typescript-sdk/$(echo "$*" | cksum | cut -d ' ' -f 1)"
    if [ ! -d "$directory/node_modules" ]; then
        mkdir -p "$directory"
        staging=$(mktemp -d "$directory/staging.XXXXXX")
        npm install --prefix "$staging" --global=false --dry-run=false --loglevel=error --no-audit --no-fund --ignore-scripts "$@" >&2 || return
        # The rename is atomic, so a concurrent script never sees half an installation.
        [ -d "$directory/node_modules" ] || mv "$staging/node_modules" "$directory/"
        rm -rf "$staging"
    fi
    echo "$directory/node_modules"
}

# Links node_modules to the devDependencies of package.json. A directory that `npm install` has created is used as it is.
link_dev_dependencies() {
    local packages modules
    if [ ! -L node_modules ] && [ node_modules/.package-lock.json -nt package.json ]; then return; fi
    read -ra packages <<< "$(node -p 'Object.entries(require("./package.json").devDependencies).map((p) => p.join("@")).join(" ")')"
    modules=$(install_packages "${packages[@]}") || return
    [ "$(readlink node_modules)" = "$modules" ] || { rm -rf node_modules && ln -sfn "$modules" node_modules; }
}
