#!/usr/bin/env bash
# A TaskTracker in a shell script: it runs a command for each job of one kind. The command's stdin is the payload, its stdout is the
# result, and its stderr is the job log. Exit code 0 is a success, 75 requests a later retry, and any other code is an exception.
#
#   RAFTSMAN_ADDR=127.0.0.1:5870 ./tasktracker.sh default greet ./greet.sh --loudly
#
# It needs curl, jq and setsid. SLOTS sets the concurrency (default: 1). After SIGTERM, it finishes the running jobs and exits.
set -uo pipefail
shopt -s nullglob
IFS=, read -ra addresses <<<"${RAFTSMAN_ADDR:-127.0.0.1:5870}"
group=$1 kind=$2
shift 2
start=$(($(od -An -N6 -tu8 /dev/urandom) + 1))
me=$(jq -cn --arg group "$group" --arg name "${IDENTITY:-$(hostname)-$$}" --arg start "$start" \
    '{node_group: $group, identity: $name, start_number: $start}')
capabilities=$(jq -cn --arg kind "$kind" --argjson slots "${SLOTS:-1}" '{kinds: [$kind], capacity: $slots}')
held=$(mktemp -d) # a directory for each execution that is not acknowledged
trap 'rm -rf "$held"' EXIT
draining=false connected=false
trap 'exit 1' HUP
trap 'draining=true' TERM

# attempt CALL FILE: sends the request to any JobTracker and prints the response. Fails if the request must be retried. Sets `status`.
attempt() {
    local response field
    response=$(curl -s -m 3 -w '\n%{http_code}' -H 'Content-Type: application/json' --data-binary @"$2" \
        "http://${addresses[RANDOM % ${#addresses[@]}]}/v1/$1") || response=$'no response\n000'
    status=${response##*$'\n'} response=${response%$'\n'*}
    # A success response without this field did not come from the cluster.
    case $1 in poll) field=.stop_working_after ;; report) field=.logs ;; complete) field=.answers ;; *) field=. ;; esac
    if [[ $status == 200 ]] && jq -en "input | objects | $field" <<<"$response" &>/dev/null; then
        printf '%s' "$response"
        return
    fi
    case $status in
        000 | 408 | 409 | 429 | 5??) ;;
        # After the first connection, only the cluster itself can reject a request. A proxy's error is always retried.
        *) if [[ $connected == false ]] || jq -en 'any(input.error.details[]; .domain == "raftsman")' <<<"$response" &>/dev/null; then
            echo "$1: status $status: ${response:0:1000}" >&2
            kill -HUP $$
            return 1
        fi ;;
    esac
    ((failures % 60)) || echo "$1: status $status: ${response:0:1000}; retrying" >&2
    return 1
}

back_off() { sleep "0.$((++failures < 5 ? failures : 5))"; }

is_polling() { kill -0 $$ 2>/dev/null; }

# deliver CALL FILE: retries until the cluster responds. It stops with the poll loop, because the cluster would send a returned job to
# the dead session again. Log lines are dropped when they have failed with one status for 10 s, because they must not hold back the result.
deliver() {
    local failures=0 status last_status='' failing_since
    while is_polling && ! attempt "$1" "$2" >/dev/null; do
        [[ $status == "$last_status" ]] || last_status=$status failing_since=$SECONDS
        if [[ $1 == report ]] && ((SECONDS - failing_since >= 10)); then
            echo "dropping log lines after status $status" >&2
            return
        fi
        back_off
    done
}

# execute DIRECTORY COMMAND...: runs the job of the directory and reports until it is acknowledged.
execute() {
    cd "$1" || return
    shift
    local code action=EXECUTE_EXCEPTION call=complete
    if jq -e 'has("payload_base64")' job >/dev/null; then
        jq -r .payload_base64 job | base64 -d >input
    else
        jq -jc 'if has("payload") then .payload else "" end' job >input
    fi
    export RAFTSMAN_RUN_ID RAFTSMAN_FENCING_TOKEN
    RAFTSMAN_RUN_ID=$(jq -r .run_id job) RAFTSMAN_FENCING_TOKEN=$(jq -r .execution job)
    setsid "$@" <input >result 2>log &
    echo $! >group
    wait $!
    code=$?
    case $code in 0) action=EXECUTE_SUCCESS ;; 75) action=EXECUTE_LATER ;; esac
    # The cluster keeps 64 KiB of each.
    head -c 65536 log | jq -Rn --argjson me "$me" --slurpfile job job '$me + {logs: [{execution: $job[0].execution,
        lines: [foreach inputs as $text (0; . + 1; {number: ., level: "INFO", time: (now | todate), text: $text})]}]}' >report
    if [[ -e disconnected && $action != EXECUTE_SUCCESS ]]; then
        call="return"
        jq -n --argjson me "$me" --slurpfile job job \
            '$me + {executions: [$job[0].execution], reason: "INTERRUPTED"}' >"return"
    else
        jq -n --argjson me "$me" --slurpfile job job --rawfile result result --arg action "$action" --arg code "$code" \
            '$me + {results: [{execution: $job[0].execution, run_id: $job[0].run_id, action: $action, result: $result[:65536],
                error: (if $code == "0" then "" else "exit code " + $code end)}]}' >complete
    fi
    deliver report report
    deliver $call $call
    rm -r "$PWD"
}

stop() { [[ -e $1/group ]] && kill "${2:--TERM}" -- "-$(<"$1/group")" 2>/dev/null; }

# Stops the jobs if the poll loop hangs or is killed, because other TaskTrackers will soon run them.
watch() {
    trap '' TERM
    local deadline signal
    while sleep 0.5 && { is_polling || compgen -G "$held/*" >/dev/null; }; do
        is_polling && signal=-TERM || signal=-KILL
        if [[ $signal == -KILL ]] || { read -r deadline <"$held/.deadline" && ((SECONDS >= deadline)); }; then
            for job in "$held"/*; do touch "$job/disconnected" && stop "$job" $signal; done
        fi
    done 2>/dev/null
    rm -rf "$held"
}
watch >/dev/null &

for ((number = 1; ; number++)); do
    running=("$held"/*)
    leave=false
    [[ $draining == true && ${#running[@]} == 0 ]] && leave=true
    ids="${running[*]##*/}"
    printf '%s,%s,"poll_number":%d,"running":[%s],"draining":%s,"leave":%s}' "${me%\}}" "${capabilities:1:-1}" \
        "$number" "${ids// /,}" $draining $leave >"$held/.poll"
    failures=0
    until sent=$SECONDS && update=$(attempt poll "$held/.poll"); do back_off; done
    connected=true
    [[ $leave == true ]] && exit
    while read -r what value; do
        case $what in
            until) echo $((sent + value)) >"$held/.deadline" ;;
            leave) draining=true ;;
            stop) stop "$held/$value" ;;
            *) mkdir "$held/$what" 2>/dev/null && printf '%s' "$value" >"$held/$what/job" && { execute "$held/$what" "$@" & } ;;
        esac
    done < <(jq -r '"until \(.stop_working_after | rtrimstr("s") | tonumber | floor)", (select(.drain.leave) | "leave"),
        (.stop[]? | "stop \(.execution)"), (.jobs[]? | "\(.execution) \(tojson)")' <<<"$update")
done
