# shellcheck shell=bash
# Runs Maven outside the checkout. Downloads are cached, but the result of a check never is. RAFTSMAN_JAVA_CACHE names another place.

CACHE="${RAFTSMAN_JAVA_CACHE:-$HOME/.cache/raftsman/java}"
mkdir -p "$CACHE"
# One at a time: all checkouts install into the same repository.
exec 9> "$CACHE/lock"
flock 9
out="$(mktemp -d "$CACHE/out.XXXXXX")"
trap 'rm -rf "$out"' EXIT

# Maven, with what it builds and downloads outside the checkout.
maven() {
    mvn -q -B -Dstyle.color=never -Dorg.slf4j.simpleLogger.log.org.apache.maven.cli.transfer.Slf4jMavenTransferListener=warn \
        -Dmaven.repo.local="$CACHE/repository" -Draftsman.out="$out" "$@" 9>&-
}

# Otherwise a project that depends on an outdated version or module would find the jar of an earlier run.
remove_installed_sdk() { rm -rf "$CACHE/repository/io/github/raftsman"; }
