#!/usr/bin/env bash
# Usage: minimal-debian.sh DIRECTORY [DEBOOTSTRAP_OPTION...]
#
# Installs a minimal system of this host's Debian release into a directory, from the mirror that apt uses. It needs root.
set -euo pipefail
PATH=$PATH:/usr/sbin:/sbin

fail() { echo "minimal-debian: $*" >&2; exit 1; }

command -v debootstrap > /dev/null || "$(dirname "$0")/apt.sh" install debootstrap
release=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)
# shellcheck disable=SC2016  # These are apt's own variables.
mirror=$(apt-get indextargets --format '$(RELEASE) $(COMPONENT) $(REPO_URI)' 'Created-By: Packages' \
    | awk -v release="$release" '$1 == release && $2 == "main" && !found++ { print $3 }')
[[ -n $mirror ]] || fail "apt has no mirror of $release; run \`apt-get update\`"

echo "minimal-debian: installing $release, which takes about a minute" >&2
log=$(debootstrap --variant=minbase "${@:2}" "$release" "$1" "$mirror" 2>&1) || fail "debootstrap failed: $(tail <<< "$log")"
