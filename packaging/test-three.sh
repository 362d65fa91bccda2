#!/usr/bin/env bash
# Makes a cluster of three small Debians as docs/operations/cluster.md tells a person: `test-three.sh ROOT PACKAGE.deb`. `test.sh` runs it in
# namespaces of its own, so that nothing is left of it when it ends, however it does.
#
# The shell blocks of the page are typed as they stand, by a user who may use sudo. The first line of each says on which server; where
# it asks for the server's own name and address, those of n1 are replaced in the line after it.
set -euo pipefail
root=$1
package=$2
page=../docs/operations/cluster.md
section="## Start three JobTrackers"
work=$(dirname "$root")/three
MACHINES=(1 2 3)
# For what a person would not wait for any longer.
BLOCK_SECONDS_MAX=60

say() { echo "test-package: $*"; }
fail() { say "$*" >&2; exit 1; }
seen_by() { ssh -q -F "$work/ssh" "admin@10.0.0.$1" "${@:2}" < /dev/null; }

# Nobody but these machines is on this network.
mount --make-rprivate /
ip link set lo up
ip link add machines type bridge
ip address add 10.0.0.254/24 dev machines
ip link set machines up

mkdir "$work"
ssh-keygen -q -t ed25519 -N '' -f "$work/key"
cat > "$work/ssh" << SSH
IdentityFile $work/key
StrictHostKeyChecking no
UserKnownHostsFile /dev/null
ConnectTimeout 1
SSH

for n in "${MACHINES[@]}"; do
    machine=$work/n$n
    mkdir -p "$machine"/{changed,aside,root}
    mount -t overlay -o "lowerdir=$root,upperdir=$machine/changed,workdir=$machine/aside" overlay "$machine/root"
    echo "n$n" > "$machine/root/etc/hostname"
    echo "127.0.0.1 localhost n$n" > "$machine/root/etc/hosts"
    printf '[Match]\nName=host0\n[Network]\nAddress=10.0.0.%s/24\n' "$n" > "$machine/root/etc/systemd/network/10-host0.network"
    systemctl --quiet --root="$machine/root" enable systemd-networkd
    # Whoever runs the servers may call them, and each from each.
    chroot "$machine/root" useradd --create-home --shell /bin/bash admin
    echo 'admin ALL=(ALL) NOPASSWD: ALL' > "$machine/root/etc/sudoers.d/admin"
    install -d -m 700 "$machine/root/home/admin/.ssh"
    install -m 600 "$work/key" "$machine/root/home/admin/.ssh/id_ed25519"
    install -m 600 "$work/key.pub" "$machine/root/home/admin/.ssh/authorized_keys"
    echo 'StrictHostKeyChecking no' > "$machine/root/home/admin/.ssh/config"
    cp "$package" "$machine/root/home/admin/"
    chroot "$machine/root" chown -R admin: /home/admin
    systemd-nspawn --quiet --register=no --keep-unit --machine="n$n" --network-bridge=machines --directory="$machine/root" --boot \
        > "$machine/log" 2>&1 < /dev/null &
done
for n in "${MACHINES[@]}"; do
    for ((tries = 0; ; tries++)); do
        seen_by "$n" true && break
        [ "$tries" -lt 100 ] || { tail "$work/n$n/log" >&2; fail "n$n does not boot"; }
        sleep 0.3
    done
done

# Each block of the section becomes a file.
awk -v section="$section" -v to="$work/block" '
    /^## / { inside = $0 == section }
    inside && /^```sh$/ { name = sprintf("%s.%02d", to, ++number); next }
    /^```$/ { name = "" }
    name { print > name }' "$page"

# `typed N BLOCK` types a block on machine N, in a shell that stays open: what one block exports, the next one has.
typed() {
    local n=$1 block=$2 shell
    shell="set -euo pipefail; touch ~/.open; . ~/.open; $(cat "$block"); export -p > ~/.open"
    timeout "$BLOCK_SECONDS_MAX" ssh -q -F "$work/ssh" "admin@10.0.0.$n" "bash -c $(printf %q "$shell")" < /dev/null > "$work/said" 2>&1 && return
    {
        say "this block of \"$section\" in docs/operations/cluster.md fails on n$n:"
        sed 's/^/    /' "$block"
        say "it says:"
        sed 's/^/    /' "$work/said"
        for each in "${MACHINES[@]}"; do
            say "and the services on n$each:"
            seen_by "$each" sudo journalctl --no-pager --output=cat --lines=15 --unit=raftsman-jobtracker --unit=raftsman-tasktracker \
                | sed 's/^/    /'
        done
    } >&2
    exit 1
}

# Who has neither the secret nor an address of loopback makes no cluster, and is told what he lacks.
cat > "$work/stranger" << 'STRANGER'
if RAFTSMAN_CA_FILE=/etc/raftsman/tls/ca.pem raftsman cluster init --addr 10.0.0.1:5870 --join 10.0.0.1:5871 2> refused; then exit 1; fi
grep admin-token refused || { cat refused; exit 1; }
STRANGER

for block in "$work"/block.*; do
    first=$(head -n 1 "$block")
    case $first in
        "# on n1: the cluster"*) typed 1 "$work/stranger" && typed 1 "$block" ;;
        "# on n1"*) typed 1 "$block" ;;
        "# on each server"*)
            for n in "${MACHINES[@]}"; do
                sed "2s/n1/n$n/; 2s/10\.0\.0\.1/10.0.0.$n/" "$block" > "$work/own"
                typed "$n" "$work/own"
            done
            ;;
        *) fail "a block of \"$section\" does not say for which server it is: $first" ;;
    esac
    say "done: ${first#\# }"
done

# What the page says of it: all three vote, in TLS, and only for who has a token.
cat > "$work/after" << 'AFTER'
[ "$(raftsman cluster status | grep -cE '^n[123] +(leader|follower) +up ')" = 3 ]
if env -u RAFTSMAN_TOKEN_FILE raftsman cluster status; then exit 1; fi
if env -u RAFTSMAN_TOKEN_FILE -u RAFTSMAN_CA_FILE raftsman cluster status; then exit 1; fi
AFTER
typed 1 "$work/after"
