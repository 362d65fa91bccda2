#!/usr/bin/env bash
# Usage: test-console.sh BINARY [PART...]
# Runs the console's browser tests against clusters of that binary. tests/console/main.mjs lists the parts; the default is all.
# Needs Node.js 26. Installs other missing dependencies: Chromium and nginx with apt, and the npm packages into the tools directory.
set -euo pipefail
cd "$(dirname "$0")/../.."

# Several times the duration of a run on two idle cores.
MINUTES_MAX=30
RAFTSMAN=$(realpath "${1:?pass the path of the raftsman binary}")
NGINX_DIRECTORY=${RAFTSMAN_TOOLS:-$HOME/.cache/raftsman/tools}/browser-nginx
# The headless shell needs half the CPU time of the whole browser, so it is preferred where this script can install it.
CHROMIUM=${CHROMIUM:-$(command -v chromium-headless-shell || true)}
if [ -z "$CHROMIUM" ] && ! { [ "$(id -u)" = 0 ] && grep -qx ID=debian /etc/os-release; }; then
    CHROMIUM=$(command -v chromium || command -v chromium-browser || command -v google-chrome || true)
fi
shift

command -v npm > /dev/null || { echo "test-console: install Node.js 26 or later, with npm" >&2; exit 1; }
missing=()
[ -n "$CHROMIUM" ] || missing+=(chromium-headless-shell)
# Without a Chinese font, the screenshots show boxes instead of characters.
[ -n "$(fc-list :lang=zh 2> /dev/null)" ] || missing+=(fontconfig fonts-wqy-microhei)
if [ ${#missing[@]} -gt 0 ]; then
    scripts/test/apt.sh install "${missing[@]}"
    CHROMIUM=${CHROMIUM:-$(command -v chromium-headless-shell)}
fi

# The package is only unpacked, because installing it would start a server on port 80.
NGINX=$(PATH="$PATH:/usr/sbin" command -v nginx || echo "$NGINX_DIRECTORY/usr/sbin/nginx")
[ -x "$NGINX" ] || scripts/test/apt.sh unpack nginx "$NGINX_DIRECTORY"

modules=$(scripts/tools/node-env.sh browser)
RAFTSMAN_CONSOLE_TOOLS=$(dirname "$modules")

export RAFTSMAN RAFTSMAN_CONSOLE_TOOLS CHROMIUM NGINX
exec timeout --kill-after=10 "${MINUTES_MAX}m" node --test-reporter=spec --test-reporter-destination=stdout \
    --test-reporter=./tests/console/slowest.mjs --test-reporter-destination=stdout tests/console/main.mjs "$@"
