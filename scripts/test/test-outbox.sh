#!/usr/bin/env bash
# Usage: test-outbox.sh RAFTSMAN [--faults] [DATABASE...]
#
# Tests the outbox against real servers: postgres (also through PgBouncer), mariadb and mysql. With --faults, it takes 20,000
# transactions on each through leader kills, a partition, a switchover and restarts of the database. tests/outbox has the scenarios.
# Debian provides the first two, which are the default. MySQL comes from conda-forge, and needs micromamba.
set -euo pipefail

MYSQL=9.6.0

usage="usage: test-outbox.sh RAFTSMAN [--faults] [postgres|mariadb|mysql...]"
fail() { echo "test-outbox: $*" >&2; exit 2; }
raftsman=$(command -v "${1:?$usage}") || fail "$1 is not an executable; $usage"
raftsman=$(realpath "$raftsman")
shift
program=tests/outbox/scenarios.py
if [ "${1:-}" = --faults ]; then
    program=tests/outbox/faults.py
    shift
fi
[ $# -gt 0 ] || set -- postgres mariadb
cd "$(dirname "$0")/../.."

tools=${RAFTSMAN_TOOLS:-$HOME/.cache/raftsman/tools}
python=$(scripts/tools/python-env.sh clients)/bin/python
export PYTHONPATH=benches:tests PYTHONDONTWRITEBYTECODE=1

for database; do
    case $database in
        postgres)
            # The package would start a service, so it is only unpacked.
            export PGBOUNCER=$tools/pgbouncer/usr/sbin/pgbouncer
            [ -x "$PGBOUNCER" ] || scripts/test/apt.sh unpack pgbouncer "$tools/pgbouncer"
            "$PGBOUNCER" --version > /dev/null 2>&1 || scripts/test/apt.sh install libevent-dev libc-ares-dev
            scripts/test/with-postgres.sh "$python" "$program" "$raftsman" postgres
            ;;
        mariadb)
            [[ -x /usr/sbin/mariadbd && -x /usr/bin/my_print_defaults ]] ||
                scripts/test/apt.sh install mariadb-server-core mariadb-client-core
            "$python" "$program" "$raftsman" mariadb
            ;;
        mysql)
            export MYSQLD=$tools/mysql-$MYSQL/bin/mysqld
            [ -x "$MYSQLD" ] || micromamba create --yes --quiet --prefix "$tools/mysql-$MYSQL" --override-channels \
                --channel conda-forge "mysql-server=$MYSQL" || fail "cannot install MySQL from conda-forge with micromamba"
            "$python" "$program" "$raftsman" mysql
            ;;
        *) fail "unknown database $database; $usage" ;;
    esac
done
echo "outbox: ok"
