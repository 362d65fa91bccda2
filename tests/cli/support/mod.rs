//! Runs the `raftsman` binary as a single command, a development cluster or three JobTrackers.

mod dev_cluster;
pub(crate) mod http;
mod jobtrackers;

use std::io::{PipeReader, Write as _};
use std::process::{Command, Output};

use raftsman_test_kit::{ports, process};

pub(crate) use dev_cluster::DevCluster;
pub(crate) use jobtrackers::JobTrackers;

pub(crate) const RAFTSMAN: &str = env!("CARGO_BIN_EXE_raftsman");

/// Returns a command for the binary that inherits no settings from the test's environment.
pub(crate) fn raftsman(arguments: &[&str]) -> Command {
    let mut command = process::isolated_command(RAFTSMAN);
    command.args(arguments);
    command
}

/// Runs the binary without a reachable cluster, and returns its exit code, stdout and stderr.
#[track_caller]
pub(crate) fn offline(arguments: &[&str]) -> (i32, String, String) {
    capture(raftsman(arguments).env("RAFTSMAN_ADDR", unused_address()))
}

/// Runs a command, and returns its exit code, stdout and stderr.
#[track_caller]
pub(crate) fn capture(command: &mut Command) -> (i32, String, String) {
    decode(process::output(command))
}

/// Returns the exit code, stdout and stderr. The code is -1 if a signal killed the process.
pub(crate) fn decode(output: Output) -> (i32, String, String) {
    let text = |bytes| String::from_utf8(bytes).expect("the output is UTF-8");
    (output.status.code().unwrap_or(-1), text(output.stdout), text(output.stderr))
}

/// Takes the result of `raftsman doctor`, asserts that it has found nothing wrong, and returns its table.
///
/// The check of the free disk space may fail, because it measures this host's disk, which no test controls.
#[track_caller]
pub(crate) fn healthy_report((code, report, stderr): (i32, String, String)) -> String {
    let failed: Vec<&str> = report.lines().filter(|line| line.contains("  wrong  ")).collect();
    assert!(failed.iter().all(|line| line.contains(" % free ")), "{report}{stderr}");
    assert_eq!(code, if failed.is_empty() { 0 } else { 8 }, "{report}{stderr}");
    report
}

/// Splits a command line at spaces. `''` stands for an empty argument.
pub(crate) fn words(line: &str) -> Vec<&str> {
    line.split(' ').map(|word| if word == "''" { "" } else { word }).collect()
}

/// Returns a pipe that delivers `text`, for use as a command's stdin.
pub(crate) fn input(text: &str) -> PipeReader {
    let (reader, mut writer) = std::io::pipe().expect("a pipe can be created");
    let text = text.to_owned();
    std::thread::spawn(move || writer.write_all(text.as_bytes()));
    reader
}

/// Returns a reserved loopback address on which no server listens.
pub(crate) fn unused_address() -> String {
    ports::reserve("127.0.0.1").to_string()
}
