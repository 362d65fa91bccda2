#!/usr/bin/env bash
# Publishes the TypeScript SDK and the binary with npm, and runs jobs with the installed packages alone.
# A token stands in for trusted publishing.
set -euo pipefail
# shellcheck source=packaging/rehearsal/common.sh
. "$(dirname "$0")/common.sh"

build_files
start_registry
unset "${!npm_config_@}" "${!NPM_CONFIG_@}"
echo "${registry#http:}/npm/:_authToken=$SECRET" > "$WORK/npmrc"
export NPM_TRUSTS_WORKFLOW=true npm_config_registry=$registry/npm/ npm_config_userconfig=$WORK/npmrc npm_config_cache=$WORK/cache \
    npm_config_update_notifier=false
packages=$WORK/files
mkdir "$packages"
cp "$FILES"/*.tgz "$packages"
fail_next_upload 400 raftsman
expect_failure "400" publish npm "$packages"

# The build for the other architecture has failed.
own=$(node --print process.arch)
if [ "$own" = x64 ]; then other=arm64; else other=x64; fi
expect_failure "it depends on raftsman-bin-linux-$other@$version" publish npm "$packages"
expect_output "published raftsman@"
! grep -i warn "$WORK/log" || fail "npm warns about a package"
[ ! -e "$WORK/registry/npm/raftsman-bin" ] || fail "raftsman-bin was published with a dependency that is not"

# A package without a binary stands for the result of its rerun.
mkdir "$WORK/package"
tar -xOf "$packages/raftsman-bin-$version-linux-$own.tgz" package/package.json | sed "s/$own/$other/g" > "$WORK/package/package.json"
tar -czf "$packages/raftsman-bin-$version-linux-$other.tgz" -C "$WORK" package
expect_success "published raftsman-bin@" publish npm "$packages"
! grep -i warn "$WORK/log" || fail "npm warns about a package"
expect_nothing_published "$WORK/registry" publish npm "$packages"

enter_empty_project
# The project sees neither Rust nor an installed server.
node_folder=$WORK/node
mkdir "$node_folder"
ln -s "$(command -v node)" "$(command -v npm)" "$(command -v npx)" "$node_folder"
in_project() { PATH=$node_folder:/usr/bin:/bin env -u RAFTSMAN_BINARY timeout --kill-after=5 "$JOB_SECONDS_MAX" "$@"; }
expect_success "added 3 packages" in_project npm install --no-audit --no-fund raftsman raftsman-bin
expect_success SUCCEEDED in_project npx raftsman dev --once --port 0
grep -q '^jemalloc' node_modules/raftsman-bin-linux-*/THIRD-PARTY-NOTICES.txt || fail "the binary's package lacks the notices"
readme_example typescript js > first.mjs
BINARY=node_modules/.bin/raftsman run_job "hello Ann" node first.mjs
expect_success "started" in_project node --input-type=module --eval \
    'const cluster = await (await import("raftsman/testing")).startCluster(); console.log("started"); await cluster.close();'

mkdir "$WORK/windows"
cd "$WORK/windows"
expect_success "added 1 package" in_project npm install --no-audit --no-fund --os win32 raftsman-bin
expect_failure "You can also run the container image" in_project npx raftsman version
