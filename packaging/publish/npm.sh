#!/usr/bin/env bash
# Usage: npm.sh FILES_DIR
#
# Publishes the TypeScript SDK and the packages with the binary. npm authenticates the workflow itself, which each package must name
# as its trusted publisher.
set -euo pipefail
# shellcheck source=packaging/publish/common.sh
. "$(dirname "$0")/common.sh"
cd "${1:?usage: npm.sh FILES_DIR}"
require_enabled NPM_TRUSTS_WORKFLOW

# The registry can take minutes to show the packages that this run has uploaded.
uploaded=()

# Usage: is_published NAME@VERSION
is_published() { [[ " ${uploaded[*]} " == *" $1 "* ]] || [ "$(npm view --prefer-online "$1" version 2> /dev/null)" = "${1##*@}" ]; }

# Prints each optional dependency of a package file as NAME@VERSION.
optional_dependencies() {
    tar -xOf "$1" package/package.json |
        node --print 'Object.entries(JSON.parse(fs.readFileSync(0)).optionalDependencies ?? {}).map((entry) => entry.join("@")).join(" ")'
}

# `raftsman-bin` comes last. It must wait for the package of every platform, because npm silently skips a missing optional dependency,
# and anyone could publish a package under a name that is still free.
for file in "raftsman-$version.tgz" "raftsman-bin-$version"-linux-*.tgz "raftsman-bin-$version.tgz"; do
    name=${file/-$version/}
    package=${name%.tgz}@$version
    # If the lookup fails for another reason, the registry still refuses to replace a version.
    if is_published "$package"; then
        report "$package is already published"
        continue
    fi
    dependencies=$(optional_dependencies "$file")
    for dependency in $dependencies; do
        is_published "$dependency" \
            || fail "$package was not published, because it depends on $dependency, which is not; rerun the build for that platform"
    done
    npm publish --loglevel warn "./$file"
    uploaded+=("$package")
    report "published $package"
done
