#!/usr/bin/env bash
# Usage: apt.sh install PACKAGE...
#        apt.sh unpack PACKAGE DIRECTORY
#
# Installs Debian packages for a test, or unpacks one whose installation would start a service. Concurrent calls wait for each other.
set -euo pipefail
LOCK_SECONDS_MAX=900

fail() { echo "apt.sh: $*" >&2; exit 1; }
as_root() { if [ "$(id -u)" = 0 ]; then "$@"; else sudo "$@"; fi; }

case ${1:-} in
    install) packages=("${@:2}") ;;
    unpack) packages=("$2") ;;
    *) fail "the first argument must be install or unpack" ;;
esac
advice="install the equivalent of these Debian packages: ${packages[*]}"
command -v apt-get > /dev/null || fail "apt-get is missing; $advice"

# DPkg::Lock::Timeout does not cover the lock of `apt-get update`. Every user can lock this directory.
exec 9< /var/lib/apt
flock --wait "$LOCK_SECONDS_MAX" 9 || fail "another script has been using apt for $LOCK_SECONDS_MAX s"
update() { as_root apt-get update -qq || fail "cannot update the package lists; $advice"; }

if [ "$1" = install ]; then
    echo "installing ${packages[*]}" >&2
    update
    as_root env DEBIAN_FRONTEND=noninteractive \
        apt-get -o DPkg::Lock::Timeout="$LOCK_SECONDS_MAX" install -qq -y --no-install-recommends "${packages[@]}" > /dev/null 9<&-
else
    work=$(mktemp -d)
    trap 'rm -rf "$work"' EXIT
    # The download needs no root, unless the package lists are missing or stale.
    (cd "$work" && { apt-get download -qq "$2" 2> /dev/null || { update && apt-get download -qq "$2"; }; })
    mkdir -p "$3"
    dpkg-deb --extract "$work"/*.deb "$3"
fi
