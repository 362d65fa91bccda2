//! Starts JobTrackers as real processes, for tests that need the command line or a node that exits.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::{Child, Command, Output, Stdio};
use std::time::Duration;

use serde_json::Value;
use tempfile::TempDir;

/// Far longer than any wait takes on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Processes with a common working directory. They are killed when this is dropped.
pub(crate) struct Processes {
    home: TempDir,
    running: BTreeMap<String, Child>,
}

/// A JobTracker's name, addresses and additional flags.
#[derive(Clone)]
pub(crate) struct Node {
    pub(crate) name: String,
    pub(crate) client: String,
    pub(crate) peer: String,
    pub(crate) flags: String,
}

impl Node {
    /// On free ports of a loopback address.
    pub(crate) fn on(name: &str, ip: &str) -> Node {
        let [client, peer] = [(); 2].map(|()| crate::ports::reserve(ip).to_string());
        Node { name: name.into(), client, peer, flags: String::new() }
    }

    pub(crate) fn settings(&self) -> String {
        let Node { name, client, peer, flags } = self;
        format!("--node-name {name} --data-dir {name} --listen-client {client} --listen-peer {peer} {flags}")
    }
}

impl Processes {
    pub(crate) fn new() -> Processes {
        Processes { home: tempfile::tempdir().expect("a temporary directory"), running: BTreeMap::new() }
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.home.path().join(name)
    }

    pub(crate) async fn start(&mut self, node: &Node) {
        let log = std::fs::File::create(self.path(&format!("{}.log", node.name))).expect("a log file");
        let mut command = self.command(&format!("jobtracker {}", node.settings()));
        let process = command.stdout(Stdio::null()).stderr(log).spawn().expect("the binary is built");
        self.running.insert(node.name.clone(), process);
        self.until(|this| this.log(node).contains(" started ") || this.has_exited(node)).await;
    }

    pub(crate) fn kill(&mut self, node: &Node) {
        let mut process = self.running.remove(&node.name).expect("it was started");
        process.kill().expect("it is our child");
        process.wait().expect("it ends");
    }

    pub(crate) fn has_exited(&mut self, node: &Node) -> bool {
        let process = self.running.get_mut(&node.name).expect("it was started");
        process.try_wait().expect("it is our child").is_some()
    }

    pub(crate) fn log(&self, node: &Node) -> String {
        std::fs::read_to_string(self.path(&format!("{}.log", node.name))).unwrap_or_default()
    }

    pub(crate) fn run(&self, words: &str) -> Output {
        self.command(words).output().expect("the binary is built")
    }

    /// Runs a command that must succeed, and returns its stderr.
    pub(crate) fn succeed(&self, words: &str) -> String {
        let output = self.run(words);
        let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(output.status.success(), "{words}: {stderr}");
        stderr
    }

    /// Runs a command that must fail, and returns its stderr.
    pub(crate) fn fail(&self, words: &str) -> String {
        let output = self.run(words);
        assert!(!output.status.success(), "{words} succeeded");
        String::from_utf8_lossy(&output.stderr).into_owned()
    }

    /// The rows that a command prints as JSON, whatever its exit code.
    pub(crate) fn rows(&self, words: &str) -> Vec<Value> {
        serde_json::from_slice(&self.run(&format!("{words} -o json")).stdout).unwrap_or_default()
    }

    pub(crate) async fn until(&mut self, mut condition: impl FnMut(&mut Processes) -> bool) {
        let deadline = tokio::time::Instant::now() + TIMEOUT;
        while !condition(self) {
            let log = |name| std::fs::read_to_string(self.path(&format!("{name}.log"))).unwrap_or_default();
            let logs = || self.running.keys().map(log).collect::<String>();
            assert!(tokio::time::Instant::now() < deadline, "the condition never held:\n{}", logs());
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    fn command(&self, words: &str) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_raftsman"));
        command.env_clear().args(words.split_whitespace()).current_dir(self.home.path()).stdin(Stdio::null());
        command
    }
}

impl Drop for Processes {
    fn drop(&mut self) {
        for process in self.running.values_mut() {
            // It may have exited by itself.
            let _ = process.kill();
            let _ = process.wait();
        }
    }
}
