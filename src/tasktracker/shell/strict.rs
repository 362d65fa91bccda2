//! Runs a command, or a script without `#!`, so that it fails when a part of it fails.
//!
//! The stored text of a compiled command is hashed as work and never changes, so it is adapted here, just before it runs.

use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use raftsman_domain::shell_command::{RecoveredScript, ScriptForm, Shell, quoted, recover_script};

use super::checks::{Pipes, add_checks};
use super::syntax::Dialect;

/// How a compiled command without `shell` chooses its shell. The checks that follow it are replaced.
const COMPILED_SHELL: &str = "raftsman_shell=/bin/sh\n";
/// Names the line at which `-e` stops. Its text is left out, because it can hold a password. A function that fails in a watched
/// substitution, where `-e` is off, stops the main shell with a signal that is otherwise ignored. The function itself continues,
/// because the command that gets its output still runs, and must not get only a part of it.
const NAME_FAILED_LINE: &str = concat!(
    r#"set -E; trap 'exit 1' URG; trap 'raftsman_code=$?; raftsman_text="line $LINENO failed with exit code $raftsman_code"; "#,
    r#"case $BASH_SUBSHELL:$-:$raftsman_code in (0:*e*) echo "$raftsman_text" >&2;; (*e*|*:141) ;; ("${raftsman_subshell-}":*) "#,
    r#"[ ${#FUNCNAME[@]} = "$raftsman_depth" ] || { echo "$raftsman_text" >&2; kill -s URG $$; }; esac' ERR; "#,
);
/// Follows the shell's own check of a script that could not be parsed.
const NOT_PARSED: &str = " || exit; echo 'cannot add the checks for failures to this script, whose syntax is unusual; \
                          submit it as a payload that starts with a #! line' >&2; exit 2";
/// POSIX requires `pipefail`, but dash has it only since 0.5.13.
const REQUIRE_PIPEFAIL: &str = concat!(
    "(set -o pipefail) 2>/dev/null || { echo 'the worker has no bash, and its /bin/sh cannot detect a failure in a pipe; ",
    "install bash, or choose /bin/sh with `shell: sh` or a #! line' >&2; exit 127; }; set -o pipefail; ",
);

/// A shell that stops at the first command that fails.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum StrictShell {
    Bash(String),
    Sh,
}

impl StrictShell {
    /// Returns bash if it is on this process's `PATH` or in `/bin`.
    pub(super) fn find() -> StrictShell {
        let path = std::env::var_os("PATH").unwrap_or_default();
        let is_program = |file: &Path| {
            file.metadata().is_ok_and(|found| found.is_file() && found.permissions().mode() & 0o111 != 0)
        };
        // A command may change its directory before the shell starts.
        let directories = std::env::split_paths(&path).filter(|directory| directory.is_absolute());
        let mut files = directories.chain([PathBuf::from("/bin")]).map(|directory| directory.join("bash"));
        let bash =
            files.find(|file| is_program(file)).and_then(|file| file.into_os_string().into_string().ok());
        bash.map_or(StrictShell::Sh, StrictShell::Bash)
    }

    pub(super) fn program(&self) -> &str {
        match self {
            StrictShell::Bash(path) => path,
            StrictShell::Sh => "/bin/sh",
        }
    }

    /// Returns the arguments that run a script without a `#!` line.
    pub(super) fn script_arguments(&self, script: &str) -> Vec<String> {
        self.arguments(&self.checked(script)).into_iter().map(String::from).collect()
    }

    fn checked(&self, script: &str) -> String {
        match self {
            StrictShell::Bash(_) => for_bash(script),
            StrictShell::Sh if script.split("||").any(|part| part.contains('|')) => {
                format!("{REQUIRE_PIPEFAIL}{}", for_sh(script, Pipes::Checked))
            }
            StrictShell::Sh => for_sh(script, Pipes::Unchecked),
        }
    }

    /// Returns the arguments that run a script. The last one becomes `$0`, with which the shell's errors begin.
    fn arguments<'a>(&self, script: &'a str) -> Vec<&'a str> {
        match self {
            StrictShell::Bash(_) => {
                vec!["--noprofile", "--norc", "-e", "-o", "pipefail", "-c", "--", script, "bash"]
            }
            StrictShell::Sh => vec!["-e", "-c", "--", script, "sh"],
        }
    }

    /// Adds the checks to a compiled command, and makes one without `shell` start this shell. Returns `None` for any other script,
    /// and for a command without `shell` whose `env` sets `SHELL`, which runs as under cron.
    pub(super) fn adapt_compiled(&self, script: &str) -> Option<String> {
        let RecoveredScript { source, shell, form: ScriptForm::Compiled } =
            recover_script(script.as_bytes())?
        else {
            return None;
        };
        let command = quoted(&source.command);
        if let Some(shell) = shell {
            let start = script.strip_suffix(&format!("{command} {}\n", shell.name()))?;
            let checked = if shell == Shell::Bash {
                for_bash(&source.command)
            } else {
                for_sh(&source.command, Pipes::Unchecked)
            };
            return Some(format!("{start}{} {}\n", quoted(&checked), shell.name()));
        }
        if source.env.contains_key("SHELL") {
            return None;
        }
        let (start, _) = script.rsplit_once(&format!("{COMPILED_SHELL}raftsman_command={command}\n"))?;
        let checked = quoted(&self.checked(&source.command));
        Some(format!("{start}exec {} {}\n", quoted(self.program()), self.arguments(&checked).join(" ")))
    }
}

fn for_bash(script: &str) -> String {
    let Some(checked) = add_checks(script, Dialect::Bash, Pipes::Checked) else {
        return format!("\"$BASH\" -O extglob -n -c -- {} bash{NOT_PARSED}", quoted(script));
    };
    // `set -E` would change where the script's own trap runs.
    let may_have_trap = script.split(|c: char| !c.is_alphanumeric()).any(|word| word == "ERR");
    if script.trim().contains('\n') && !may_have_trap {
        format!("{NAME_FAILED_LINE}{checked}")
    } else {
        checked
    }
}

fn for_sh(script: &str, pipes: Pipes) -> String {
    add_checks(script, Dialect::Sh, pipes)
        .unwrap_or_else(|| format!("/bin/sh -n -c -- {} sh{NOT_PARSED}", quoted(script)))
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use raftsman_domain::shell_command::{EnvValue, ShellCommand, compile_command, compile_script};

    use super::super::script::Program;
    use super::*;

    /// Returns the exit code, stdout and stderr.
    fn run(script: &str, shell: &StrictShell) -> (i32, String, String) {
        let Program { program, arguments, .. } = Program::payload(script.as_bytes(), shell).unwrap();
        let output = Command::new(program).args(arguments).output().unwrap();
        let text = |bytes| String::from_utf8(bytes).unwrap();
        (output.status.code().unwrap(), text(output.stdout), text(output.stderr))
    }

    fn compiled(command: &str, variable: &str) -> String {
        let env = [(variable.to_owned(), EnvValue::Text("/bin/sh".into()))].into();
        compile_command(&ShellCommand { command: command.into(), env, dir: Some("/".into()) }).unwrap()
    }

    #[test]
    fn failed_part_fails_every_form_of_command() {
        let (bash, sh) = (StrictShell::find(), StrictShell::Sh);
        for (command, code, shells) in [
            ("(exit 3) | /bin/cat", 3, &[&bash][..]),
            ("true\n(exit 3) | /bin/cat\necho continued\n", 3, &[&bash]),
            ("(exit 3); echo continued", 3, &[&bash, &sh]),
            ("true\n(exit 3); echo continued\n", 3, &[&bash, &sh]),
            ("false || true; true | /bin/cat", 0, &[&bash]),
            ("false || true", 0, &[&bash, &sh]),
            ("set +e\n(exit 3)\ntrue\n", 0, &[&bash, &sh]),
        ] {
            // A `PATH` in `env` must not hide the shell.
            for script in [command.to_owned(), compiled(command, "PATH")] {
                shells
                    .iter()
                    .for_each(|shell| assert_eq!(run(&script, shell).0, code, "{shell:?}: {command}"));
            }
        }
    }

    #[test]
    fn several_lines_keep_their_checks_and_name_the_line_that_failed() {
        for line in ["(exit 3) && true", "(exit 3); true", "a=(x y); (exit 3) | cat"] {
            let ended =
                run(&compiled(&format!("echo \"$A\"\n{line}\necho continued\n"), "A"), &StrictShell::find());
            assert_eq!(ended, (3, "/bin/sh\n".into(), "line 2 failed with exit code 3\n".into()), "{line}");
        }
    }

    #[test]
    fn sh_stops_at_a_failure_before_and_but_not_at_a_false_test() {
        let command = "command -v missing && missing\n[ -f /missing ] && echo found\necho $?\n(exit 3) && true\necho continued\n";
        let source = ShellCommand { command: command.into(), ..ShellCommand::default() };
        for script in
            [command.into(), compiled(command, "A"), compile_script(&source, Some(Shell::Sh)).unwrap()]
        {
            assert_eq!(run(&script, &StrictShell::Sh), (3, "1\n".into(), String::new()), "{script}");
        }
    }

    #[test]
    fn script_that_cannot_be_parsed_does_not_start() {
        let too_deep = format!("{}true{}", "{ ".repeat(200), "; }".repeat(200));
        for (line, error) in [("if true; then", "yntax error"), (&too_deep, "#! line")] {
            for shell in [StrictShell::find(), StrictShell::Sh] {
                let (code, output, errors) = run(&format!("echo begun\n{line}"), &shell);
                assert!(code == 2 && output.is_empty() && errors.contains(error), "{code}: {errors}");
            }
        }
    }

    #[test]
    fn failure_in_a_pipe_is_never_lost_without_bash() {
        let has_pipefail = run("set -o pipefail", &StrictShell::Sh).0 == 0;
        let command = "(exit 3) | /bin/cat";
        for script in [command.to_owned(), compiled(command, "A"), compiled(&format!("true\n{command}"), "A")]
        {
            let (code, _, errors) = run(&script, &StrictShell::Sh);
            let expected = if has_pipefail { (3, false) } else { (127, true) };
            assert_eq!((code, errors.contains("install bash")), expected, "{script}");
        }
        // Bash stands in for a /bin/sh that has the option.
        let arguments = Program::payload(command.as_bytes(), &StrictShell::Sh).unwrap().arguments;
        let status = Command::new(StrictShell::find().program()).args(arguments).status().unwrap();
        assert_eq!(status.code(), Some(3));
    }

    #[test]
    fn several_lines_can_use_extglob_and_exported_functions() {
        let ended = |command: &str| run(&compiled(command, "A"), &StrictShell::find());
        let extglob = "shopt -s extglob\ncase a.txt in (!(*.log)) echo kept; esac\n(exit 3) && true\ntrue\n";
        assert_eq!(ended(extglob), (3, "kept\n".into(), "line 3 failed with exit code 3\n".into()));
        let exported = "copy() {\n  if false\n  then :; fi\n  (exit 3) && true\n  echo continued\n}\nexport -f copy\nbash -ec copy\n";
        let (code, output, errors) = ended(exported);
        assert_eq!((code, output.as_str()), (3, ""), "{errors}");
        assert!(errors.starts_with("line 8 failed with exit code 3"), "{errors}");
    }

    #[test]
    fn script_that_chooses_its_shell_keeps_the_rules_of_that_shell() {
        let command = "false; false | cat";
        for script in [format!("#!/bin/sh\n{command}"), compiled(command, "SHELL")] {
            assert_eq!(run(&script, &StrictShell::find()).0, 0, "{script}");
        }
    }
}
