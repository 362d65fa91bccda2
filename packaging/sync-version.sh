#!/usr/bin/env bash
# Usage: sync-version.sh [--check]
#
# Copies the version in [workspace.package] of Cargo.toml to the files that cannot derive it. With --check it changes nothing, and fails
# if a copy differs.
set -euo pipefail
# shellcheck source=packaging/common.sh
. "$(dirname "$0")/common.sh"
mode=$*
[[ $mode == "" || $mode == --check ]] || fail "usage: sync-version.sh [--check]"
cd "$REPOSITORY"

version=$(cargo_field version)
NUMBER='[0-9]+\.[0-9]+\.[0-9]+'
# Python, Debian and Cargo spell a pre-release differently, so one string cannot name it in all of them.
[[ $version =~ ^$NUMBER$ ]] || fail "the version in Cargo.toml must have the form 1.2.3, but it is $version"
status=0

# Usage: copy_to ADDRESS FILE...
#
# Replaces the first version number in each line that the sed address selects.
copy_to() {
    local address=$1 file updated
    for file in "${@:2}"; do
        [ -n "$(sed -nE "$address s/$NUMBER/&/p" "$file")" ] || fail "$file has no version at $address; update $0"
        updated=$(sed -E "$address s/$NUMBER/$version/" "$file")
        if [ "$updated" = "$(< "$file")" ]; then
            continue
        elif [ "$mode" = --check ]; then
            say "$file does not have version $version; run packaging/sync-version.sh"
            status=1
        else
            printf '%s\n' "$updated" > "$file"
        fi
    done
}

copy_to '/^raftsman[a-z-]* = [{] version/' Cargo.toml
copy_to '/^name = "(raftsman[a-z-]*|jepsen-style-tests)"/,/^version/' Cargo.lock jepsen-style-tests/fuzz/Cargo.lock
copy_to '/^version = /' jepsen-style-tests/fuzz/Cargo.toml sdk/python/pyproject.toml
copy_to '/^  "version":/' sdk/typescript/package.json
copy_to '/^ +"name": "raftsman",/,/"version":/' sdk/typescript/package-lock.json
copy_to '/<artifactId>raftsman-parent</,/<version>/' sdk/java/pom.xml sdk/java/raftsman*/pom.xml jepsen-style-tests/programs/java/pom.xml
# After the first release, the guide names the group of the repository's owner.
copy_to '/<groupId>io.github./,/<version>/' sdk/java/README.md
copy_to '/<groupId>io.github.raftsman</,/<version>/' examples/{spring-shop,xxl-job-handlers}/pom.xml
copy_to '/^(version|appVersion):/' packaging/helm/raftsman/Chart.yaml
copy_to '/^raftsman [0-9.]+ dev:/' README.md
copy_to '/^sudo apt install/' docs/operations/upgrades.md
exit $status
