#!/usr/bin/env bash
# Installs a Debian package as a user does, on a small Debian that is made for it and boots with its own systemd:
# `test.sh PACKAGE.deb`. It needs root, and takes 6 minutes. `test-one-server.sh` and `test-three.sh` follow the manual on three copies
# of that Debian, and `test-inside.sh` checks the services and the removal on one.
set -euo pipefail
package=$(realpath "$1")
cd "$(dirname "$0")"

say() { echo "test-package: $*"; }
fail() { say "$*" >&2; exit 1; }

[[ $(id -u) == 0 ]] || fail "this wants root, for a Debian of its own"
PATH=$PATH:/usr/sbin:/sbin
if ! type systemd-nspawn ssh ip > /dev/null 2>&1; then
    ../scripts/test/apt.sh install systemd-container openssh-client iproute2
fi

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
root=$work/root

# It has no network later, so what the package needs is there before.
needs=$(for field in Depends Recommends; do dpkg-deb --field "$package" $field; done | sed 's/([^)]*)//g; s/ //g' | paste -sd ,)
../scripts/test/minimal-debian.sh "$root" --include="systemd,sudo,openssh-server,cron,needrestart,$needs"

for test in test-one-server.sh test-three.sh; do
    say "running $test"
    unshare --net --mount --pid --fork --kill-child --mount-proc "./$test" "$root" "$package" || fail "it failed, see above"
done

cp "$package" "$root/raftsman.deb"
cp test-inside.sh "$root/test.sh"
cat > "$root/etc/systemd/system/test.service" << 'UNIT'
[Unit]
SuccessAction=exit
FailureAction=exit
[Service]
Type=oneshot
ExecStart=/test.sh
StandardOutput=file:/said
StandardError=inherit
TimeoutStartSec=3min
UNIT
say "trying the package on one of them"
if ! systemd-nspawn --quiet --register=no --keep-unit --private-network --directory="$root" --boot systemd.unit=test.service \
    > "$work/log" 2>&1 < /dev/null; then
    cat "$root/said" >&2 || tail "$work/log" >&2
    fail "it failed, see above"
fi
grep '^== ' "$root/said"
say "ok"
