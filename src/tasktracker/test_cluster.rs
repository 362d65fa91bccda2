//! A throwaway cluster for an application's tests, which runs `raftsman dev` as a child process.

use std::ffi::OsStr;
use std::io::{self, BufRead as _, BufReader};
use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};

/// A cluster on a free port. Dropping it stops the cluster and deletes its data.
#[derive(Debug)]
pub struct TestCluster {
    process: Child,
    address: String,
}

impl TestCluster {
    /// Starts the executable in `RAFTSMAN_BINARY`, or `raftsman` from the `PATH`, and blocks until the cluster is ready.
    ///
    /// # Errors
    /// If the executable is missing or exits.
    pub fn start() -> io::Result<TestCluster> {
        TestCluster::start_binary(std::env::var_os("RAFTSMAN_BINARY").unwrap_or_else(|| "raftsman".into()))
    }

    /// Like [`TestCluster::start`], with this executable.
    ///
    /// # Errors
    /// If the executable is missing or exits.
    pub fn start_binary(binary: impl AsRef<OsStr>) -> io::Result<TestCluster> {
        let name = binary.as_ref().display();
        let mut command = Command::new(&binary);
        // The application's settings, such as its token, are meant for another cluster.
        for (variable, _) in
            std::env::vars_os().filter(|(name, _)| name.as_encoded_bytes().starts_with(b"RAFTSMAN_"))
        {
            command.env_remove(variable);
        }
        command.args(["dev", "--port", "0"]).stdin(Stdio::null()).stdout(Stdio::piped());
        let process = command.spawn().map_err(|error| {
            io::Error::new(
                error.kind(),
                format!("cannot run {name}: {error}; set RAFTSMAN_BINARY to the raftsman executable"),
            )
        })?;
        let mut cluster = TestCluster { process, address: String::new() };
        let output = cluster.process.stdout.take().expect("stdout is piped");
        let mut lines = BufReader::new(output).lines().map_while(Result::ok);
        let line = lines.find(|line| line.contains("JobTrackers"));
        let address = line.as_deref().and_then(|line| line.split_whitespace().next_back());
        cluster.address = address
            .ok_or_else(|| io::Error::other(format!("`{name} dev` exited before it was ready")))?
            .into();
        // The process would block once the pipe is full.
        std::thread::spawn(move || lines.count());
        Ok(cluster)
    }

    /// The value for `addresses` in the builders of a JobClient and a TaskTracker.
    pub fn address(&self) -> &str {
        &self.address
    }
}

impl Drop for TestCluster {
    fn drop(&mut self) {
        // SIGTERM lets the process delete its data. Both calls fail only if it has already exited.
        let _ = kill_process(Pid::from_child(&self.process), Signal::TERM);
        let _ = self.process.wait();
    }
}
