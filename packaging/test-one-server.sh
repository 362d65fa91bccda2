#!/usr/bin/env bash
# Usage: test-one-server.sh ROOT PACKAGE.deb
#
# Runs the shell blocks of the page "Replace cron on one server" as they are written, on a server whose cron runs test.crontab. It checks
# that the lines have the same effects after the switch, that a failure reaches the alarm target, that a restart of the worker and an
# outage stop no command, and that the growth to three servers loses no run. test.sh runs it in namespaces of its own.
set -euo pipefail
root=$1
package=$2
page=../docs/getting-started/one-server.md
work=$(dirname "$root")/one-server
COMMANDS_MAX=10
# shellcheck source=packaging/machines.sh
. ./machines.sh
extract_blocks
# Some checks wait for the next minute.
BLOCK_SECONDS_MAX=120

# Usage: check DESCRIPTION < SCRIPT
check() {
    { echo 'until_true() { until "$@"; do sleep 0.2; done; }; not() { if "$@"; then return 1; fi; }'; cat; } > "$work/check"
    typed 1 "$work/check"
    say "checked: $1"
}

# shellcheck disable=SC2016  # The backticks are Markdown.
commands=$(sed '/^## Restart/,$d' "$page" | sed -n '/^```sh$/,/^```$/p' | grep -cvE '^(#|```)')
[ "$commands" -le "$COMMANDS_MAX" ] || fail "the page needs $commands commands for the first job, and the limit is $COMMANDS_MAX"

echo http://10.0.0.254:8080/hook > "$work/url"
python3 - > "$work/alarms" 2> /dev/null << 'TARGET' &
import http.server

class Target(http.server.BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        print(self.rfile.read(int(self.headers["Content-Length"])).decode(), flush=True)
        self.send_response(200)
        self.end_headers()

http.server.HTTPServer(("10.0.0.254", 8080), Target).serve_forever()
TARGET

cat > "$work/crontab" << 'CRONTAB'
echo 'SITE="from /etc/environment"' | sudo tee -a /etc/environment
echo 'LANG=C.UTF-8' | sudo tee /etc/default/locale
echo '(sleep 2; echo done) > out/script &' > nightly.sh
mkdir out
crontab -
CRONTAB
typed 1 "$work/crontab" test.crontab

# Defines a function that waits for the next runs of all lines, and copies their effects.
# shellcheck disable=SC2016  # The server's shell expands it.
SAVE_EFFECTS='save_effects() { rm -f out/*; until_true test -s out/detached -a -s out/bash; sleep 2; cp -r out "$1"; }'

check_setup() {
    check "raftsman-setup can be repeated, and replaces no other configuration" << 'CHECK'
raftsman-setup init 10.0.0.1
raftsman-setup worker admin cron-n1
not raftsman-setup init 10.0.0.9
not raftsman-setup join 10.0.0.1 10.0.0.2
not raftsman-setup worker admin other
not raftsman-setup worker nobody-here other
[ "$(stat --format %a ~/raftsman ~/raftsman/admin-token /etc/raftsman/tasktrackers/admin.token | xargs)" = "700 600 400" ]
not env -u RAFTSMAN_TOKEN_FILE raftsman job list
not raftsman job submit sh -g cron-n1 --payload true --token-file /etc/raftsman/tasktrackers/admin.token
CHECK
}

# The switch follows in the same minute as cron's runs, in which a line could run twice.
before_switch() {
    check "cron runs the lines" << CHECK
$SAVE_EFFECTS
until [ "\$(date +%-S)" -gt 10 ]; do sleep 0.2; done
save_effects by-cron
CHECK
}

after_switch() {
    check "the imported lines have the same effects, and none ran twice" << CHECK
$SAVE_EFFECTS
save_effects by-raftsman
[ "\$(ls by-cron | wc -l)" = 12 ]
diff -r by-cron by-raftsman
[ "\$(wc -l < minutes)" -ge 2 ]
[ -z "\$(uniq -d minutes)" ]
CHECK
}

# The command outlasts the 25 seconds for which a plain restart waits.
before_restart() {
    check "a long command is running" << 'CHECK'
sudo systemctl show --property MainPID --value raftsman-tasktracker@admin > old-worker
raftsman job submit sh -g cron-n1 --wait \
    --payload 'cd; nohup sh -c "until [ -e restarted ]; do sleep 0.2; done; touch survived" > /dev/null 2>&1 &'
raftsman job submit sh -g cron-n1 --task-id backup --at-most-once --payload 'touch ~/backup-started; sleep 32'
until_true test -e backup-started
CHECK
}

after_restart() {
    check "the restart has waited for the command and spared detached work, and the new worker takes jobs" << 'CHECK'
raftsman job wait --task-id backup -g cron-n1
[ "$(sudo systemctl show --property MainPID --value raftsman-tasktracker@admin)" != "$(cat old-worker)" ]
raftsman job submit sh -g cron-n1 --payload true --wait
touch restarted
until_true test -e survived
CHECK
}

check_outage() {
    check "a command outlasts an outage of the JobTracker" << 'CHECK'
raftsman job submit sh -g cron-n1 --task-id outage --at-most-once --payload 'touch ~/outage; until [ -e ~/back ]; do sleep 0.2; done'
until_true test -e outage
sudo systemctl stop raftsman-jobtracker
sleep 12
sudo systemctl start raftsman-jobtracker
touch back
raftsman job wait --task-id outage -g cron-n1
CHECK
}

before_growth() {
    check "one job runs each second, and another runs throughout the growth" << 'CHECK'
raftsman job submit sh -g cron-n1 --cron '* * * * * ?' --allow-overlap --misfire skip --at-most-once \
    --payload 'date -d "$RAFTSMAN_PLANNED_TIME" +%s >> ~/seconds'
raftsman job submit sh -g cron-n1 --task-id long --at-most-once --payload 'touch ~/started; until [ -e ~/grown ]; do sleep 0.2; done'
until_true test -s seconds -a -e started
CHECK
}

after_growth() {
    check "the growth has not interrupted the running job" << 'CHECK'
touch grown
raftsman job wait --task-id long -g cron-n1
CHECK
}

for block in "$work"/block.*; do
    first=$(head -n 1 "$block")
    case $first in
        "# on n1: the alarms") check_setup && typed 1 "$block" "$work/url" ;;
        "# on n1: the switch") before_switch && typed 1 "$block" && after_switch ;;
        "# on n1: the restart") before_restart && typed 1 "$block" && after_restart && check_outage ;;
        "# on n1: the certificates") before_growth && typed 1 "$block" ;;
        "# on n1: the new members") typed 1 "$block" && after_growth ;;
        "# on n1"*) typed 1 "$block" ;;
        "# on n2 and n3"*)
            for n in 2 3; do
                sed "s/10\.0\.0\.2/10.0.0.$n/" "$block" > "$work/own"
                typed "$n" "$work/own"
            done
            ;;
        *) fail "a block does not say for which server it is: $first" ;;
    esac
    say "done: ${first#\# }"
done

check "no run is lost or repeated in the growth, or when the first JobTracker stops" << 'CHECK'
[ "$(raftsman cluster status | grep -cE '^n[123] +(leader|follower) +up ')" = 3 ]
until_true grep -qx "$(($(date +%s) + 1))" seconds
sudo systemctl stop raftsman-jobtracker
end=$(($(date +%s) + 3))
until_true grep -qx $((end + 2)) seconds
diff <(sort -n seconds | sed "/^$end$/q") <(seq "$(sort -n seconds | sed -n 1p)" $end)
CHECK

# The line with `cd missing` fails.
timeout 120 sh -c "until grep -q cron-n1/pwd- '$work/alarms'; do sleep 0.5; done" \
    || fail "no alarm names the failed line; the target received: $(cat "$work/alarms")"
say "checked: the failed line raised an alarm"

check "a purge stops the worker and removes its files" << 'CHECK'
sudo apt-get purge -y raftsman
not systemctl is-active raftsman-tasktracker@admin
[ -z "$(sudo find /etc /var/lib -name 'raftsman*' -not -path '/var/lib/dpkg/*')" ]
CHECK
