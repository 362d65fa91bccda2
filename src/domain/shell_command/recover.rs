//! Recovers the command from a script. Only a whole script of a known form is accepted, so that a page never hides a
//! line that someone has added.

use super::compile::{
    COMMAND_START, DIR_END, DIR_START, HEADER, HOME, HOME_OR_ROOT, PARAM_PREFIX, WAIT_END, WAIT_START,
};
use super::{EnvValue, ScriptForm, ShellCommand, compile_command};

/// Returns the command of a whole payload as it was written, or `None` for any other script. Unless the form is
/// [`ScriptForm::Crontab`], compiling the command gives the same payload again.
pub fn recover_command(payload: &[u8]) -> Option<(ShellCommand, ScriptForm)> {
    let script = std::str::from_utf8(payload).ok()?;
    let (source, form) = if let Some(rest) = script.strip_prefix(HEADER) {
        (Cursor(rest).compiled()?, ScriptForm::Compiled)
    } else if let Some(source) = script.strip_prefix("#!/bin/sh\n").and_then(|rest| Cursor(rest).crontab()) {
        return Some((source, ScriptForm::Crontab));
    } else {
        (ShellCommand { command: script.to_owned(), ..ShellCommand::default() }, ScriptForm::Plain)
    };
    compile_command(&source).is_ok_and(|compiled| compiled == script).then_some((source, form))
}

/// The part of a script that has not been read.
struct Cursor<'a>(&'a str);

impl<'a> Cursor<'a> {
    fn compiled(mut self) -> Option<ShellCommand> {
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
        if self.skip(&format!("{DIR_START}{HOME_OR_ROOT}{DIR_END}")) {
            source.dir = Some("~".into());
        } else if self.skip(DIR_START) {
            let home = if self.skip(HOME) { "~" } else { "" };
            source.dir = Some(format!("{home}{}", self.quoted_before(DIR_END)?));
        }
        // The caller checks the remaining lines, by compiling the command again.
        self.until(COMMAND_START)?;
        source.command = self.quoted_before("\n")?;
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
