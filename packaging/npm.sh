#!/usr/bin/env bash
# Usage: npm.sh BINARY OUTPUT_DIR
#
# Builds the npm package `raftsman-bin`, which provides the command `raftsman`, and its optional dependency with the binary for this
# host's architecture. Neither has an install script, so the installation succeeds on every platform.
set -euo pipefail
# shellcheck source=packaging/common.sh
. "$(dirname "$0")/common.sh"

version=$(cargo_field version)
cpu=$(node --print process.arch)
output=$(realpath "$2")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# Usage: pack NAME FILE_NAME FIELDS
pack() {
    install -D -m 644 -t "$work/$1" "$REPOSITORY/LICENSE"
    cat > "$work/$1/README.md" << END
The package \`raftsman-bin\` installs \`raftsman\`, the server and command line of [Raftsman]($(cargo_field repository)), on Linux.
\`npx raftsman dev\` starts a local cluster. The TypeScript SDK is the package \`raftsman\`, whose \`startCluster\` finds this binary.
END
    cat > "$work/$1/package.json" << END
{
  "name": "$1",
  "version": "$version",
  "description": "$(cargo_field description)",
  "license": "$(cargo_field license)",
  "repository": { "type": "git", "url": "git+$(cargo_field repository).git" },
  $3
}
END
    mv "$work/$(cd "$work" && npm pack --silent "./$1")" "$output/$2"
}

platform=raftsman-bin-linux-$cpu
install -D -m 755 --strip "$1" "$work/$platform/raftsman"
"$REPOSITORY/packaging/notices.py" > "$work/$platform/THIRD-PARTY-NOTICES.txt"
pack "$platform" "raftsman-bin-$version-linux-$cpu.tgz" \
    "\"os\": [\"linux\"], \"cpu\": [\"$cpu\"], \"libc\": [\"glibc\"], \"preferUnplugged\": true"

cp -R "$REPOSITORY/packaging/npm" "$work/raftsman-bin"
pack raftsman-bin "raftsman-bin-$version.tgz" "\"bin\": { \"raftsman\": \"raftsman.js\" }, \"engines\": { \"node\": \">=26\" },
  \"optionalDependencies\": { \"raftsman-bin-linux-arm64\": \"$version\", \"raftsman-bin-linux-x64\": \"$version\" }"
