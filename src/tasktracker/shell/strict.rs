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
/// The checks call this function also from a function that the command has exported. Its real definition stays exported.
const EXPORT_STOP: &str = "raftsman_stop() { :; }; export -f raftsman_stop; ";
/// How the checks ask the shell whether a text parses. That executes no `shopt`.
const PARSE: &str = "\"$raftsman_shell\" -n ";
const PARSE_EXTGLOB: &str = "\"$raftsman_shell\" -O extglob -n ";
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
        let script = format!("{}{script}", self.pipe_prefix(script));
        self.arguments(&script).into_iter().map(String::from).collect()
    }

    /// Returns what must precede a script, so that a failure in one of its pipes is not lost.
    fn pipe_prefix(&self, script: &str) -> &'static str {
        let may_have_pipe = script.split("||").any(|part| part.contains('|'));
        if *self == StrictShell::Sh && may_have_pipe { REQUIRE_PIPEFAIL } else { "" }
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
        let (mut prefix, mut checks) = (self.pipe_prefix(&source.command).to_owned(), checks.to_owned());
        if matches!(self, StrictShell::Bash(_)) && !checks.is_empty() {
            prefix.push_str(NAME_FAILED_LINE);
            if ["()", "( )", "function "].iter().any(|definition| source.command.contains(definition)) {
                prefix.push_str(EXPORT_STOP);
            }
            if source.command.contains("extglob") {
                checks = checks.replace(PARSE, PARSE_EXTGLOB);
            }
        }
        let (shell, text) = (quoted(self.program()), format!("{}\"$raftsman_command\"", quoted(&prefix)));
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
        assert_eq!(run(&compiled("(exit 3) && true\ntrue\n", "A"), &StrictShell::Sh).0, 3);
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
        let exported = "copy() {\n  if false\n  then :; fi\n  (exit 3)\n  echo continued\n}\nexport -f copy\nbash -c copy\n";
        let (code, output, errors) = ended(exported);
        assert_eq!((code, output.as_str()), (3, ""), "{errors}");
        assert!(errors.starts_with("line 4 failed with exit code 3"), "{errors}");
    }

    #[test]
    fn script_that_chooses_its_shell_keeps_the_rules_of_that_shell() {
        let command = "false; false | cat";
        for script in [format!("#!/bin/sh\n{command}"), compiled(command, "SHELL")] {
            assert_eq!(run(&script, &StrictShell::find()).0, 0, "{script}");
        }
    }
}
