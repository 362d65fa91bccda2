//! Starts `raftsman dev` on free ports and runs commands against it.

use std::process::Command;

use raftsman_test_kit::{Log, Process, wait};
use serde_json::Value;
use tempfile::TempDir;

use super::{capture, raftsman, words};

/// A `raftsman dev` process, which is killed when this is dropped.
pub(crate) struct DevCluster {
    pub(crate) process: Process,
    /// The process's stdout.
    pub(crate) banner: Log,
    /// The client address of the first JobTracker.
    pub(crate) address: String,
    /// The client addresses of all JobTrackers.
    pub(crate) addresses: Vec<String>,
    _stderr: Log,
    /// Contains the data directory, which a killed process cannot delete.
    _temporary: TempDir,
}

impl DevCluster {
    pub(crate) fn start() -> DevCluster {
        DevCluster::start_with(&[])
    }

    pub(crate) fn start_with(flags: &[&str]) -> DevCluster {
        DevCluster::spawn(raftsman(&[&["dev", "--port", "0"], flags].concat()))
    }

    /// Starts a command that runs `raftsman dev`, and waits until the cluster is ready.
    pub(crate) fn spawn(mut command: Command) -> DevCluster {
        let temporary = tempfile::tempdir().expect("a temporary directory");
        let (banner, stderr) = (Log::temporary("dev (stdout)"), Log::temporary("dev (stderr)"));
        command.env("TMPDIR", temporary.path()).stdout(banner.writer()).stderr(stderr.writer());
        let mut process = Process::spawn_with_stdio("dev", &mut command);
        wait::until("the last line of the banner of `raftsman dev`", || {
            assert_eq!(process.exit_status(), None, "`raftsman dev` exited during startup");
            banner.find_line("Ctrl-C")
        });
        let nodes = banner.find_line("JobTrackers  ").expect("the banner lists the JobTrackers");
        let addresses: Vec<String> =
            nodes.split(", ").filter_map(|node| Some(node.rsplit_once(' ')?.1.to_owned())).collect();
        let address = addresses[0].clone();
        let cluster =
            DevCluster { process, banner, address, addresses, _stderr: stderr, _temporary: temporary };
        // The banner does not wait for the TaskTracker, and a submit warns until it is online.
        wait::until("the TaskTracker of `raftsman dev`", || cluster.ok("tasktracker list").contains("dev"));
        cluster
    }

    /// Returns a command that connects to this cluster.
    pub(crate) fn command(&self, arguments: &[&str]) -> Command {
        let mut command = raftsman(arguments);
        command.env("RAFTSMAN_ADDR", &self.address);
        command
    }

    /// Runs a command, and returns its exit code, stdout and stderr.
    #[track_caller]
    pub(crate) fn run(&self, arguments: &[&str]) -> (i32, String, String) {
        capture(&mut self.command(arguments))
    }

    /// Like [`DevCluster::run`], for a line whose arguments contain no spaces.
    #[track_caller]
    pub(crate) fn run_line(&self, line: &str) -> (i32, String, String) {
        self.run(&words(line))
    }

    /// Runs a command that must succeed, and returns its stdout.
    #[track_caller]
    pub(crate) fn succeed(&self, arguments: &[&str]) -> String {
        let (code, stdout, stderr) = self.run(arguments);
        assert_eq!(code, 0, "{arguments:?}: {stdout}{stderr}");
        stdout
    }

    /// Runs a line that must succeed, and returns its trimmed stdout.
    #[track_caller]
    pub(crate) fn ok(&self, line: &str) -> String {
        self.succeed(&words(line)).trim().to_owned()
    }

    /// Runs a line that must succeed with `-o json`, and parses its stdout.
    #[track_caller]
    pub(crate) fn json(&self, line: &str) -> Value {
        serde_json::from_str(&self.ok(&format!("{line} -o json"))).expect("the output is one JSON document")
    }
}
