//! The script of a command without `shell`, as releases have compiled it. It is stored in clusters and hashed as work, so
//! it is neither corrected nor extended.

use super::ShellCommand;
use super::compile::{check_command, check_size, preamble, quoted};
use crate::FieldError;

pub(super) const HEADER: &str = "#!/bin/sh\n# Compiled by Raftsman from command, env and dir.\n";
pub(super) const DIR_END: &str =
    " 2>/dev/null || { echo 'the directory in dir is missing or cannot be entered' >&2; exit 2; }\n";
pub(super) const COMMAND_START: &str = "raftsman_command=";
/// Adds a check of the exit code to the end of each line of a command, also inside compound commands. It asks `sh -n`
/// where a command ends, because only the shell knows. No line is added, so errors keep the command's line numbers.
/// A failed line is named only by its number, because its text can hold a password and errors reach notifications.
/// A subshell sends SIGURG, because that signal is ignored where the trap is missing.
const ADD_CHECKS: &str = r##"# Stop at the first line that fails. The shell's parser decides where a check can follow: not in text, where a lone < is valid.
"$raftsman_shell" -n -c -- "$raftsman_command" || exit
raftsman_command=$(
  newline='
' before='' after=$raftsman_command$newline
  parses() { "$raftsman_shell" -n -c -- "$before$code$1${line#"$code"}$newline$after" 2>/dev/null; }
  turns_off() {
    [ "$1" = set ] || return
    while shift; do case "$1 $2" in (' '|'-- '*|*\;*\ ?*) return 1 ;; (+*o\ errexit*) return ;; esac; case $1 in (+*e*) return ;; esac; done
  }
  # The stop returns instead of exiting wherever set -e is ignored, such as in a condition. A subshell that stops
  # signals the main shell, which fails if the exit code was lost, such as in a pipeline.
  printf %s 'raftsman_stop() { (set -e; (exit "$1"); :); case $? in (0) return "$1"; esac; raftsman_stopped=1; ' \
    'echo "line $2 failed with exit code $1" >&2; kill -s URG $$ 2>/dev/null; exit "$1"; }; ' \
    'raftsman_lost() { case $1${raftsman_stopped-} in (0) echo "a line failed in a subshell" >&2; exit 1; esac; }; '
  # The signal would interrupt a wait for a background job.
  case $after in (*[!\&]\&[[:space:]]*wait*|*wait*[!\&]\&[[:space:]]*) ;; (*) printf %s 'trap "raftsman_lost \$?" URG; '; esac
  set -f
  number=0
  while [ -n "$after" ]; do
    line=${after%%"$newline"*} after=${after#*"$newline"}
    number=$((number + 1))
    code=$line check=' case $? in (0) ;; (*) raftsman_stop "$?" '$number'; esac'
    while [ -n "$code" ] && parses '<'; do
      case $code in (*[[:blank:]\;]\#*) code=${code%[[:blank:]\;]\#*} ;; (*) code=''; esac
    done
    words=${code%"${code##*[![:blank:]]}"} words=${words#"${words%%[![:blank:]]*}"}
    ! turns_off ${words%\;} || check=' raftsman_stop() { return "$1"; }'
    if [ -n "$words" ] && parses ' ; :'; then check=" ;$check"
    elif [ "$words" = "${words%\;}" ] || ! parses ' :'; then check=''; fi
    printf '%s\n' "$code$check${line#"$code"}"
    before=$before$line$newline
  done
) || exit
"##;
/// The most bytes that [`ADD_CHECKS`] adds to a line. The result must still fit into one argument.
const CHECK_BYTES_MAX: usize = 55;
const RUN: &str = r#"exec "$raftsman_shell" -c "$raftsman_command""#;
/// Only the command reacts to SIGTERM, so that it can still print while it stops.
pub(super) const WAIT_START: &str = "trap '' TERM\nrun() (trap - TERM; ";
pub(super) const WAIT_END: &str = r#")
# Like cron, read both outputs until all background processes have closed them.
exec 3>&1
exit "$({ { { run 2>&5 3>&- 4>&- 5>&-; echo $? >&4; } | command -p cat >&3; } 5>&1 | command -p cat >&2; } 4>&1)"
"#;

/// Returns the payload that runs a command without `shell`. A single line without `env` and `dir` is its own payload. If
/// `env` sets `SHELL`, the command runs as in a crontab: that shell runs it, and the script waits for its background processes.
///
/// # Errors
/// The first problem, for the field `command`, `env.NAME` or `dir`. It contains no value.
pub fn compile_command(source: &ShellCommand) -> Result<String, FieldError> {
    let ShellCommand { command, env, dir } = source;
    check_command(command)?;
    let is_one_line = !command.trim_end_matches('\n').contains('\n');
    let script = if is_one_line && env.is_empty() && dir.is_none() {
        command.clone()
    } else if command.starts_with("#!") {
        let problem = "starts with #!, but /bin/sh runs it; add `shell: bash`, or for another interpreter, write the \
                       script as `payload` with `kind: sh`";
        return Err(FieldError::new("command", problem));
    } else {
        let (shell, run) = if env.contains_key("SHELL") {
            ("\"$SHELL\"", until_output_ends(&format!("{RUN} </dev/null")))
        } else {
            ("/bin/sh", format!("{RUN}\n"))
        };
        let checks = if is_one_line { "" } else { ADD_CHECKS };
        format!(
            "{HEADER}{}raftsman_shell={shell}\n{COMMAND_START}{}\n{checks}{run}",
            preamble(source, DIR_END)?,
            quoted(command)
        )
    };
    let checked_lines = if is_one_line { 0 } else { command.split('\n').count() };
    check_size(script.len() + checked_lines * CHECK_BYTES_MAX)?;
    Ok(script)
}

/// Returns the end of a script that executes `run`, and lasts until its output is closed. The shell runner kills a process
/// that still has the output open after the script. `wait` would miss the children of subshells, and would never end for a
/// detached daemon.
pub fn until_output_ends(run: &str) -> String {
    format!("{WAIT_START}{run}{WAIT_END}")
}
