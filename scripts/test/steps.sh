# shellcheck shell=bash
# Runs the steps of a check, and prints their times when the script exits. A reader who sees only the end of the output then knows
# where the time went, and what failed.

summary=$(mktemp)
trap print_summary EXIT

# Usage: step COMMAND...
step() {
    local began=$SECONDS status=0 result=passed times
    printf '\n==== %s\n' "$*"
    # The subshell counts only this command's CPU time. Its output goes to the script's, and the times go to the variable.
    { times=$(LC_NUMERIC=C TIMEFORMAT='%0U + %0S'; { time "$@" >&3 2>&4 3>&- 4>&-; } 2>&1); } 3>&1 4>&2 || status=$?
    [[ $status == 0 ]] || result=FAILED
    printf '==== %s: %s after %d s\n' "$*" "$result" $((SECONDS - began))
    printf '%6d %6d  %s  %s\n' $((SECONDS - began)) $((${times##*$'\n'})) "$result" "$*" >> "$summary"
    return "$status"
}

print_summary() {
    printf '\nTotal: %d s\n%6s %6s  %s  %s\n' "$SECONDS" 'Wall s' 'CPU s' Result Command
    cat "$summary"
    rm "$summary"
}
