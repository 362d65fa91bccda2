//! Runs the binary as a child process, for tests that measure its memory, set its environment or send it
//! signals.

use std::io::{BufRead as _, BufReader};
use std::net::SocketAddr;
use std::process::{Child, Command, Stdio};

use serde_json::json;
use tempfile::TempDir;

use crate::http_api::post;

/// The binary, without the settings in this test's environment.
pub(crate) fn raftsman() -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_raftsman"));
    for (name, _) in std::env::vars_os() {
        if ["RAFTSMAN_", "OTEL_", "SSL_CERT_"].iter().any(|prefix| name.to_string_lossy().starts_with(prefix))
        {
            command.env_remove(name);
        }
    }
    command.stdin(Stdio::null());
    command
}

/// A child process that is killed when the test ends.
pub(crate) struct Process(pub(crate) Child);

impl Drop for Process {
    fn drop(&mut self) {
        // It may have exited already.
        let _killed = self.0.kill();
        let _reaped = self.0.wait();
    }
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
        let made = post(server.address, "/v1/cluster/init", &json!({})).await;
        assert_eq!(made.status, 200, "{}", made.body);
        Server { token: made.json()["token"].as_str().unwrap_or_default().to_owned(), ..server }
    }

    /// Starts a JobTracker that waits for `cluster init`.
    pub(crate) fn without_cluster(environment: &[(&str, &str)]) -> Server {
        let data = tempfile::tempdir().expect("a temporary directory");
        let mut command = raftsman();
        command.args(["jobtracker", "--listen-client", "127.0.0.1:0", "--listen-peer", "127.0.0.1:0"]);
        command.args(["--set", "limits.disk_free_min_percent=0", "--data-dir"]).arg(data.path());
        command.envs(environment.iter().copied()).stderr(Stdio::piped());
        let mut process = Process(command.spawn().expect("the binary is built"));
        let mut log =
            BufReader::new(process.0.stderr.take().expect("it is piped")).lines().map_while(Result::ok);
        let started = log.find(|line| line.contains(" started ")).expect("it starts");
        std::thread::spawn(move || log.for_each(drop));
        let address = started.split(' ').find_map(|word| word.strip_prefix("client=")?.parse().ok());
        let address = address.unwrap_or_else(|| panic!("no address in {started}"));
        Server { process, address, token: String::new(), _data: data }
    }

    /// The highest resident set size so far, in bytes.
    pub(crate) fn peak_memory(&self) -> usize {
        let status =
            std::fs::read_to_string(format!("/proc/{}/status", self.process.0.id())).expect("it runs");
        let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.strip_suffix("kB"));
        peak.expect("Linux reports it").trim().parse::<usize>().expect("a number") << 10
    }

    /// Sends SIGTERM and waits for a clean exit.
    pub(crate) async fn terminate(mut self) {
        let pid = rustix::process::Pid::from_child(&self.process.0);
        rustix::process::kill_process(pid, rustix::process::Signal::TERM).expect("it runs");
        let exited = tokio::task::spawn_blocking(move || {
            let status = self.process.0.wait();
            drop(self);
            status
        });
        assert!(exited.await.expect("no panic").expect("it exits").success());
    }
}
