#!/usr/bin/env bash
# Usage: python-link.sh GROUP LINK
#
# Replaces LINK by a link to the environment of a group, for a benchmark. It compiles the packages, so that no measurement includes that.
set -euo pipefail
link=${2:?usage: python-link.sh GROUP LINK}
environment=$("$(dirname "$0")/python-env.sh" "$1")

"$environment/bin/python" -m compileall -q -j 0 "$environment/lib"
rm -rf "$link"
ln -s "$environment" "$link"
