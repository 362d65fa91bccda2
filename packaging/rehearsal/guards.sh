#!/usr/bin/env bash
# Checks what needs no registry: missing accounts, the placeholder, set-owner.sh, the site's decision, and the two generators.
set -euo pipefail
# shellcheck source=packaging/rehearsal/common.sh
. "$(dirname "$0")/common.sh"

for job in github image chart pypi npm maven crates site; do expect_success "not configured" publish "$job" "$WORK"; done
MAVEN_GPG_KEY=key expect_failure "also set MAVEN_CENTRAL_USERNAME MAVEN_CENTRAL_PASSWORD" publish maven
PUBLISH_SITE=false expect_success "not configured" publish site
NPM_TRUSTS_WORKFLOW=false expect_success "not configured" publish npm "$WORK"
PUBLISH_SITE=ture expect_failure "must be true or false" publish site
expect_success "can be published" publish check
GITHUB_REF_NAME=v0.0.1 expect_failure "but Cargo.toml has version" publish check
GITHUB_REPOSITORY=fork/raftsman expect_failure "but the packages link to" publish check

packaging/notices.py > /dev/null
packaging/rust_sdk.py "$WORK/sdk" > "$WORK/crates"
! grep -E 'api|cli$|jobtracker|raft$|state-machine|storage' "$WORK/crates" || fail "the Rust SDK must not need these crates of the server"

# The remaining checks change files, so they get a clone of their own.
git clone --quiet --shared . "$WORK/clone" 2> /dev/null
cd "$WORK/clone"
REPOSITORY=$PWD

export PUBLISH_SITE=true GITHUB_OUTPUT=$WORK/output
sed -i "s/^version = \"$version\"$/version = \"999.0.0\"/" Cargo.toml
git tag v999.0.0 "$(git -c user.name=owner -c user.email=owner@localhost stash create)"
git checkout --quiet Cargo.toml
expect_success "keeps the manual of the newer release" publish site
[ ! -e "$GITHUB_OUTPUT" ] || fail "an old tag would replace the site of a newer one"
git tag --delete v999.0.0 > /dev/null
# The workflow has refused these tags, because they do not name the version of their commit.
git tag v998.0.0
git tag "v$version-rc1"
expect_success "the site gets the manual" publish site
grep -qx publish=true "$GITHUB_OUTPUT"

expect_failure "must be the name of a GitHub account" packaging/set-owner.sh 'a&b'
expect_failure "must be the name of a GitHub account" packaging/set-owner.sh other/.git
expect_failure "usage" packaging/set-owner.sh other --go
expect_success "so it will not be published" packaging/set-owner.sh other/jobs.git
! git grep -F "$OWNER_PLACEHOLDER" -- ':!packaging/common.sh' ':!docs/internals/releasing.md' || fail "set-owner.sh left these placeholders"
! git grep -F "https://github.com/$GITHUB_REPOSITORY" || fail "set-owner.sh left these links"
git diff --quiet -- '*.go' '*go.mod' '*.java' || fail "set-owner.sh changed code without --break-go-imports"
GITHUB_REPOSITORY=other/jobs expect_success "not configured" publish go
expect_success "the repository is" packaging/set-owner.sh other --break-go-imports
[ "$(go_module)" = github.com/other/jobs/sdk/go ] || fail "the Go module is $(go_module)"
git diff --quiet HEAD^ -- tests/released '*.java' || fail "set-owner.sh changed tests/released or Java's packages"

# The owner then names the published group in the Java guide.
sed -i 's/<groupId>io.github.raftsman</<groupId>io.github.other</' sdk/java/README.md
packaging/sync-version.sh --check

sed -i "/^repository = /s,/other/,/$OWNER_PLACEHOLDER/," Cargo.toml
for job in check github image chart pypi npm maven crates go site; do expect_failure "still the placeholder" publish "$job" "$WORK"; done
