#!/usr/bin/env bash
# Holds monitoring/ to what it says: `test-monitoring.sh RAFTSMAN`. The rules by promtool, with a unit test for each alert; then all
# rules and panels with a real Prometheus that scrapes clusters of that binary, an open and a closed one. About a minute. Both are taken
# from the machine, else from Debian's package, which is unpacked beside the other tools: installed, it would start a service.
set -euo pipefail
RAFTSMAN=$(realpath "${1:?which raftsman?}")
cd "$(dirname "$0")/../.."

TOOLS=${RAFTSMAN_TOOLS:-$HOME/.cache/raftsman/tools}/prometheus
export PATH="$PATH:$TOOLS/usr/bin"

say() { echo "test-monitoring: $*"; }

if ! command -v prometheus > /dev/null || ! command -v promtool > /dev/null; then
    say "unpacking Debian's prometheus into $TOOLS"
    scripts/test/apt.sh unpack prometheus "$TOOLS"
fi

promtool check config monitoring/prometheus.yml
promtool test rules monitoring/rules.test.yml
cmp <(monitoring/dashboard.py) monitoring/dashboard.json \
    || { say "monitoring/dashboard.json is stale: monitoring/dashboard.py > monitoring/dashboard.json" >&2; exit 1; }
PYTHONPATH=tests exec python3 -B tests/monitoring/main.py "$RAFTSMAN"
