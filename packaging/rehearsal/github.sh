#!/usr/bin/env bash
# Publishes small files through a stand-in for `gh`: an interrupted upload, a release without ARM, and a rerun after a second build.
set -euo pipefail
# shellcheck source=packaging/rehearsal/common.sh
. "$(dirname "$0")/common.sh"

export GH_TOKEN=$SECRET RELEASE=$WORK/release
mkdir "$WORK/bin" "$WORK/files"
ln -s "$REPOSITORY/packaging/rehearsal/fake-gh.sh" "$WORK/bin/gh"
PATH=$WORK/bin:$PATH

# Usage: build CONTENT FILE...
build() {
    local file
    for file in "${@:2}"; do echo "$1" > "$WORK/files/$file"; done
    (cd "$WORK/files" && sha256sum raftsman-* > SHA256SUMS)
}

build first raftsman-1.tar.xz raftsman-2.tgz
GH_DOWN=1 expect_failure "cannot tell whether the release exists" publish github "$WORK/files"
GH_FAIL=raftsman-2.tgz expect_failure "the upload broke off" publish github "$WORK/files"
[ -e "$RELEASE/draft" ] || fail "an incomplete release was published"

build second raftsman-1.tar.xz raftsman-2.tgz
expect_success "no ARM files" publish github "$WORK/files"
[ ! -e "$RELEASE/draft" ] || fail "the release is still a draft"
[ "$(cat "$RELEASE"/assets/raftsman-{1.tar.xz,2.tgz})" = $'first\nsecond' ] || fail "the rerun replaced a file, or did not add the other"

build third raftsman-1.tar.xz raftsman_1_arm64.deb
expect_success "published SHA256SUMS-aarch64" publish github "$WORK/files"
(cd "$RELEASE/assets" && sha256sum --check --strict --quiet SHA256SUMS SHA256SUMS-aarch64)
expect_nothing_published "$RELEASE" publish github "$WORK/files"
