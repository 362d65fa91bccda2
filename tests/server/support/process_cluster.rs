//! Starts JobTrackers as real processes, for tests that need the command line or a node that exits.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};

pub(crate) use raftsman_test_kit::Node;
use raftsman_test_kit::{Process, node, process, wait};
use serde_json::Value;
use tempfile::TempDir;

/// Processes with a common working directory. They are killed when this is dropped.
pub(crate) struct Processes {
    home: TempDir,
    running: BTreeMap<String, Process>,
}

impl Processes {
    pub(crate) fn new() -> Processes {
        Processes { home: tempfile::tempdir().expect("a temporary directory"), running: BTreeMap::new() }
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.home.path().join(name)
    }

    pub(crate) async fn start(&mut self, node: &Node) {
        let mut command = node.command(env!("CARGO_BIN_EXE_raftsman"), self.home.path());
        self.running.insert(node.name.clone(), Process::spawn(&node.name, &mut command));
        wait::until_async("the node to start or exit", async || {
            self.log(node).contains(" started ") || self.has_exited(node)
        })
        .await;
    }

    pub(crate) fn kill(&mut self, node: &Node) {
        self.running.get_mut(&node.name).expect("the node was started").kill();
    }

    pub(crate) fn has_exited(&mut self, node: &Node) -> bool {
        let process = self.running.get_mut(&node.name).expect("the node was started");
        process.exit_status().is_some()
    }

    pub(crate) fn log(&self, node: &Node) -> String {
        self.running[&node.name].log().text()
    }

    pub(crate) fn run(&self, arguments: &str) -> Output {
        process::output(&mut self.command(arguments))
    }

    /// Runs a command that must succeed, and returns its stderr.
    pub(crate) fn succeed(&self, arguments: &str) -> String {
        let output = self.run(arguments);
        let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(output.status.success(), "{arguments}: {stderr}");
        stderr
    }

    /// Runs a command that must fail, and returns its stderr.
    pub(crate) fn fail(&self, arguments: &str) -> String {
        let output = self.run(arguments);
        assert!(!output.status.success(), "{arguments} succeeded");
        String::from_utf8_lossy(&output.stderr).into_owned()
    }

    /// The rows that a command prints as JSON, whatever its exit code.
    pub(crate) fn rows(&self, arguments: &str) -> Vec<Value> {
        serde_json::from_slice(&self.run(&format!("{arguments} -o json")).stdout).unwrap_or_default()
    }

    fn command(&self, arguments: &str) -> Command {
        if arguments.contains(node::CONFIG_FILE) {
            node::write_config(self.home.path());
        }
        let mut command = Command::new(env!("CARGO_BIN_EXE_raftsman"));
        command
            .env_clear()
            .args(arguments.split_whitespace())
            .current_dir(self.home.path())
            .stdin(Stdio::null());
        command
    }
}
