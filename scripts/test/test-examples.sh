#!/usr/bin/env bash
# Usage: test-examples.sh RAFTSMAN [django|spring|xxl-job]
#
# Builds the example applications against the SDKs' packages, and takes them through a database crash, a worker kill, a redeploy and a
# leader kill. tests/examples/faults.py has the scenario. tests/examples/manual.py then runs the Java guide's Spring bean and outbox.
# Writes nothing into the checkout.
set -euo pipefail

usage="usage: test-examples.sh RAFTSMAN [django|spring|xxl-job]"
raftsman=$(command -v "${1:?$usage}") || { echo "test-examples: $1 is not an executable; $usage" >&2; exit 2; }
raftsman=$(realpath "$raftsman")
case ${2:-all} in
    all)
        "$(dirname "$0")/test-xxl-job.sh" "$raftsman"
        applications=(django spring)
        ;;
    django | spring) applications=("$2") ;;
    xxl-job) exec "$(dirname "$0")/test-xxl-job.sh" "$raftsman" ;;
    *) echo "test-examples: unknown application $2; $usage" >&2; exit 2 ;;
esac
cd "$(dirname "$0")/../.."

build_django() {
    cp -R examples/django-shop "$work"
    sdk/python/install-package.sh "$work/site"
}

# The subshell ends the lock that cache.sh takes.
build_spring() (
    cp -R examples/spring-shop "$work"
    cd sdk/java
    # shellcheck source=sdk/java/cache.sh
    . ./cache.sh
    remove_installed_sdk
    maven -Dmaven.test.skip -pl raftsman-spring-boot-starter -am install
    maven -f "$work/spring-shop/pom.xml" package
)

venv=$(scripts/tools/python-env.sh sdk)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
for application in "${applications[@]}"; do
    "build_$application"
done

PYTHONPATH=sdk/conformance:tests \
    scripts/test/with-postgres.sh "$venv/bin/python" -B tests/examples/faults.py "$raftsman" "$work" "${applications[@]}"
if [[ ${applications[*]} == *spring* ]]; then
    PYTHONPATH=sdk/conformance:tests scripts/test/with-postgres.sh "$venv/bin/python" -B tests/examples/manual.py "$raftsman" "$work"
fi
echo "example applications: ok"
