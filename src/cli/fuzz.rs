//! Fuzz target: every command line is either parsed or rejected with a message.

use clap::Parser;

use super::Cli;

/// Parses `data` as a command line with one argument per line.
pub fn command_line(data: &[u8]) {
    let Ok(text) = std::str::from_utf8(data) else { return };
    if let Err(error) = Cli::try_parse_from(std::iter::once("raftsman").chain(text.lines())) {
        assert!(!error.to_string().is_empty(), "the command line was rejected without a message");
    }
}
