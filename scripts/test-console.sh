#!/usr/bin/env bash
# Clicks through the console in a real browser, against clusters of the binary that is named. Further words choose among the parts
# that tests/console/main.mjs lists. Installs what it needs: Chromium and Node by apt, the rest by npm beside the other tools.
set -euo pipefail
cd "$(dirname "$0")/.."

PLAYWRIGHT=1.66.1
AXE=4.14.1
# Several times what it takes on two free cores.
MINUTES_MAX=20
RAFTSMAN=$(realpath "${1:?which raftsman?}")
RAFTSMAN_CONSOLE_TOOLS=${RAFTSMAN_TOOLS:-$HOME/.cache/raftsman/tools}/browser
CHROMIUM=${CHROMIUM:-$(command -v chromium || command -v chromium-browser || command -v google-chrome || true)}
shift

missing=()
[ -n "$CHROMIUM" ] || missing+=(chromium)
command -v npm > /dev/null || missing+=(nodejs npm)
# Without a Chinese font its pictures show boxes.
fc-list :lang=zh 2> /dev/null | grep -q . || missing+=(fontconfig fonts-wqy-microhei)
if [ ${#missing[@]} -gt 0 ]; then
    as_root=()
    [ "$(id -u)" = 0 ] || as_root=(sudo)
    "${as_root[@]}" apt-get update -qq
    "${as_root[@]}" env DEBIAN_FRONTEND=noninteractive apt-get install -qq -y --no-install-recommends "${missing[@]}" > /dev/null
    CHROMIUM=${CHROMIUM:-$(command -v chromium)}
fi

packages=("playwright-core@$PLAYWRIGHT" "axe-core@$AXE")
if [ "$(cat "$RAFTSMAN_CONSOLE_TOOLS/installed" 2> /dev/null)" != "${packages[*]}" ]; then
    mkdir -p "$RAFTSMAN_CONSOLE_TOOLS"
    npm install --silent --no-audit --no-fund --no-save --prefix "$RAFTSMAN_CONSOLE_TOOLS" "${packages[@]}"
    echo "${packages[*]}" > "$RAFTSMAN_CONSOLE_TOOLS/installed"
fi

export RAFTSMAN RAFTSMAN_CONSOLE_TOOLS CHROMIUM
exec timeout --kill-after=10 "${MINUTES_MAX}m" node --test-reporter=spec tests/console/main.mjs "$@"
