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
# shellcheck source=packaging/machines.sh
. ./machines.sh
extract_blocks "$section"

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
