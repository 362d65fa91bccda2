#!/usr/bin/env bash
# Usage: rehearse.sh BINARY [PART...]
#        rehearse.sh --quick
#
# Rehearses a release of the last commit, and uploads nothing. A clone gets an owner and a tag, and the scripts of the release workflow
# publish it to registries on loopback, at least twice each. Every SDK is then installed from there into an empty project, and runs a job.
# Each part is a file in packaging/rehearsal. --quick runs the parts that need no binary and take seconds.
set -euo pipefail
# shellcheck source=packaging/common.sh
. "$(dirname "$0")/common.sh"

ALL_PARTS=(guards github files pypi npm maven crates go image chart)
if [ "$*" = --quick ]; then
    parts=(guards github)
else
    [ -x "${1:-}" ] || fail "usage: rehearse.sh BINARY [PART...], or rehearse.sh --quick"
    binary=$(realpath "$1")
    parts=("${@:2}")
    [ ${#parts[@]} != 0 ] || parts=("${ALL_PARTS[@]}")
fi
for part in "${parts[@]}"; do
    [[ " ${ALL_PARTS[*]} " == *" $part "* ]] || fail "$part is not a part; choose from: ${ALL_PARTS[*]}"
done

# The real accounts and the settings of a real workflow must never reach the publishing scripts.
unset "${!GH_@}" "${!GITHUB_@}" "${!ACTIONS_@}" "${!IMAGE_@}" "${!CHART_@}" "${!TWINE_@}" "${!MAVEN_CENTRAL_@}" "${!MAVEN_GPG_@}" \
    "${!CARGO_REGISTRY_@}" PYPI_TOKEN NPM_TRUSTS_WORKFLOW PUBLISH_SITE
CARGO_TARGET_DIR=$(realpath -m "${CARGO_TARGET_DIR:-$REPOSITORY/target}/rehearsal")
export CARGO_TARGET_DIR LEVEL=1 PYTHONDONTWRITEBYTECODE=1

work=$(mktemp -d)
trap 'rm -rf --one-file-system "$work"' EXIT
git clone --quiet --no-tags "$REPOSITORY" "$work/clone" 2> "$work/log" || fail "cannot clone the repository: $(< "$work/log")"
cd "$work/clone"
packaging/set-owner.sh Rehearsal-Owner/raftsman --break-go-imports > /dev/null
git config user.name Rehearsal
git config user.email rehearsal@localhost
git config commit.gpgSign false
git config tag.gpgSign false
git commit --quiet --all --message "Set the owner"
GITHUB_REF_NAME=v$(cargo_field version)
export GITHUB_REF_NAME GITHUB_REPOSITORY=Rehearsal-Owner/raftsman
git tag "$GITHUB_REF_NAME"
git clone --quiet --bare . "$work/origin.git"
git remote set-url origin "$work/origin.git"

failed=()
for part in "${parts[@]}"; do
    began=$SECONDS
    mkdir "$work/$part"
    if BINARY=${binary:-} FILES=$work/release WORK=$work/$part "packaging/rehearsal/$part.sh" < /dev/null; then
        say "$part: ok after $((SECONDS - began)) s"
    else
        say "$part: FAILED"
        failed+=("$part")
    fi
done
[ ${#failed[@]} = 0 ] || fail "these parts failed: ${failed[*]}"
say "passed, and nothing was uploaded"
