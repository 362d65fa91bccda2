#!/usr/bin/env bash
# Tests the Django integration from the built package, against one cluster and one PostgreSQL server. RAFTSMAN_BINARY names the
# raftsman to test with. DJANGO_VERSIONS is `newest`, `oldest` or, by default, both. Arguments are passed to pytest.
# Writes nothing into the checkout.
set -euo pipefail
# shellcheck source=sdk/python/check_support/setup.sh
. "$(dirname "$0")/../check_support/setup.sh"
cd "$(dirname "$0")"

environments=()
for version in ${DJANGO_VERSIONS:-newest oldest}; do
    case $version in
        newest) environments+=("$(python_env sdk)") ;;
        oldest) environments+=("$(python_env django-oldest)") ;;
        *) echo "invalid version $version in DJANGO_VERSIONS; use newest or oldest" >&2; exit 2 ;;
    esac
done

../install-package.sh "$work/site"
cp -R . "$work/tests"
cp -R ../docs/django.md "$root/docs/guides/import-into-postgresql.md" "$root/examples/django-shop" "$work/tests"
cp -R "$root/tests/python_kit" "$work/site"
cd "$work/tests"
PYTHONPATH=$work/site:$work/tests/project:$PYTHONPATH "$root/scripts/test/with-postgres.sh" \
    "${environments[0]}/bin/python" run_suites.py "${environments[@]}" -- -p forbid_skips "$@"
echo "Django integration: ok"
