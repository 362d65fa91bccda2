# shellcheck shell=bash
# LTS itself, to be compared with, and the Java 8, MySQL and Redis that it needs: micromamba installs them from conda-forge into the cache,
# half a gigabyte, once. $lts says where they are. Read after cache.sh, in sdk/java.

lts="$CACHE/lts-itself"
pom=raftsman-lts/src/test/lts/pom.xml
packages=(openjdk=8 mysql-server=8.0 redis-server)
wanted="${packages[*]} $(sha256sum < "$pom")"
if [[ "$(cat "$lts/installed" 2> /dev/null)" != "$wanted" ]]; then
    command -v micromamba > /dev/null || { echo "the comparison with LTS needs micromamba; install it" >&2; exit 1; }
    rm -rf "$lts"
    micromamba create -y -q -p "$lts" -c conda-forge "${packages[@]}" 9>&-
    maven -f "$pom" dependency:copy-dependencies -DoutputDirectory="$lts/jars" > "${out:?}/log"
    echo "$wanted" > "$lts/installed"
fi
