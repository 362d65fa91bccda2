#!/usr/bin/env bash
# Usage: release.sh BINARY OUTPUT_DIR
#
# Builds the release files and their checksums into one folder, and publishes nothing. docs/reference/packages.md lists the files.
# The SDK packages come from the last commit. LEVEL=1 compresses quickly.
set -euo pipefail
# shellcheck source=packaging/common.sh
. "$(dirname "$0")/common.sh"
[ $# = 2 ] || fail "usage: release.sh BINARY OUTPUT_DIR"
binary=$(realpath "$1")
destination=$(realpath -m "$2")
cd "$REPOSITORY"

check_inputs() {
    require_self_contained "$binary"
    require_supported_symbol_versions "$binary"
    packaging/sync-version.sh --check
    local actual missing=()
    actual=$("$binary" --version)
    [[ "$actual " == "raftsman $version "* ]] || fail "$binary is \"$actual\", but Cargo.toml has version $version; rebuild it"
    git diff --quiet HEAD || say "warning: the SDK packages will not contain the uncommitted changes"
    command -v xz > /dev/null || missing+=(xz-utils)
    python3 -c 'import ensurepip' 2> /dev/null || missing+=(python3-venv)
    [ ${#missing[@]} = 0 ] || scripts/test/apt.sh install "${missing[@]}"
}

# Usage: archive NAME PARENT DIRECTORY
archive() { tar -czf "$files/$1.tar.gz" --sort=name --owner=0 --group=0 --numeric-owner --mtime="@$SOURCE_DATE_EPOCH" -C "$2" "$3"; }

build_server() { packaging/build.sh "$binary" "$files"; }

build_python() {
    use_python_tools
    packaging/wheel.sh "$binary" "$files"
    cd "$source"
    make_links_absolute sdk/python/README.md
    cd sdk/python
    cp "$source/LICENSE" .
    python -c 'import sys, flit_core.buildapi as flit; flit.build_wheel(sys.argv[1]); flit.build_sdist(sys.argv[1])' "$files"
    [ -f "$files/raftsman-$version-py3-none-any.whl" ] || fail "sdk/python/pyproject.toml must have version $version"
}

build_typescript() {
    packaging/npm.sh "$binary" "$files"
    cd "$source/sdk/typescript"
    cp "$source/LICENSE" .
    npm pack --silent --pack-destination "$files"
    [ -f "$files/raftsman-$version.tgz" ] || fail "sdk/typescript/package.json must have version $version"
}

# The archive has the layout of a Maven repository.
build_java() {
    cd "$source/sdk/java"
    # shellcheck source=sdk/java/cache.sh
    . ./cache.sh
    add_license_to_jars .
    MAVEN_OPTS="-XX:TieredStopAtLevel=1 -XX:+UseSerialGC ${MAVEN_OPTS:-}" maven -Dmaven.test.skip package
    local group=$work/maven/io/github/raftsman pom module
    install -D -m 644 pom.xml "$group/raftsman-parent/$version/raftsman-parent-$version.pom"
    install -m 644 "$source/LICENSE" "$group"
    for pom in raftsman*/pom.xml; do
        module=${pom%/*}
        [ -f "$out/$module/$module-$version.jar" ] || fail "sdk/java/$pom must have version $version"
        install -D -m 644 "$pom" "$group/$module/$version/$module-$version.pom"
        install -m 644 "$out/$module/$module-$version.jar" "$group/$module/$version"
    done
    archive "raftsman-$version-java" "$work/maven" io
}

build_go() {
    local name=raftsman-$version-go
    cp -R "$source/sdk/go" "$work/$name"
    cp "$source/LICENSE" "$work/$name"
    archive "$name" "$work" "$name"
}

# Waits for all parts, so that none is still writing when the work directory is deleted.
build_in_parallel() {
    local part status=0
    local -A pids
    for part in "$@"; do
        ("build_$part") > "$work/$part.log" 2>&1 &
        pids[$part]=$!
    done
    for part in "$@"; do
        wait "${pids[$part]}" || { status=1; cat "$work/$part.log" >&2; say "the $part package failed"; }
    done
    return $status
}

# Replaces the files of the previous run, and leaves any other files in the folder alone.
move_to_destination() {
    mkdir -p "$destination"
    cd "$destination"
    [ ! -f SHA256SUMS ] || awk '$2 ~ "^raftsman[-_][^/]*$" { print $2 }' SHA256SUMS | xargs rm -f
    mv "$files"/* .
}

version=$(cargo_field version)
commit_time=$(git log -1 --format=%ct) || fail "a release must be built in a git clone"
export SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$commit_time}
check_inputs

umask 022
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
files=$work/files source=$work/raftsman-$version
mkdir "$files"
# The Rust SDK consists of several crates of the workspace, so the source archive is its package.
git -c tar.umask=022 archive --prefix "raftsman-$version/" --output "$files/raftsman-$version-source.tar.gz" HEAD
tar -xf "$files/raftsman-$version-source.tar.gz" -C "$work"
build_in_parallel server python typescript java go
compgen -G "$files/*.deb" > /dev/null || say "SKIPPED the Debian package: dpkg is not installed"

chmod 644 "$files"/*
(cd "$files" && sha256sum raftsman* > SHA256SUMS)
move_to_destination
say "the release files are in $destination"
cat SHA256SUMS
