//! Runs three JobTrackers as processes, for the tests of TaskTrackers under faults.
//!
//! A failed test prints the last failed command and the end of every process's log.

use std::cell::RefCell;
use std::ffi::OsStr;
use std::fs::{self, File};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, SystemTime};

use serde_json::Value;
use tempfile::TempDir;

use crate::ports;

pub(crate) const RAFTSMAN: &str = env!("CARGO_BIN_EXE_raftsman");
const COUNT: usize = 3;
/// Far longer than any wait takes on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
const LOG_LINES_SHOWN: usize = 10;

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
    child: Child,
}

impl JobTrackers {
    /// Starts the nodes with these values of `--set`, and creates the cluster.
    pub(crate) fn start(settings: &[&str]) -> JobTrackers {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let reserve = || [(); COUNT].map(|()| ports::reserve("127.0.0.1").to_string());
        let (clients, peers) = (reserve(), reserve());
        // An explicit file keeps the nodes from reading this host's configuration.
        let config = directory.path().join("raftsman.toml");
        fs::write(&config, "# all defaults\n").expect("the directory is writable");
        let (addresses, last_failure) = (clients.join(","), RefCell::default());
        let mut cluster = JobTrackers { nodes: Vec::new(), addresses, last_failure, directory };
        for (number, (client, peer)) in clients.iter().zip(&peers).enumerate() {
            let name = format!("n{number}");
            let mut command = cluster.command(RAFTSMAN, &name);
            command.args(["jobtracker", "--node-name", &name, "--join", &peers.join(",")]);
            command.args(["--listen-client", client, "--listen-peer", peer]);
            command.arg("--config").arg(&config).arg("--data-dir").arg(cluster.directory().join(&name));
            command.args(settings.iter().flat_map(|setting| ["--set", setting]));
            let child = command.spawn().expect("the binary is built");
            cluster.nodes.push(Node { name, command, child });
        }
        until("the cluster is created", || {
            cluster.assert_all_running();
            cluster.try_run(&["cluster", "init"]).is_some()
        });
        cluster
    }

    /// Returns the client addresses, separated by commas.
    pub(crate) fn addresses(&self) -> &str {
        &self.addresses
    }

    /// Returns the directory of the logs, which is also every process's `TMPDIR`.
    pub(crate) fn directory(&self) -> &Path {
        self.directory.path()
    }

    /// Returns a command whose standard error goes to the log with this name.
    pub(crate) fn command(&self, program: impl AsRef<OsStr>, name: &str) -> Command {
        let log = self.directory().join(format!("{name}.log"));
        let log = File::create(log).expect("the directory is writable");
        let mut command = Command::new(program);
        command.env("TMPDIR", self.directory()).stdin(Stdio::null()).stdout(Stdio::null()).stderr(log);
        command
    }

    /// Runs `raftsman` once, and returns its output if it succeeds.
    pub(crate) fn try_run(&self, arguments: &[&str]) -> Option<String> {
        let mut command = Command::new(RAFTSMAN);
        command.args(["--addr", &self.addresses]).args(arguments).stdin(Stdio::null());
        let output = command.output().expect("the binary is built");
        if !output.status.success() {
            let error = String::from_utf8_lossy(&output.stderr);
            self.last_failure.replace(format!("`{}`, {}: {error}", arguments.join(" "), output.status));
            return None;
        }
        Some(String::from_utf8(output.stdout).expect("the output is UTF-8"))
    }

    /// Runs `raftsman` until it succeeds, as an operator does during a failover, and returns its JSON output.
    pub(crate) fn json(&self, arguments: &[&str]) -> Value {
        let mut output = None;
        until("the command succeeds", || {
            output = self.try_run(&[arguments, &["-o", "json"]].concat());
            output.is_some()
        });
        serde_json::from_str(&output.expect("the command succeeded")).expect("the output is JSON")
    }

    /// Kills the leader and starts it again.
    pub(crate) fn kill_leader(&mut self) {
        let mut leader = None;
        until("a leader is elected", || {
            let status = self.json(&["cluster", "status"]);
            let listed = status.as_array().expect("the status is a list of nodes");
            leader = self.nodes.iter().position(|node| {
                listed.iter().any(|entry| entry["name"] == node.name && entry["role"] == "leader")
            });
            leader.is_some()
        });
        self.assert_all_running();
        let node = &mut self.nodes[leader.expect("a leader was elected")];
        node.kill();
        node.child = node.command.spawn().expect("the binary is built");
    }

    fn assert_all_running(&mut self) {
        for node in &mut self.nodes {
            let exit = node.child.try_wait().expect("the process is a child");
            assert_eq!(exit, None, "JobTracker {} has exited", node.name);
        }
    }

    fn print_diagnostics(&self) {
        eprintln!("last failed command: {}", self.last_failure.borrow());
        let paths = fs::read_dir(self.directory()).into_iter().flatten().flatten().map(|entry| entry.path());
        for path in paths.filter(|path| path.extension().is_some_and(|extension| extension == "log")) {
            let log = fs::read_to_string(&path).unwrap_or_default();
            let lines: Vec<&str> = log.lines().collect();
            let end = &lines[lines.len().saturating_sub(LOG_LINES_SHOWN)..];
            eprintln!("end of {}:\n{}", path.display(), end.join("\n"));
        }
    }
}

impl Node {
    fn kill(&mut self) {
        // The process may have exited already.
        let _exited = self.child.kill();
        let _reaped = self.child.wait();
    }
}

impl Drop for JobTrackers {
    fn drop(&mut self) {
        self.nodes.iter_mut().for_each(Node::kill);
        if std::thread::panicking() {
            self.print_diagnostics();
        }
    }
}

/// Polls until the condition holds, and panics after [`TIMEOUT`].
pub(crate) fn until(description: &str, mut condition: impl FnMut() -> bool) {
    let deadline = now() + TIMEOUT;
    while !condition() {
        assert!(now() < deadline, "not within {TIMEOUT:?}: {description}");
        std::thread::park_timeout(POLL_INTERVAL);
    }
}

/// Returns the time since the Unix epoch.
#[expect(clippy::disallowed_methods, reason = "the processes under test use the system clock")]
pub(crate) fn now() -> Duration {
    SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).expect("the clock is after 1970")
}
