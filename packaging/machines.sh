# shellcheck shell=bash disable=SC2154  # The caller sets the variables.
# Boots three copies of the Debian in $root, as n1 to n3 at 10.0.0.1 to 10.0.0.3, for a test of the commands of $page. Each has the user
# admin, who may use sudo and has $package. The caller needs its own network, mount and PID namespaces, and names a new directory $work.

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

# Writes the shell blocks of the page to $work/block.NN. With an argument, it writes only those of that section.
extract_blocks() {
    awk -v section="${1:-}" -v to="$work/block" '
        /^## / { inside = section == "" || $0 == section }
        inside && /^```sh$/ { name = sprintf("%s.%02d", to, ++number); next }
        /^```$/ { name = "" }
        name { print > name }' "$page"
}

# `typed N BLOCK [INPUT]` runs a block on machine N. The next block gets the variables that it exports.
typed() {
    local n=$1 block=$2 shell
    shell="set -euo pipefail; touch ~/.open; . ~/.open; $(cat "$block"); export -p > ~/.open"
    timeout "$BLOCK_SECONDS_MAX" ssh -q -F "$work/ssh" "admin@10.0.0.$n" "bash -c $(printf %q "$shell")" < "${3:-/dev/null}" > "$work/said" 2>&1 \
        && return
    {
        say "this block for ${page#../} fails on n$n:"
        sed 's/^/    /' "$block"
        say "it says:"
        sed 's/^/    /' "$work/said"
        for each in "${MACHINES[@]}"; do
            say "and the services on n$each:"
            seen_by "$each" sudo journalctl --no-pager --output=cat --lines=15 "--unit='raftsman-*'" \
                | sed 's/^/    /'
        done
    } >&2
    exit 1
}
