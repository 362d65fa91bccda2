#!/usr/bin/env bash
# Usage: with-postgres.sh check-example.sh RAFTSMAN
#
# Runs the commands of examples/spring-shop/README.md in a copy of the example, and checks that the order is shipped. The functions below
# only move each server to a free loopback port. check.sh calls this, with MAVEN_OPTS that keep Maven's output outside the checkout.
set -euo pipefail
binary=$1
sdk="$(realpath "$(dirname "$0")")"
work="$(mktemp -d)"
# shellcheck disable=SC2046 # Each process id is an argument.
trap 'kill $(jobs -p) 2> /dev/null || true; wait; rm -rf "$work"' EXIT
mkdir "$work/sdk" "$work/examples"
ln -s "$sdk" "$work/sdk/java"
cp -R "$sdk/../../examples/spring-shop" "$work/examples"
cd "$work/examples/spring-shop"
touch "$work/shop"
createdb shop

fail() {
    tail -n 40 "${state:-$work}/log" "$work/shop" >&2 || true
    echo "the Spring shop's README: $*" >&2
    exit 1
}

await() {
    local deadline=$((SECONDS + 120))
    until "$@"; do
        ((SECONDS < deadline)) || fail "timed out: $*"
        sleep 0.1
    done
}

# This process keeps the JobTracker's two ports reserved.
coproc PYTHONPATH="$sdk/../conformance" exec python3 -B -c '
import kit_path, python_kit, sys
print(python_kit.reserve_address(), python_kit.reserve_address(), flush=True)
sys.stdin.read()'
read -r RAFTSMAN_ADDR peer_address <&"${COPROC[0]}"
export RAFTSMAN_ADDR TMPDIR="$work"

mvn() { command mvn -q -B -Dstyle.color=never "$@"; }

raftsman() {
    set -- "${@/#127.0.0.1:5870/$RAFTSMAN_ADDR}"
    [[ $1 != jobtracker ]] || exec "$binary" "${@/#127.0.0.1:5871/$peer_address}" --config /dev/null --set limits.disk_free_min_percent=0
    "$binary" "$@"
}

java() {
    SERVER_ADDRESS=127.0.0.1 SERVER_PORT=0 exec java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC "$@" > "$work/shop"
}

# Fails like a refused connection until the shop listens.
curl() {
    kill -0 $! 2> /dev/null || fail "the shop has exited"
    local port
    port="$(sed -n 's/.*Tomcat started on port \([0-9]*\).*/\1/p' "$work/shop")"
    [[ -n $port ]] || return 7
    command curl --noproxy 127.0.0.1 "${@/localhost:8080/127.0.0.1:$port}"
}

# shellcheck disable=SC2016 # The backticks are Markdown fences.
sed -n '/^```sh$/,/^```$/{/^```/d;p}' README.md | sed "s|localhost/shop|$PGHOST:$PGPORT/shop|" > "$work/commands"
# shellcheck source=/dev/null
. "$work/commands"

is_shipped() { [[ "$(psql -At -d shop -c 'select count(*) from shop_shipment')" == 1 ]]; }
is_listed() { [[ "$(raftsman job list -g spring-shop)" == *"$1"* ]]; }
await is_shipped
await is_listed order.fulfil
await is_listed open-orders-report
is_declared() { [[ "$(raftsman job get -g spring-shop --task-id open-orders-report -o json)" =~ \"schedule_set\":\ ?\"spring-shop ]]; }
await is_declared
