#!/usr/bin/env bash
# Usage: with-postgres.sh COMMAND...
#
# Runs a command with a temporary PostgreSQL server on a free loopback port, and exits with the command's status. Installs Debian's
# postgresql if it is missing. The command receives these variables:
#
#   DATABASE_URL                        postgres://postgres@127.0.0.1:PORT/postgres?sslmode=disable (no password)
#   PGHOST, PGPORT, PGUSER, PGDATABASE  The same, for psql and libpq. The server's programs are first on the PATH.
#   POSTGRES_RESTART                    A program that restarts the server on the same port and returns when it accepts connections.
#                                       `$POSTGRES_RESTART immediate` simulates a crash instead of a clean shutdown.
set -euo pipefail

START_ATTEMPTS_MAX=10

fail() {
    echo "with-postgres: $*" >&2
    exit 1
}

as_root() {
    if [ "$(id -u)" = 0 ]; then "$@"; else sudo "$@"; fi
}

newest_installation() {
    local found
    found=$(compgen -G '/usr/lib/postgresql/*/bin/postgres' | sort -V | tail -n 1) && dirname "$found"
}

# The package would start a system service. Debian asks policy-rc.d first, and status 101 prevents the start.
install_postgres() (
    command -v apt-get > /dev/null || fail "PostgreSQL is not in /usr/lib/postgresql and there is no apt-get; use Debian or Ubuntu"
    as_root true || fail "PostgreSQL is missing and installing it requires root; run: apt-get install postgresql"
    policy=/usr/sbin/policy-rc.d
    if [ ! -e "$policy" ]; then
        trap 'as_root rm -f "$policy"' EXIT
        printf '#!/bin/sh\nexit 101\n' | as_root tee "$policy" > /dev/null
        as_root chmod 755 "$policy"
    fi
    echo "with-postgres: installing postgresql"
    as_root flock /var/lib/apt apt-get update -qq || true
    as_root flock /var/lib/apt env DEBIAN_FRONTEND=noninteractive apt-get -o DPkg::Lock::Timeout=300 install -y -qq --no-install-recommends postgresql
    if [ -d /run/systemd/system ]; then as_root systemctl disable --now --quiet postgresql || true; fi
)

clean_up() {
    "$work/pg_ctl" stop --mode immediate > /dev/null 2>&1 || true
    rm -rf "$work"
}

[ $# -gt 0 ] || fail "no command was given; usage: with-postgres.sh COMMAND..."
newest_installation > /dev/null || install_postgres >&2
programs=$(newest_installation)

# PostgreSQL does not run as root, and another user may be unable to enter root's TMPDIR.
owner=()
if [ "$(id -u)" = 0 ]; then
    work=$(mktemp -d /tmp/postgres.XXXXXX)
    chown nobody "$work"
    owner=(setpriv --reuid nobody --regid "$(id -g nobody)" --clear-groups)
else
    work=$(mktemp -d -t postgres.XXXXXX)
fi
trap clean_up EXIT

cat > "$work/pg_ctl" << SCRIPT
#!/usr/bin/env bash
cd /
exec ${owner[*]} "$programs/pg_ctl" --pgdata "$work/data" --log "$work/log" --wait --timeout 120 --silent "\$@" < /dev/null
SCRIPT
cat > "$work/restart" << SCRIPT
#!/usr/bin/env bash
exec "$work/pg_ctl" restart --mode "\${1:-fast}"
SCRIPT
chmod +x "$work/pg_ctl" "$work/restart"

(cd / && "${owner[@]}" "$programs/initdb" --pgdata "$work/data" --username postgres --auth trust --encoding UTF8 --no-locale --no-sync) \
    > /dev/null
# Without fsync, committed data still survives a crash of the server, because only a crash of the host loses the page cache.
cat >> "$work/data/postgresql.conf" << SETTINGS
listen_addresses = '127.0.0.1'
unix_socket_directories = ''
fsync = off
shared_buffers = 32MB
SETTINGS

# The port is below the ephemeral range, so that no outgoing connection takes it during a restart. It is also below the fixed
# ports of tests/released.
for ((attempt = 1; ; attempt++)); do
    port=$((20000 + RANDOM % 7000))
    echo "port = $port" >> "$work/data/postgresql.conf"
    "$work/pg_ctl" start 2> /dev/null && break
    grep -q 'TCP/IP sockets' < <(tail -n 5 "$work/log") || fail "the server did not start; its log ends with: $(tail -n 5 "$work/log")"
    ((attempt < START_ATTEMPTS_MAX)) || fail "the server did not start in $attempt attempts; its log ends with: $(tail -n 5 "$work/log")"
done

export PGHOST=127.0.0.1 PGPORT=$port PGUSER=postgres PGDATABASE=postgres POSTGRES_RESTART=$work/restart PATH=$programs:$PATH
export DATABASE_URL="postgres://$PGUSER@$PGHOST:$PGPORT/$PGDATABASE?sslmode=disable"

# The command runs in the background so that a signal to this script reaches it at once. It keeps the standard input and Ctrl-C.
env --default-signal=INT,QUIT "$@" <&0 &
command=$!
trap 'kill "$command" 2> /dev/null || true; wait "$command" || true; exit 143' TERM HUP
trap 'kill -INT "$command" 2> /dev/null || true; wait "$command" || true; exit 130' INT
wait "$command"
