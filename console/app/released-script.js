// The parts of the script of a command without `shell`. They mirror `src/domain/shell_command/released.rs`, and never change.

export const HEADER = '#!/bin/sh\n# Compiled by Raftsman from command, env and dir.\n'
export const DIR_END = " 2>/dev/null || { echo 'the directory in dir is missing or cannot be entered' >&2; exit 2; }\n"
export const COMMAND_START = 'raftsman_command='
export const ADD_CHECKS = `# Stop at the first line that fails. The shell's parser decides where a check can follow: not in text, where a lone < is valid.
"$raftsman_shell" -n -c -- "$raftsman_command" || exit
raftsman_command=$(
  newline='
' before='' after=$raftsman_command$newline
  parses() { "$raftsman_shell" -n -c -- "$before$code$1\${line#"$code"}$newline$after" 2>/dev/null; }
  turns_off() {
    [ "$1" = set ] || return
    while shift; do case "$1 $2" in (' '|'-- '*|*\\;*\\ ?*) return 1 ;; (+*o\\ errexit*) return ;; esac; case $1 in (+*e*) return ;; esac; done
  }
  # The stop returns instead of exiting wherever set -e is ignored, such as in a condition. A subshell that stops
  # signals the main shell, which fails if the exit code was lost, such as in a pipeline.
  printf %s 'raftsman_stop() { (set -e; (exit "$1"); :); case $? in (0) return "$1"; esac; raftsman_stopped=1; ' \\
    'echo "line $2 failed with exit code $1" >&2; kill -s URG $$ 2>/dev/null; exit "$1"; }; ' \\
    'raftsman_lost() { case $1\${raftsman_stopped-} in (0) echo "a line failed in a subshell" >&2; exit 1; esac; }; '
  # The signal would interrupt a wait for a background job.
  case $after in (*[!\\&]\\&[[:space:]]*wait*|*wait*[!\\&]\\&[[:space:]]*) ;; (*) printf %s 'trap "raftsman_lost \\$?" URG; '; esac
  set -f
  number=0
  while [ -n "$after" ]; do
    line=\${after%%"$newline"*} after=\${after#*"$newline"}
    number=$((number + 1))
    code=$line check=' case $? in (0) ;; (*) raftsman_stop "$?" '$number'; esac'
    while [ -n "$code" ] && parses '<'; do
      case $code in (*[[:blank:]\\;]\\#*) code=\${code%[[:blank:]\\;]\\#*} ;; (*) code=''; esac
    done
    words=\${code%"\${code##*[![:blank:]]}"} words=\${words#"\${words%%[![:blank:]]*}"}
    ! turns_off \${words%\\;} || check=' raftsman_stop() { return "$1"; }'
    if [ -n "$words" ] && parses ' ; :'; then check=" ;$check"
    elif [ "$words" = "\${words%\\;}" ] || ! parses ' :'; then check=''; fi
    printf '%s\\n' "$code$check\${line#"$code"}"
    before=$before$line$newline
  done
) || exit
`
export const CHECK_BYTES_MAX = 55
export const RUN = 'exec "$raftsman_shell" -c "$raftsman_command"'
export const WAIT_START = "trap '' TERM\nrun() (trap - TERM; "
export const WAIT_END = `)
# Like cron, read both outputs until all background processes have closed them.
exec 3>&1
exit "$({ { { run 2>&5 3>&- 4>&- 5>&-; echo $? >&4; } | command -p cat >&3; } 5>&1 | command -p cat >&2; } 4>&1)"
`
