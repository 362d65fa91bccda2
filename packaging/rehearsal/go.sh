#!/usr/bin/env bash
# Pushes the Go module's tag to a folder that stands in for the repository, and runs a job with the module that Go fetches from there.
set -euo pipefail
# shellcheck source=packaging/rehearsal/common.sh
. "$(dirname "$0")/common.sh"

origin=$(git remote get-url origin)
git push --quiet origin "HEAD^:refs/tags/sdk/go/v$version"
expect_failure "release a new version" publish go
git push --quiet --delete origin "sdk/go/v$version"
expect_success "published the tag" publish go
expect_nothing_published "$origin" publish go

PATH=$(sdk/go/find-go.sh):$PATH
export GIT_ALLOW_PROTOCOL=file GIT_CONFIG_COUNT=1 GIT_CONFIG_KEY_0=url.file://$origin.insteadOf GOPRIVATE='*' GOPROXY=direct \
    GOMODCACHE=$WORK/modules GOFLAGS=-modcacherw GOTOOLCHAIN=local
GIT_CONFIG_VALUE_0=$(cargo_field repository)
export GIT_CONFIG_VALUE_0

enter_empty_project
readme_example go go > main.go
go mod init shop 2> /dev/null
expect_success "v$version" go get "$(go_module)@v$version"
cmp "$(go list -m -f '{{.Dir}}' "$(go_module)")/LICENSE" "$REPOSITORY/LICENSE"
go build
run_job "hello world" ./shop
