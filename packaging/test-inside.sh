#!/bin/bash
# What `test.sh` tries on a machine of its own: install, run a job, stop while one runs, remove, purge.
set -eux
export DEBIAN_FRONTEND=noninteractive HOME=/root

step() { echo "== $*"; }
# Unlike `!`, it ends the script.
not() { if "$@"; then return 1; fi; }
# For what takes a moment; the whole has a limit.
until_true() { until "$@"; do sleep 0.1; done; }

step "it installs, and starts nothing"
apt-get install -y --no-install-recommends /raftsman.deb
systemd-analyze verify --man=no raftsman-jobtracker.service raftsman-tasktracker.service
test "$(systemctl show --property OOMPolicy --value raftsman-tasktracker)" = continue
for unit in raftsman-tasktracker raftsman-tasktracker@root; do
    for target in remote-fs.target nss-user-lookup.target; do
        systemctl show --property After --value $unit | grep -Fw $target
    done
done
raftsman config validate --config /etc/raftsman/raftsman.toml
test -s /usr/share/man/man1/raftsman-job-submit.1.gz
test -s /usr/share/bash-completion/completions/raftsman
not systemctl is-active raftsman-jobtracker raftsman-tasktracker

step "each unit runs as its user"
systemctl enable --now raftsman-jobtracker raftsman-tasktracker
until_true raftsman cluster init
for unit in raftsman-jobtracker raftsman-tasktracker; do
    process=$(systemctl show --property MainPID --value $unit)
    [ "$(systemctl show --property User --value $unit)" = "$(stat --format %U "/proc/$process")" ]
done

step "a job runs through them"
raftsman job submit echo --payload '{"hi":1}' --wait | grep '{"hi":1}'

step "needrestart restarts other services with an outdated file, but not the TaskTracker"
main_process() { systemctl show --property MainPID --value "$1"; }
systemctl start cron
cron=$(main_process cron) worker=$(main_process raftsman-tasktracker)
for file in /usr/sbin/cron /usr/bin/raftsman; do
    cp -p $file $file.new
    mv $file.new $file
done
needrestart -l -r a
[ "$(main_process cron)" != "$cron" ]
[ "$(main_process raftsman-tasktracker)" = "$worker" ]

step "a TaskTracker that is stopped lets its job end"
sed -i "s/^TASKTRACKER_OPTIONS=.*/TASKTRACKER_OPTIONS=\"--node-group default --runner shell --command 'sleep 2; echo slept'\"/" \
    /etc/raftsman/tasktracker.conf
systemctl restart raftsman-tasktracker
job=$(raftsman job submit nap -o id)
until_true sh -c "raftsman job list --queue executing -o id | grep ^$job"
systemctl stop raftsman-tasktracker
raftsman job wait "$job" | grep slept

step "nothing that the package sets itself is warned of"
# But for the files of LimitNOFILE: not every machine lets its guests have so many.
not grep WARN <(journalctl --unit raftsman-jobtracker --unit raftsman-tasktracker --no-pager | grep -v LimitNOFILE)

step "who starts it hears of a wrong configuration"
echo 'wrong = 1' > /etc/raftsman/raftsman.toml
not systemctl restart raftsman-jobtracker
raftsman config init > /etc/raftsman/raftsman.toml
systemctl restart raftsman-jobtracker

step "removal leaves configuration and data"
install -D /dev/null /etc/raftsman/tls/n1-key.pem
apt-get remove -y raftsman
not systemctl is-active raftsman-jobtracker
not test -e /usr/bin/raftsman
test -d /var/lib/raftsman
test -d /var/lib/raftsman-tasktracker
test -s /etc/raftsman/raftsman.toml

step "a purge takes them"
apt-get purge -y raftsman
not ls -d /var/lib/raftsman /var/lib/raftsman-tasktracker /etc/raftsman
not test -e /etc/needrestart/conf.d/raftsman.conf
