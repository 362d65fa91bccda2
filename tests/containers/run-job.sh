#!/usr/bin/env bash
# Usage: run-job.sh DEFAULT_COMMAND HEALTH_CHECK
#
# Runs inside the image for packaging/rehearsal/image.sh. It starts a JobTracker with the image's default command, runs a shell job as the
# image's user, and stops the processes as a container engine would.
set -euo pipefail
read -ra default_command <<< "${1:?the image has no default command}"
read -ra health_check <<< "${2:?the image has no health check}"

fail() { echo "run-job: $*" >&2; exit 1; }

! "${health_check[@]}" 2> /dev/null || fail "the health check passed without a JobTracker"
RAFTSMAN_LISTEN__INSECURE=true RAFTSMAN_NODE__ADVERTISE=127.0.0.1:5871 RAFTSMAN_NODE__ADVERTISE_CLIENT=127.0.0.1:5870 \
    "${default_command[@]}" &
jobtracker=$!
raftsman cluster init --request-timeout 60s
"${health_check[@]}"
[ -n "$(ls /var/lib/raftsman)" ] || fail "the JobTracker stored nothing in the volume /var/lib/raftsman"

raftsman tasktracker run -g default --runner shell --script-from-payload --kind sh --data-dir /tmp/tasktracker &
tasktracker=$!
raftsman job submit sh -g default --payload 'id -u > /tmp/user' --wait
[ "$(< /tmp/user)" = 10001 ] || fail "the job ran as user $(< /tmp/user) instead of 10001"

for process in "$tasktracker" "$jobtracker"; do
    kill -TERM "$process"
    wait "$process" || fail "a process exited with status $? after SIGTERM"
done
