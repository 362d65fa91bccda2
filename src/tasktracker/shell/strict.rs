//! Runs a command or script that names no shell, so that it fails when a part of it fails.
//!
//! The stored text of a compiled command is hashed as work and never changes, so it is adapted here, just before it runs.

use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use raftsman_domain::shell_command::{ScriptForm, quoted, recover_command};

/// How a compiled command without `shell` chooses its shell, and how it ends.
const COMPILED_SHELL: &str = "raftsman_shell=/bin/sh\n";
const COMPILED_END: &str = "exec \"$raftsman_shell\" -c \"$raftsman_command\"\n";
/// The checks of several lines name the line that failed, but `-e` exits before they can. This trap does it for them.
const NAME_FAILED_LINE: &str = concat!(
    r#"set -E; trap 'raftsman_code=$? raftsman_line=$LINENO; case $BASH_SUBSHELL$- in (0*e*) "#,
    r#"[ "${FUNCNAME-}" != raftsman_stop ] || raftsman_line=$2; "#,
    r#"echo "line $raftsman_line failed with exit code $raftsman_code" >&2; esac' ERR; "#,
);
/// For the same reason, the checks cannot report a line that fails in a loop before a pipe.
const TRY_PIPEFAIL: &str = "(set -o pipefail) 2>/dev/null && set -o pipefail; ";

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

    /// Returns the arguments that run a script. The last one becomes `$0`, with which the shell's errors begin.
    pub(super) fn arguments<'a>(&self, script: &'a str) -> Vec<&'a str> {
        match self {
            StrictShell::Bash(_) => {
                vec!["--noprofile", "--norc", "-e", "-o", "pipefail", "-c", "--", script, "bash"]
            }
            StrictShell::Sh => vec!["-e", "-c", "--", script, "sh"],
        }
    }

    /// Makes a compiled command without `shell` start this shell. Returns `None` for any other script, and for a command
    /// whose `env` sets `SHELL`, which runs as under cron.
    pub(super) fn adapt_compiled(&self, script: &str) -> Option<String> {
        let (source, form) = recover_command(script.as_bytes())?;
        if form != ScriptForm::Compiled || source.env.contains_key("SHELL") {
            return None;
        }
        let command = format!("raftsman_command={}\n", quoted(&source.command));
        let (start, checks) =
            script.strip_suffix(COMPILED_END)?.rsplit_once(&format!("{COMPILED_SHELL}{command}"))?;
        let prefix = match self {
            _ if checks.is_empty() => "",
            StrictShell::Bash(_) => NAME_FAILED_LINE,
            StrictShell::Sh => TRY_PIPEFAIL,
        };
        let (shell, text) = (quoted(self.program()), format!("{}\"$raftsman_command\"", quoted(prefix)));
        Some(format!(
            "{start}raftsman_shell={shell}\n{command}{checks}exec {shell} {}\n",
            self.arguments(&text).join(" ")
        ))
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use raftsman_domain::shell_command::{EnvValue, ShellCommand, compile_command};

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
            ("false || true; true | /bin/cat", 0, &[&bash, &sh]),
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
        assert_eq!(run(&compiled("(exit 3) && true\ntrue\n", "A"), &StrictShell::Sh).0, 3);
    }

    #[test]
    fn script_that_chooses_its_shell_keeps_the_rules_of_that_shell() {
        let command = "false; false | cat";
        for script in [format!("#!/bin/sh\n{command}"), compiled(command, "SHELL")] {
            assert_eq!(run(&script, &StrictShell::find()).0, 0, "{script}");
        }
    }
}
