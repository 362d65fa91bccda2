#!/usr/bin/env bash
# Builds a program with the `dist` profile and prints its path: `dist.sh bin raftsman`, `dist.sh bench end_to_end`.
set -euo pipefail
cd "$(dirname "$0")/../.."

say() { echo "dist: $*" >&2; }

if [[ $# != 2 ]]; then
    say "say what to build, such as \`bin raftsman\` or \`bench end_to_end\`"
    exit 2
fi
kind=$1
name=$2

# What cargo tells a program that it runs would make build scripts run anew, and everything that needs them.
unset "${!CARGO_PKG_@}" "${!CARGO_MANIFEST_@}"

say "building $name with all optimisations: this is the longest build, and its last step says nothing for minutes"
# With a benchmark cargo names the binary as well.
cargo build --profile dist --features server "--$kind" "$name" --message-format=json-render-diagnostics \
    | sed -n "/\"kind\":\[\"$kind\"\].*\"name\":\"$name\"/ s/.*\"executable\":\"\([^\"]*\)\".*/\1/p"
