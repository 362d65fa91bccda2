# shellcheck shell=bash
# Runs Maven outside the checkout. Downloads are cached, but the result of a check never is. RAFTSMAN_JAVA_CACHE names another place.

CACHE="${RAFTSMAN_JAVA_CACHE:-$HOME/.cache/raftsman/java}"
mkdir -p "$CACHE"
out="$(mktemp -d "$CACHE/out.XXXXXX")"
trap 'rm -rf "$out"' EXIT

# Short runs need much less CPU time without the optimising compiler and the concurrent collector.
SHORT_RUN="-XX:TieredStopAtLevel=1 -XX:+UseSerialGC"
# shellcheck disable=SC2034 # The scripts that source this file use it.
DEPENDENCY_PLUGIN=org.apache.maven.plugins:maven-dependency-plugin:3.11.0

# Maven, with what it builds and downloads outside the checkout.
maven() {
    MAVEN_OPTS="$SHORT_RUN ${MAVEN_OPTS:-}" mvn -q -B -Dstyle.color=never \
        -Dorg.slf4j.simpleLogger.log.org.apache.maven.cli.transfer.Slf4jMavenTransferListener=warn \
        -Dmaven.repo.local="$CACHE/repository" -Draftsman.out="$out" "$@" 9>&-
}

# Maven guards its downloads. A script that installs into the cache holds this lock until it exits, because all checkouts share it.
lock_cache() {
    [ -z "${is_cache_locked:-}" ] || return 0
    exec 9> "$CACHE/lock"
    flock 9
    is_cache_locked=1
}

# Otherwise a project that depends on an outdated version or module would find the jar of an earlier run.
remove_installed_sdk() {
    lock_cache
    rm -rf "$CACHE/repository/io/github/raftsman"
}
