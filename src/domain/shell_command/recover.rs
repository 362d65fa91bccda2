//! Recovers the command from a script. Only a whole script of a known form is accepted, so that a page never hides a
//! line that someone has added.

use super::compile::{DIR_END, DIR_START, HOME, HOME_OR_ROOT, PARAM_PREFIX, shell_lines};
use super::released::{self, COMMAND_START, HEADER, WAIT_END, WAIT_START};
use super::{EnvValue, ScriptForm, Shell, ShellCommand, compile_script};

/// What a script was made from. Unless the form is [`ScriptForm::Crontab`], [`compile_script`] gives the same script again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecoveredScript {
    /// The command as it was written.
    pub source: ShellCommand,
    /// The shell that it names.
    pub shell: Option<Shell>,
    /// How it became the script.
    pub form: ScriptForm,
}

/// Returns the command of a whole payload as it was written, or `None` for any other script.
pub fn recover_script(payload: &[u8]) -> Option<RecoveredScript> {
    let script = std::str::from_utf8(payload).ok()?;
    let with_shell = |shell: &Shell| Some((Cursor(script).with_shell(*shell)?, *shell));
    let (source, shell, form) = if let Some(rest) = script.strip_prefix(HEADER) {
        (Cursor(rest).released()?, None, ScriptForm::Compiled)
    } else if let Some((source, shell)) = Shell::ALL.iter().find_map(with_shell) {
        (source, Some(shell), ScriptForm::Compiled)
    } else if let Some(source) = script.strip_prefix("#!/bin/sh\n").and_then(|rest| Cursor(rest).crontab()) {
        return Some(RecoveredScript { source, shell: None, form: ScriptForm::Crontab });
    } else {
        (ShellCommand { command: script.to_owned(), ..ShellCommand::default() }, None, ScriptForm::Plain)
    };
    // This also checks the lines that the cursor has not read.
    let is_whole = compile_script(&source, shell).is_ok_and(|compiled| compiled == script);
    is_whole.then_some(RecoveredScript { source, shell, form })
}

/// Like [`recover_script`], but only for a command without `shell`.
pub fn recover_command(payload: &[u8]) -> Option<(ShellCommand, ScriptForm)> {
    recover_script(payload).filter(|found| found.shell.is_none()).map(|found| (found.source, found.form))
}

/// The part of a script that has not been read.
struct Cursor<'a>(&'a str);

impl<'a> Cursor<'a> {
    fn with_shell(mut self, shell: Shell) -> Option<ShellCommand> {
        let (start, run) = shell_lines(shell);
        self.0 = self.0.strip_prefix(&start)?;
        let source = self.preamble(DIR_END)?;
        self.0 = self.0.strip_prefix(run)?;
        Some(ShellCommand { command: self.quoted_before(" ")?, ..source })
    }

    fn released(mut self) -> Option<ShellCommand> {
        let source = self.preamble(released::DIR_END)?;
        self.until(COMMAND_START)?;
        Some(ShellCommand { command: self.quoted_before("\n")?, ..source })
    }

    /// Reads the variables and the directory.
    fn preamble(&mut self, dir_end: &str) -> Option<ShellCommand> {
        let mut source = ShellCommand::default();
        while self.skip("export ") {
            let name = self.until("=")?;
            let value = if self.skip("\"") {
                self.until(" # ")?;
                EnvValue::Secret(self.until("\n")?.to_owned())
            } else {
                EnvValue::Text(self.quoted_before("\n")?)
            };
            source.env.insert(name.to_owned(), value);
        }
        if self.skip(&format!("{DIR_START}{HOME_OR_ROOT}{dir_end}")) {
            source.dir = Some("~".into());
        } else if self.skip(DIR_START) {
            let home = if self.skip(HOME) { "~" } else { "" };
            source.dir = Some(format!("{home}{}", self.quoted_before(dir_end)?));
        }
        Some(source)
    }

    fn crontab(mut self) -> Option<ShellCommand> {
        let mut source = ShellCommand::default();
        // The import adds this line if the crontab does not set a shell.
        self.skip("export SHELL='/bin/sh'\n");
        while self.skip("export ") {
            let name = self.until("=")?;
            if !name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_') {
                return None;
            }
            let value = if self.skip(&format!("\"${{{PARAM_PREFIX}{}?}}\"\n", name.to_ascii_uppercase())) {
                EnvValue::Secret(name.to_owned())
            } else {
                EnvValue::Text(self.quoted_before("\n")?)
            };
            source.env.insert(name.to_owned(), value);
        }
        self.0 = self.0.strip_prefix("cd \"${HOME:-/}\" || exit 1\n")?;
        let end = if self.skip(WAIT_START) || self.skip("run() (") { WAIT_END } else { "\n" };
        let escaped = |text: &str| text.replace('%', r"\%");
        source.command = if self.skip("printf %s ") {
            let input = self.quoted_before(" | \"$SHELL\" -c ")?;
            let input = escaped(input.strip_suffix('\n').unwrap_or(&input)).replace('\n', "%");
            format!("{}%{input}", escaped(&self.quoted_before("")?))
        } else {
            self.0 = self.0.strip_prefix("exec \"$SHELL\" -c ")?;
            escaped(&self.quoted_before(" </dev/null")?)
        };
        (self.0 == end).then_some(source)
    }

    /// Skips `text` if it comes next, and returns whether it did.
    fn skip(&mut self, text: &str) -> bool {
        let Some(rest) = self.0.strip_prefix(text) else { return false };
        self.0 = rest;
        true
    }

    /// Returns the text before the next `end`, and skips both.
    fn until(&mut self, end: &str) -> Option<&'a str> {
        let (text, rest) = self.0.split_once(end)?;
        self.0 = rest;
        Some(text)
    }

    /// Reads a quoted argument and the `end` that must follow it.
    fn quoted_before(&mut self, end: &str) -> Option<String> {
        self.0 = self.0.strip_prefix('\'')?;
        let mut text = self.until("'")?.to_owned();
        while self.skip(r"\''") {
            text.push('\'');
            text.push_str(self.until("'")?);
        }
        self.skip(end).then_some(text)
    }
}
