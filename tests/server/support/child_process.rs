//! Runs the binary as a child process, for tests that measure its memory, set its environment or send it
//! signals.

use std::net::SocketAddr;
use std::process::{Command, Output, Stdio};

use raftsman_test_kit::{Node, Process, Signal, process, wait};
use serde_json::json;
use tempfile::TempDir;

use crate::support::dynamic_client::DynamicClient;
use crate::support::raw_http::post;

/// Returns a command for the binary that inherits no settings from the test's environment.
pub(crate) fn raftsman() -> Command {
    process::isolated_command(env!("CARGO_BIN_EXE_raftsman"))
}

/// An initialised cluster of one JobTracker.
pub(crate) struct Server {
    process: Process,
    pub(crate) address: SocketAddr,
    /// The admin token; empty without authentication.
    pub(crate) token: String,
    _data: TempDir,
}

impl Server {
    pub(crate) async fn start(environment: &[(&str, &str)]) -> Server {
        let server = Server::without_cluster(environment);
        let created = post(server.address, "/v1/cluster/init", &json!({})).await;
        assert_eq!(created.status, 200, "{}", created.body);
        Server { token: created.json()["token"].as_str().unwrap_or_default().to_owned(), ..server }
    }

    /// Starts a JobTracker that waits for `cluster init`.
    pub(crate) fn without_cluster(environment: &[(&str, &str)]) -> Server {
        let data = tempfile::tempdir().expect("a temporary directory");
        let node = Node::new("n1");
        let mut command = node.command(env!("CARGO_BIN_EXE_raftsman"), data.path());
        let process = node.start_command(command.envs(environment.iter().copied()));
        let address = node.client.parse().expect("the address is valid");
        Server { process, address, token: String::new(), _data: data }
    }

    /// The highest resident set size so far, in bytes.
    pub(crate) fn peak_memory(&self) -> usize {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.process.id()))
            .expect("the process is running");
        let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.strip_suffix("kB"));
        peak.expect("Linux reports it").trim().parse::<usize>().expect("a number") << 10
    }

    /// Sends SIGTERM and waits for a clean exit.
    pub(crate) async fn terminate(mut self) {
        self.process.signal(Signal::TERM);
        assert!(self.process.wait_async().await.success());
    }
}

/// Runs a command with the address and the token of `api`, without blocking the runtime.
pub(crate) async fn run_cli(api: &DynamicClient, arguments: &[&str]) -> Output {
    let mut command = tokio::process::Command::new(env!("CARGO_BIN_EXE_raftsman"));
    command.args(arguments).env_clear().env("RAFTSMAN_ADDR", &api.address).env("RAFTSMAN_TOKEN", &api.token);
    let output = command.stdin(Stdio::null()).kill_on_drop(true).output();
    wait::within(&format!("{arguments:?} to exit"), output).await.expect("the binary is built")
}
