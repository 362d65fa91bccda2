//! One JobTracker process, which a test can stop, restore and start again.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use raftsman_test_kit::{Process, node, wait};
use serde_json::Value;
use tempfile::TempDir;

use crate::support::{RAFTSMAN, capture, raftsman, words};

/// The addresses and the working directory of a node. Its data directory is `data`.
pub(super) struct Node {
    pub(super) client: String,
    pub(super) peer: String,
    /// The flags for `snapshot restore`.
    pub(super) flags: String,
    launcher: node::Node,
    home: TempDir,
}

impl Node {
    pub(super) fn new(name: &str) -> Node {
        let home = tempfile::tempdir().expect("a temporary directory");
        node::write_config(home.path());
        let mut launcher = node::Node { data: "data".into(), ..node::Node::new(name) };
        launcher.flags = format!("--join {}", launcher.peer);
        let (client, peer, flags) = (launcher.client.clone(), launcher.peer.clone(), launcher.settings());
        Node { client, peer, flags, launcher, home }
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.home.path().join(name)
    }

    /// Starts the JobTracker with these values of `--set`. Dropping the result kills it.
    pub(super) fn start(&self, settings: &[&str]) -> Process {
        Process::spawn("jobtracker", &mut self.jobtracker(settings))
    }

    /// Returns the command that [`Node::start`] runs.
    pub(super) fn jobtracker(&self, settings: &[&str]) -> Command {
        let mut command = self.launcher.command(RAFTSMAN, self.home.path());
        command.args(settings.iter().flat_map(|setting| ["--set", setting]));
        command
    }

    pub(super) fn start_cluster(&self, settings: &[&str]) -> Process {
        let process = self.start(settings);
        self.wait_for("cluster init");
        self.wait_for("group list");
        process
    }

    pub(super) fn command(&self, line: &str) -> Command {
        let mut command = raftsman(&words(line));
        command.current_dir(self.home.path()).env("RAFTSMAN_ADDR", &self.client);
        command
    }

    /// Waits until a command succeeds.
    pub(super) fn wait_for(&self, line: &str) {
        wait::until(line, || capture(&mut self.command(line)).0 == 0);
    }

    /// Runs a command that must succeed, and returns its stdout.
    #[track_caller]
    pub(super) fn ok(&self, line: &str) -> String {
        let (code, stdout, stderr) = capture(&mut self.command(line));
        assert_eq!(code, 0, "{line}: {stdout}{stderr}");
        stdout.trim().to_owned()
    }

    #[track_caller]
    pub(super) fn json(&self, line: &str) -> Value {
        serde_json::from_str(&self.ok(&format!("{line} -o json"))).expect("the output is JSON")
    }

    /// Returns the sorted names in a directory, or none if it is missing.
    pub(super) fn files(&self, directory: &str) -> Vec<String> {
        let entries = fs::read_dir(self.path(directory)).into_iter().flatten().flatten();
        let mut names: Vec<String> =
            entries.map(|entry| entry.file_name().to_string_lossy().into_owned()).collect();
        names.sort();
        names
    }
}
