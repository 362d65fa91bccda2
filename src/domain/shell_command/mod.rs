//! The `command`, `env` and `dir` of a job or step, and the script that they become.
//!
//! The cluster stores only the script, as the payload of a job of the kind [`SHELL_KIND`]. A changed payload is new work,
//! which runs an ended job again, so the text of a compiled script must never change. `vectors.json` pins it, also for
//! the console's implementation.

mod compile;
mod recover;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

pub use compile::{compile_command, quoted, until_output_ends};
pub use recover::recover_command;

/// The kind of the jobs whose payload is a script.
pub const SHELL_KIND: &str = "sh";

/// A command for `/bin/sh`, with its environment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ShellCommand {
    /// One line or several.
    pub command: String,
    /// The variables that are added to the TaskTracker's environment.
    pub env: BTreeMap<String, EnvValue>,
    /// The working directory, in which a leading `~` is the home directory. Defaults to that of the TaskTracker.
    pub dir: Option<String>,
}

/// The value of an environment variable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EnvValue {
    /// Text in which nothing is expanded.
    Text(String),
    /// The name of the secret param that has the value.
    Secret(String),
}

/// How a script was made from its command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScriptForm {
    /// The script is the command, which has one line. Any short text looks like this, so check the job's kind too.
    Plain,
    /// [`compile_command`] wrapped the command.
    Compiled,
    /// The crontab import wrote the script, for a line with standard input or in an earlier release. The command
    /// has the crontab's spelling of `%`, and is only for display.
    Crontab,
}
