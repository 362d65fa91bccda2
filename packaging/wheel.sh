#!/usr/bin/env bash
# Usage: wheel.sh BINARY OUTPUT_DIR
#
# Builds the wheel `raftsman-bin`, which installs the binary as the command `raftsman`. release.sh provides wheel and auditwheel.
# The wheel does not require the Python SDK, because pip would then look for that name in a registry.
set -euo pipefail
# shellcheck source=packaging/common.sh
. "$(dirname "$0")/common.sh"

version=$(cargo_field version)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
prefix=$work/content/raftsman_bin-$version

install -D -m 755 --strip "$1" "$prefix.data/scripts/raftsman"
install -D -m 644 -t "$prefix.dist-info/licenses" "$REPOSITORY/LICENSE"
"$REPOSITORY/packaging/notices.py" > "$prefix.dist-info/licenses/THIRD-PARTY-NOTICES.txt"
cat > "$prefix.dist-info/METADATA" << END
Metadata-Version: 2.4
Name: raftsman-bin
Version: $version
Summary: $(cargo_field description)
License-Expression: $(cargo_field license)
License-File: LICENSE
License-File: THIRD-PARTY-NOTICES.txt
Project-URL: Repository, $(cargo_field repository)
Classifier: Operating System :: POSIX :: Linux
Description-Content-Type: text/markdown

This package installs \`raftsman\`, the server and command line of [Raftsman]($(cargo_field repository)).
\`raftsman dev\` starts a local cluster. The Python SDK is the package \`raftsman\`, whose test fixtures find this binary.
END
cat > "$prefix.dist-info/WHEEL" << END
Wheel-Version: 1.0
Generator: raftsman
Root-Is-Purelib: false
Tag: py3-none-linux_$(uname -m)
END
wheel pack --dest-dir "$work" "$work/content"

# auditwheel derives the platform tag from the libraries and symbol versions that the binary needs.
report=$(auditwheel show "$work"/*.whl | tr '\n' ' ')
pattern='consistent with the following platform tag: "([a-z0-9_]+)"'
[[ $report =~ $pattern ]] || fail "auditwheel reported no platform tag: $report"
wheel tags --remove --platform-tag "${BASH_REMATCH[1]}" "$work"/*.whl
mv "$work"/*.whl "$2"
