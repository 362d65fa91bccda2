#!/usr/bin/env bash
# Usage: test-release.sh OUTPUT_DIR
#
# Verifies the checksums of a release, installs its wheels into an empty environment, and runs jobs with them. It also checks that the
# archive's binary runs with old libraries, that the files carry their licences, and that the other SDK packages load. test.sh installs the
# Debian package.
set -euo pipefail
# shellcheck source=packaging/common.sh
. "$(dirname "$0")/common.sh"
[ $# = 1 ] || fail "usage: test-release.sh OUTPUT_DIR"
release=$(realpath "$1")
version=$(cargo_field version)
# A job takes a few seconds, including the start of its cluster.
JOB_SECONDS_MAX=120

(cd "$release" && sha256sum --check --strict --quiet SHA256SUMS)
for file in "$release"/raftsman[-_]*; do
    grep -qF "  ${file##*/}" "$release/SHA256SUMS" || fail "$file has no checksum"
done
say "checksums: ok"

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
isolated() { timeout --kill-after=5 "$JOB_SECONDS_MAX" env -i HOME="$work" TMPDIR="$work" PATH="$work/venv/bin:/usr/bin:/bin" "$@"; }
install_wheel() { isolated pip install --quiet --disable-pip-version-check --no-index "$1"; }

python3 -m venv venv
install_wheel "$release"/raftsman_bin-*.whl
require_self_contained venv/bin/raftsman
isolated venv/bin/raftsman dev --once --port 0
install_wheel "$release/raftsman-$version-py3-none-any.whl"
isolated python - << 'PYTHON'
from raftsman import JobClient, TaskTracker
from raftsman.dev import DevCluster

tracker = TaskTracker()


@tracker.job("greet")
def greet(name: str) -> str:
    return f"hello {name}"


with DevCluster(), tracker:
    assert JobClient().submit(greet, "ann").result(timeout=60) == "hello ann"
PYTHON
say "wheels: ok"

for archive in "$release/raftsman-$version"-*.tar.*; do tar -xf "$archive"; done
"$REPOSITORY/packaging/test-old-libraries.sh" raftsman-"$version"-linux-*/bin/raftsman
say "archive: ok"

# Usage: require_notices FILE
require_notices() {
    local component
    for component in tokio openraft ring RocksDB LevelDB xxHash LZ4 jemalloc preact @dagrejs/dagre 'The standard library'; do
        grep -q "^${component}[ ,]" "$1" || fail "$1 lacks the notice of $component"
    done
    grep -q 'Jason Evans' "$1" || fail "$1 lacks the text of jemalloc's licence"
}
dpkg-deb --extract "$release"/*.deb package
require_notices package/usr/share/doc/raftsman/copyright
require_notices raftsman-"$version"-linux-*/share/doc/raftsman/THIRD-PARTY-NOTICES.txt
require_notices venv/lib/*/site-packages/raftsman_bin-*.dist-info/licenses/THIRD-PARTY-NOTICES.txt
say "third-party notices: ok"

# The SDKs' packages have no third-party code, so they need only our own licence.
mkdir npm
tar -xf "$release/raftsman-$version.tgz" -C npm
for license in venv/lib/*/site-packages/"raftsman-$version.dist-info/licenses" npm/package "raftsman-$version"{,-go}; do
    cmp "$license/LICENSE" "$REPOSITORY/LICENSE"
done
[ ! -e npm/package/node_modules ] || fail "the npm package bundles other packages, so it needs their notices"
[ ! -e "raftsman-$version-go/vendor" ] || fail "the Go module bundles other modules, so it needs their notices"
for jar in io/github/raftsman/*/"$version"/*.jar; do
    jar --list --file "$jar" > entries
    grep -qx META-INF/LICENSE entries || fail "$jar has no licence"
    # The adapter for LTS is our own implementation of that API.
    ! grep '[.]class$' entries | grep -vE '^(io/github/raftsman|com/github/ltsopensource)/' || fail "$jar bundles other classes"
done
say "licences of the SDKs: ok"

use_python_tools
twine check --strict "$release"/*.whl "$release/raftsman-$version.tar.gz" > "$work/log" || fail "$(< "$work/log")"
say "Python metadata: ok"

# `make rehearse` runs jobs with the other SDKs, so this only loads their release files.
mkdir -p project/src
cd project
echo '{}' > package.json
npm install --silent --offline --no-audit --no-fund "$release/raftsman-$version.tgz"
node --input-type=module --eval 'import { JobClient } from "raftsman"'
say "TypeScript SDK: ok"

javap -cp "../io/github/raftsman/raftsman/$version/raftsman-$version.jar" io.github.raftsman.JobClient > /dev/null
say "Java SDK: ok"

# The Go and Rust packages are source code that other tests compile, so this only resolves their dependencies.
PATH=$("$REPOSITORY/sdk/go/find-go.sh"):$PATH
module=$(go_module)
go mod init project 2> /dev/null
go mod edit -require "$module@v0.0.0" -replace "$module=../raftsman-$version-go"
GOPROXY=off go list -deps "$module" > /dev/null
say "Go SDK: ok"

touch src/lib.rs
cp "../raftsman-$version/Cargo.lock" .
cat > Cargo.toml << END
[package]
name = "project"
edition = "2024"

[dependencies]
raftsman = { path = "../raftsman-$version" }
END
cargo tree --quiet --prefix none > dependencies
if grep -E '^(rocksdb|librocksdb-sys|openraft) ' dependencies; then fail "the Rust SDK must not depend on these packages"; fi
say "Rust SDK: ok"
