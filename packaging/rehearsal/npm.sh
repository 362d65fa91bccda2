#!/usr/bin/env bash
# Publishes the TypeScript SDK with npm, and runs a job with the installed package. A token stands in for trusted publishing.
set -euo pipefail
# shellcheck source=packaging/rehearsal/common.sh
. "$(dirname "$0")/common.sh"

build_files
start_registry
unset "${!npm_config_@}" "${!NPM_CONFIG_@}"
echo "${registry#http:}/npm/:_authToken=$SECRET" > "$WORK/npmrc"
export NPM_TRUSTS_WORKFLOW=true npm_config_registry=$registry/npm/ npm_config_userconfig=$WORK/npmrc npm_config_cache=$WORK/cache \
    npm_config_update_notifier=false
fail_next_upload 400 raftsman
expect_failure "400" publish npm "$FILES"
expect_success "published raftsman@" publish npm "$FILES"
! grep -i warn "$WORK/log" || fail "npm warns about the package"
expect_nothing_published "$WORK/registry" publish npm "$FILES"

enter_empty_project
echo '{}' > package.json
npm install --loglevel error --no-audit --no-fund raftsman > /dev/null
readme_example typescript js > first.mjs
run_job "hello Ann" node first.mjs
