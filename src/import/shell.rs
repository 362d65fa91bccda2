//! Helpers for generating the shell scripts that replace another scheduler's executors.

pub use raftsman_domain::shell_command::quoted;

/// Builds a script that runs `interpreter` with `arguments` and passes `source` on stdin.
pub fn heredoc_script(interpreter: &str, arguments: &str, source: &str) -> String {
    let mut end = "END_OF_SOURCE".to_owned();
    while source.lines().any(|line| line == end) {
        end.push('_');
    }
    format!("#!/bin/sh\nexec {interpreter} - {arguments} <<'{end}'\n{}\n{end}\n", source.trim_end())
}
