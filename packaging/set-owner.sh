#!/usr/bin/env bash
# Usage: set-owner.sh OWNER[/REPOSITORY] [--break-go-imports]
#
# Writes the repository's address on GitHub into all links and package metadata. It changes neither Java's packages nor tests/released.
#
# Go can download the SDK only if its module path is that address. --break-go-imports changes the path too, so every Go program that uses
# the SDK must change its imports.
set -euo pipefail
# shellcheck source=packaging/common.sh
. "$(dirname "$0")/common.sh"
[[ $# = 1 || ($# = 2 && $2 = --break-go-imports) ]] || fail "usage: set-owner.sh OWNER[/REPOSITORY] [--break-go-imports]"
[[ $1 =~ ^[A-Za-z0-9][A-Za-z0-9-]{0,38}(/[A-Za-z0-9._-]+)?$ && $1 != */.git ]] \
    || fail "'$1' must be the name of a GitHub account, or ACCOUNT/REPOSITORY"
cd "$REPOSITORY"

# Usage: replace OLD NEW
replace() {
    local file
    [ "$1" != "$2" ] || return 0
    git grep -lIFz "$1" -- ':!tests/released' | while IFS= read -rd '' file; do
        sed -i "s,${1//./\\.},$2,g" "$file"
        # The new path may sort differently among the imports.
        if [[ $file == *.go ]] && command -v gofmt > /dev/null; then gofmt -w "$file"; fi
        echo "$file"
    done
}

old=$(cargo_field repository)
[[ $1 == */* ]] && name=${1%.git} || name=$1/${old##*/}
replace "$old" "https://github.com/$name"

if [ $# = 2 ]; then
    replace "$(go_module)" "$(publishable_go_module)"
elif [ "$(go_module)" != "$(publishable_go_module)" ]; then
    say "the Go module keeps the path $(go_module), so it will not be published; --break-go-imports changes the path"
fi
say "the repository is $(cargo_field repository); review and commit the changes"
