# shellcheck shell=bash
# Prepares Redis and the SDK's package for the Celery tests, and changes to their folder. Source this file.

# shellcheck source=sdk/python/check_support/setup.sh
. "$(dirname "${BASH_SOURCE[0]}")/../check_support/setup.sh"
cd "$root/sdk/python/celery_tests" || exit

# Debian's redis-server would start a service. Its program is a link to this one from redis-tools.
if ! command -v redis-server > /dev/null; then
    command -v redis-check-rdb > /dev/null || "$root/scripts/test/apt.sh" install redis-tools
    ln -s "$(command -v redis-check-rdb)" "$work/redis-server"
    PATH=$work:$PATH
fi

# The package is installed, because `celery raftsman` is an entry point.
../install-package.sh "$work/site"
PYTHONPATH=$work/site:$root/tests:$root/sdk/conformance:$PWD:$PYTHONPATH
unset "${!CELERY_@}"
