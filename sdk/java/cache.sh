# shellcheck shell=bash
# What check.sh and lint.sh share: where they build and what they remember. RAFTSMAN_JAVA_CACHE names another place.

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

# Every file of this folder, whoever wrote it, and the guide and the example that check.sh runs.
state() {
    find . ../../docs/guides/workflows.md ../../examples/spring-shop -type f -print0 |
        LC_ALL=C sort -z | xargs -0 sha256sum | sha256sum | cut -c1-32
}

skip_unless_changed() {
    # A file that is edited during the check must not count as checked.
    state_at_start="$(state)"
    if [[ "$(cat "$CACHE/$1" 2> /dev/null)" == "$state_at_start" ]]; then
        echo "Java SDK: nothing has changed since it was $1"
        exit 0
    fi
}

remember() { echo "${state_at_start:-$(state)}" > "$CACHE/$1"; }
