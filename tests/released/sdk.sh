#!/usr/bin/env bash
# Prints the folder of a released SDK, which is built from its commit and cached outside the checkout.
#
#     sdk.sh COMMIT LANGUAGE
#
# The folder is a Go module, a Cargo package, a built npm package, an entry of PYTHONPATH, or Java classes with Jackson's jars in lib/.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
commit=${1:?usage: sdk.sh COMMIT LANGUAGE}
language=${2:?usage: sdk.sh COMMIT LANGUAGE}
cache=${RAFTSMAN_CACHE:-$HOME/.cache/raftsman}/releases
checksum=$(cat "$0" "$here/pom.xml" | cksum | cut -d ' ' -f 1)
directory=$cache/$commit/$language-$checksum

extract() { git -C "$here/../.." archive "$commit:$1" | tar -x; }

build_go() { extract sdk/go; }
build_python() { extract sdk/python/src; }
build_rust() { extract ""; }

# The checkout's locked compiler replaces the release's own installation of all its development dependencies.
build_typescript() {
    local modules
    # shellcheck source=sdk/typescript/tools.sh
    . "$here/../../sdk/typescript/tools.sh"
    modules=$(install_locked_packages "$here/../../sdk/typescript" typescript-sdk)
    extract sdk/typescript
    ln -s "$modules" node_modules
    sed -i '/^link_/d' build.sh
    ./build.sh package
}

build_java() {
    extract sdk/java/raftsman/src/main/java
    # All releases use the same jars, so Maven runs only for the first.
    local jars=$cache/jars-$checksum
    if [[ ! -d $jars ]]; then
        cp "$here/pom.xml" .
        MAVEN_OPTS="${MAVEN_OPTS:-} -XX:TieredStopAtLevel=1" mvn -q -B -Dmaven.repo.local="$cache/maven" \
            org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies -DoutputDirectory=lib
        mv lib "$jars"
    fi
    cp -R "$jars" lib
    javac -J-XX:TieredStopAtLevel=1 -J-XX:+UseSerialGC -cp 'lib/*' -sourcepath . io/github/raftsman/{.,jackson}/*.java
}

mkdir -p "$cache/$commit"
# A concurrent call waits here and then finds the SDK.
exec 9> "$cache/$language.lock"
flock 9
if [[ ! -d $directory ]]; then
    if ! git -C "$here" cat-file -e "$commit^{commit}" 2> /dev/null; then
        echo "sdk.sh: this clone does not have commit $commit; run 'git fetch --unshallow'" >&2
        exit 1
    fi
    scratch=$(mktemp -d "$cache/$commit/build.XXXXXX")
    trap 'rm -rf "$scratch"' EXIT
    (cd "$scratch"; "build_$language") >&2 9>&-
    mv "$scratch" "$directory"
fi
echo "$directory"
