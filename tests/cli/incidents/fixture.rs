//! A cluster of JobTracker processes that a test can stop, freeze, empty and move.

use std::fs;
use std::process::Command;

use raftsman_test_kit::{Process, node, wait};
use serde_json::Value;
use tempfile::TempDir;

use crate::support::{RAFTSMAN, capture, raftsman, unused_address, words};

/// The timers are long enough that a busy machine causes no elections.
const TIMERS: &str = "raft.election_timeout_min = '1500ms'\nraft.election_timeout_max = '2s'\n";

pub(crate) struct Cluster {
    pub(crate) nodes: Vec<Node>,
    directory: TempDir,
}

pub(crate) struct Node {
    pub(crate) name: String,
    pub(crate) client: String,
    pub(crate) peer: String,
    pub(crate) process: Option<Process>,
}

impl Cluster {
    /// Creates a cluster of the voters n0, n1 and so on.
    pub(crate) fn of(voters: usize) -> Cluster {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let mut cluster = Cluster { nodes: Vec::new(), directory };
        cluster.write(node::CONFIG_FILE, &format!("{TIMERS}{}", node::CONFIG));
        for number in 0..voters {
            cluster.start_new(&format!("n{number}"));
        }
        cluster.eventually(&format!("cluster init --join {}", cluster.peers()));
        // `cluster init` needs only a majority, so a voter may not have received the membership yet.
        for node in &cluster.nodes {
            cluster.eventually(&format!("cluster digest --min-index 1 --addr {}", node.client));
        }
        cluster
    }

    /// Starts a JobTracker outside the cluster, and returns its peer address.
    pub(crate) fn start_new(&mut self, name: &str) -> String {
        let peer = unused_address();
        self.nodes.push(Node {
            name: name.into(),
            client: unused_address(),
            peer: peer.clone(),
            process: None,
        });
        self.start(self.nodes.len() - 1);
        peer
    }

    pub(crate) fn start(&mut self, number: usize) {
        self.nodes[number].process = Some(self.launcher(number).start(RAFTSMAN, self.directory.path()));
    }

    /// Starts a node that is expected to exit by itself, and returns its output.
    pub(crate) fn fail_to_start(&self, number: usize) -> String {
        let (code, _, stderr) = capture(&mut self.launcher(number).command(RAFTSMAN, self.directory.path()));
        assert_eq!(code, 1, "{stderr}");
        stderr
    }

    fn launcher(&self, number: usize) -> node::Node {
        let Node { name, client, peer, .. } = &self.nodes[number];
        let (data, flags) = (format!("data-{number}"), format!("--join {}", self.peers()));
        node::Node { name: name.clone(), data, client: client.clone(), peer: peer.clone(), flags }
    }

    pub(crate) fn kill(&mut self, number: usize) {
        self.nodes[number].process = None;
    }

    /// Restarts a node with an empty data directory.
    pub(crate) fn empty(&mut self, number: usize) {
        self.kill(number);
        fs::remove_dir_all(self.directory.path().join(format!("data-{number}")))
            .expect("the directory exists");
        self.start(number);
    }

    /// Writes a private file into the working directory of the commands.
    pub(crate) fn write(&self, name: &str, text: &str) {
        let file = tempfile::NamedTempFile::new_in(&self.directory).expect("the directory is writable");
        fs::write(&file, text).expect("the file is writable");
        file.persist(self.directory.path().join(name)).expect("the file can be renamed");
    }

    pub(crate) fn read(&self, name: &str) -> String {
        fs::read_to_string(self.directory.path().join(name)).expect("the file is readable")
    }

    /// Returns a command that has the addresses of all nodes, in order.
    pub(crate) fn command(&self, line: &str) -> Command {
        let addresses: Vec<&str> = self.nodes.iter().map(|node| &*node.client).collect();
        let mut command = raftsman(&words(line));
        command.current_dir(&self.directory).env("RAFTSMAN_ADDR", addresses.join(","));
        if !line.contains("--request-timeout") {
            command.args(["--request-timeout", "60s"]);
        }
        command
    }

    /// Runs a command once, and returns its exit code and all its output.
    pub(crate) fn run(&self, line: &str) -> (i32, String) {
        let (code, stdout, stderr) = capture(&mut self.command(line));
        (code, stdout + &stderr)
    }

    #[track_caller]
    pub(crate) fn check(&self, line: &str, code: i32, text: &str) {
        let (actual, output) = self.run(line);
        assert!(actual == code && output.contains(text), "`{line}` exited with {actual}: {output}");
    }

    /// Repeats a command of a test's setup until it succeeds, and returns its stdout.
    #[track_caller]
    pub(crate) fn eventually(&self, line: &str) -> String {
        wait::until(&format!("`{line}` to succeed"), || {
            let (code, stdout, stderr) = capture(&mut self.command(line));
            if code == 0 { Ok(stdout) } else { Err(stderr) }
        })
    }

    /// Waits until the members are exactly the running voters with these numbers.
    #[track_caller]
    pub(crate) fn wait_for_voters(&self, numbers: &[usize]) {
        wait::until("the expected voters", || {
            let members: Vec<Value> =
                serde_json::from_str(&self.eventually("cluster status -o json")).expect("the output is JSON");
            let votes = |number: &usize| {
                let member = members.iter().find(|member| member["peer_address"] == self.nodes[*number].peer);
                member.is_some_and(|member| member["health"] == "up" && member["role"] != "learner")
            };
            if members.len() == numbers.len() && numbers.iter().all(votes) { Ok(()) } else { Err(members) }
        });
    }

    fn peers(&self) -> String {
        self.nodes.iter().map(|node| &*node.peer).collect::<Vec<_>>().join(",")
    }
}
