//! Runs three JobTrackers as processes, for the tests of TaskTrackers under faults.
//!
//! A failed test prints the last failed command and the end of every process's log.

use std::cell::RefCell;
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;

use raftsman_test_kit::{Process, Signal, node, wait};
use serde_json::Value;
use tempfile::TempDir;

use super::{RAFTSMAN, capture, http, raftsman};

const COUNT: usize = 3;

/// An initialized cluster. Its processes are killed when it is dropped.
pub(crate) struct JobTrackers {
    nodes: Vec<Node>,
    addresses: String,
    last_failure: RefCell<String>,
    directory: TempDir,
}

struct Node {
    name: String,
    command: Command,
    process: Process,
}

impl JobTrackers {
    /// Starts the nodes with these values of `--set`, and creates the cluster.
    pub(crate) fn start(settings: &[&str]) -> JobTrackers {
        JobTrackers::start_with(settings, |_, _| {})
    }

    /// Like [`JobTrackers::start`], but first passes each node's number and command to `prepare`.
    pub(crate) fn start_with(settings: &[&str], prepare: impl Fn(usize, &mut Command)) -> JobTrackers {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let members: [_; COUNT] = std::array::from_fn(|number| node::Node::new(&format!("n{number}")));
        let (addresses, last_failure) = (node::addresses(&members), RefCell::default());
        let mut cluster = JobTrackers { nodes: Vec::new(), addresses, last_failure, directory };
        for (number, member) in members.iter().enumerate() {
            let name = member.name.clone();
            let mut command = cluster.with_tmpdir(member.command(RAFTSMAN, cluster.directory()));
            command.args(["--join", &node::peers(&members)]);
            command.args(settings.iter().flat_map(|setting| ["--set", setting]));
            prepare(number, &mut command);
            let process = Process::spawn(&name, &mut command);
            cluster.nodes.push(Node { name, command, process });
        }
        wait::until("`cluster init` to succeed", || {
            cluster.assert_all_running();
            cluster.try_run(&["cluster", "init"]).is_some()
        });
        cluster
    }

    /// Returns the client addresses, separated by commas.
    pub(crate) fn addresses(&self) -> &str {
        &self.addresses
    }

    pub(crate) fn process(&mut self, number: usize) -> &mut Process {
        &mut self.nodes[number].process
    }

    /// Returns the directory that is every process's `TMPDIR`.
    pub(crate) fn directory(&self) -> &Path {
        self.directory.path()
    }

    /// Makes a command keep its temporary files in the cluster's directory.
    pub(crate) fn with_tmpdir(&self, mut command: Command) -> Command {
        command.env("TMPDIR", self.directory());
        command
    }

    /// Runs `raftsman` once, and returns its output if it succeeds.
    pub(crate) fn try_run(&self, arguments: &[&str]) -> Option<String> {
        let (code, stdout, stderr) = capture(raftsman(&["--addr", &self.addresses]).args(arguments));
        if code != 0 {
            self.last_failure.replace(format!("`{}`, exit code {code}: {stderr}", arguments.join(" ")));
            return None;
        }
        Some(stdout)
    }

    /// Runs `raftsman` until it succeeds, as an operator does during a failover, and returns its JSON output.
    pub(crate) fn json(&self, arguments: &[&str]) -> Value {
        let arguments = [arguments, &["-o", "json"]].concat();
        let output = wait::until("the command to succeed", || self.try_run(&arguments));
        serde_json::from_str(&output).expect("the output is JSON")
    }

    /// Returns the first run of a job.
    pub(crate) fn run_of(&self, job: &str) -> Value {
        self.json(&["job", "runs", job])[0].take()
    }

    /// Kills the leader and starts it again.
    pub(crate) fn kill_leader(&mut self) {
        let leader = wait::until("a leader", || {
            let status = self.json(&["cluster", "status"]);
            let listed = status.as_array().expect("the status is a list of nodes");
            self.nodes.iter().position(|node| {
                listed.iter().any(|entry| entry["name"] == node.name && entry["role"] == "leader")
            })
        });
        self.assert_all_running();
        let node = &mut self.nodes[leader];
        node.process.kill();
        node.process = Process::spawn(&node.name, &mut node.command);
    }

    /// Stops each node gracefully and starts it again, one after the other.
    pub(crate) fn restart_in_turn(&mut self) {
        for (node, address) in self.nodes.iter_mut().zip(self.addresses.split(',')) {
            node.process.signal(Signal::TERM);
            assert!(node.process.wait().success(), "{} did not stop cleanly", node.name);
            node.process = Process::spawn(&node.name, &mut node.command);
            wait::until("the node to be ready", || {
                TcpStream::connect(address).is_ok() && http::status(address, "/readyz") == 200
            });
        }
    }

    fn assert_all_running(&mut self) {
        for node in &mut self.nodes {
            assert_eq!(node.process.exit_status(), None, "JobTracker {} has exited", node.name);
        }
    }
}

impl Drop for JobTrackers {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("last failed command: {}", self.last_failure.borrow());
        }
    }
}
