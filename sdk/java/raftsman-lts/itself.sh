# shellcheck shell=bash
# Installs the original LTS into $lts, with the Java 8, MySQL and Redis that it needs: half a gigabyte from conda-forge. Source this file
# after cache.sh, in sdk/java.

command -v micromamba > /dev/null || { echo "the comparison with LTS needs micromamba; install it" >&2; exit 1; }
lock_cache
lts="$CACHE/lts-itself"
if [[ -d $lts/conda-meta ]]; then action=install; else action=create; fi
micromamba "$action" -y -q -p "$lts" -c conda-forge openjdk=8 mysql-server=8.0 redis-server 9>&-
rm -rf "$lts/jars"
maven -f raftsman-lts/src/test/lts/pom.xml "$DEPENDENCY_PLUGIN:copy-dependencies" -DoutputDirectory="$lts/jars"
