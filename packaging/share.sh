#!/bin/sh
# Lays what a program tells about itself, its completions and man pages, into a share directory: `share.sh PROGRAM /usr/local/share`.
set -eu

program=$1
share=$2

mkdir -p "$share/bash-completion/completions" "$share/zsh/site-functions" "$share/fish/vendor_completions.d"
"$program" completions bash > "$share/bash-completion/completions/raftsman"
"$program" completions zsh > "$share/zsh/site-functions/_raftsman"
"$program" completions fish > "$share/fish/vendor_completions.d/raftsman.fish"
"$program" help --man "$share/man/man1"
# Examples are copied from there, so no line is stretched or hyphenated.
for page in "$share"/man/man1/raftsman*.1; do
    awk '$0 == ".SH NAME" { print ".nh"; print ".ad l" } { print }' "$page" > "$page.new"
    mv "$page.new" "$page"
done
