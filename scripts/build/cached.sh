# What the scripts share that compile a library once and keep it. They source this, with `root` as the checkout.
# shellcheck shell=sh disable=SC2034,SC2154

cache=${RAFTSMAN_CACHE:-$HOME/.cache/raftsman}

say() { echo "$(basename "$0" .sh): $*" >&2; }
fail() { say "$*"; exit 1; }

# The locked version of a package.
locked() { awk -v name="\"$1\"" '$1 == "name" && $3 == name { found = 1 } found && $1 == "version" { gsub(/"/, "", $3); print $3; exit }' "$root/Cargo.lock"; }

# A compiler by its version and what it compiles for.
compiler_name() { echo "$(basename "$1")-$("$1" -dumpfullversion -dumpversion)-$("$1" -dumpmachine)"; }

# Lets one at a time work on a directory of the cache; whoever waits finds what he wants.
work_alone_in() {
    mkdir -p "$1"
    exec 9> "$1/lock"
    if command -v flock > /dev/null; then flock 9; fi
}
