//! Nodes with simulated disks and real ports. Each has its own runtime, so that a fault blocks only its own threads.

use std::sync::{Arc, mpsc};
use std::time::Duration;

use raftsman::api;
use raftsman::domain::{Millis, SystemClock};
use raftsman::jobtracker::{ClientPort, JobTracker, ListenAddresses, NodeEnvironment, NodeOptions};
use raftsman::net::tls::Port;
use raftsman::raft::{TcpDial, server};
use raftsman::storage::Store;
use raftsman::storage::simulated_disk::{DiskBehavior, HANGS, MemDisk};
use raftsman_test_kit::{process, wait};
use tempfile::TempDir;
use tokio::net::TcpListener;
use tokio::runtime::{Builder, Runtime};

use crate::support::child_process::raftsman;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fault {
    LowDisk,
    HungSync,
    StuckLoop,
    /// A read keeps the lock of the tables, so the node responds to its peers but applies nothing.
    HungRead,
}

pub(super) struct Node {
    pub(super) tracker: JobTracker,
    disk: MemDisk,
    /// Dropping it ends the hung read.
    hung_read: Option<mpsc::Sender<()>>,
    runtime: Option<Runtime>,
    _home: TempDir,
}

impl Node {
    pub(super) fn start(number: usize, change: impl Fn(&mut NodeOptions)) -> Node {
        let (home, disk) = (tempfile::tempdir().expect("a temporary directory"), MemDisk::new(1));
        let mut options = NodeOptions::on_loopback(format!("n{number}"), home.path());
        (options.tokens, options.disk_free_min_percent) = (true, 10);
        options.raft.heartbeat = Millis::new(400);
        options.raft.election_timeout_min = Millis::from_secs(2);
        options.raft.election_timeout_max = Millis::new(2_500);
        options.alarms.evaluate_every = Duration::from_secs(2);
        change(&mut options);
        let runtime =
            Builder::new_multi_thread().worker_threads(1).enable_all().build().expect("the runtime starts");
        let tracker = runtime.block_on(serve(options, Arc::new(disk.clone())));
        Node { tracker, disk, hung_read: None, runtime: Some(runtime), _home: home }
    }

    pub(super) fn inject(&mut self, fault: Fault) {
        match fault {
            Fault::LowDisk => self.set_free_percent(5),
            Fault::HungSync => {
                self.disk.set_behavior(DiskBehavior { log_delay_ms: HANGS, ..DiskBehavior::default() })
            }
            Fault::StuckLoop => self.tracker.set_loop_stuck(true),
            Fault::HungRead => {
                let (tracker, (end, ended)) = (self.tracker.clone(), mpsc::channel());
                self.hung_read = Some(end);
                std::thread::spawn(move || tracker.with_state(|_| ended.recv()));
            }
        }
    }

    pub(super) fn set_free_percent(&self, free_percent: u64) {
        self.disk.set_behavior(DiskBehavior { free_percent, ..DiskBehavior::default() });
    }

    /// Runs a command against this node, and returns whether it succeeded and all its output.
    pub(super) fn run(&self, token: &str, line: &str) -> (bool, String) {
        let mut command = raftsman();
        command.env("RAFTSMAN_ADDR", self.tracker.client_addr().to_string()).env("RAFTSMAN_TOKEN", token);
        let output = process::output(command.args(line.split_whitespace()));
        (
            output.status.success(),
            String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned(),
        )
    }

    /// Repeats a command until it succeeds, and returns its output.
    pub(super) fn eventually(&self, token: &str, line: &str) -> String {
        wait::until(line, || match self.run(token, line) {
            (true, output) => Ok(output),
            (false, output) => Err(output),
        })
    }

    #[track_caller]
    pub(super) fn assert_fails(&self, token: &str, line: &str, text: &str) {
        let (succeeded, output) = self.run(token, line);
        assert!(!succeeded && output.contains(text), "`{line}` did not fail with {text:?}: {output}");
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.tracker.stopping().cancel();
        self.hung_read.take();
        self.runtime.take().expect("only drop takes it").shutdown_background();
    }
}

/// Creates a cluster that n0 leads, and returns its nodes and an admin token.
pub(super) fn cluster<const N: usize>(change: impl Fn(&mut NodeOptions)) -> ([Node; N], String) {
    let nodes: [Node; N] = std::array::from_fn(|number| Node::start(number, &change));
    let init = format!(
        "cluster init --join {}",
        nodes.each_ref().map(|node| node.tracker.peer_addr().to_string()).join(",")
    );
    // Only the founding node accepts the request.
    let token =
        nodes.iter().find_map(|node| token_in(&node.run("", &init).1)).expect("a node creates the cluster");
    nodes[0].eventually(&token, "cluster transfer-leader --to n0");
    (nodes, token)
}

pub(super) fn token_in(output: &str) -> Option<String> {
    output.split_whitespace().find(|word| word.starts_with("rft_")).map(str::to_owned)
}

async fn serve(options: NodeOptions, disk: Arc<MemDisk>) -> JobTracker {
    let bind = async || TcpListener::bind("127.0.0.1:0").await.expect("a port is free");
    let (clients, peers) = (bind().await, bind().await);
    let [client, peer] = [&clients, &peers].map(|listener| listener.local_addr().expect("it is bound"));
    let environment = NodeEnvironment {
        clock: Arc::new(SystemClock),
        dial: Arc::new(TcpDial),
        open: Box::new(|dir, options| Store::open_on(dir, &(disk as Arc<_>), options)),
        on_fatal: Arc::new(|why| eprintln!("fatal error: {why}")),
        process: None,
    };
    let (tracker, port) = JobTracker::start_in(options, ListenAddresses { client, peer }, environment)
        .await
        .expect("the node starts");
    tokio::spawn(server::serve(
        peers,
        Port::plain(),
        tracker.peer_connections().clone(),
        port.raft,
        port.target,
        port.stop,
    ));
    tokio::spawn(api::serve(tracker.clone(), ClientPort { listener: clients, tls: Port::plain() }));
    tracker
}
