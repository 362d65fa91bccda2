//! Controls the load balancer in front of the Python and Java programs, which is `programs/python/balancer.py`.

use rustix::process::Signal;

use crate::cluster::access::CLIENT_PORT;
use crate::cluster::language::python_program;
use crate::cluster::process::{Process, ProcessSpec};
use crate::cluster::tasktracker::TrackerEnvironment;
use crate::host::disk::text;

/// The balancer's host. No partition includes it.
pub(crate) const HOST: &str = "lb";

#[derive(Debug)]
pub(crate) struct Balancer {
    /// `host:port` for clients.
    pub(crate) address: String,
    process: Process,
}

impl Balancer {
    /// Starts a balancer for the JobTrackers of this environment.
    ///
    /// # Errors
    /// If its certificate cannot be issued, or the process cannot be started.
    pub(crate) async fn start(environment: &TrackerEnvironment<'_>) -> anyhow::Result<Balancer> {
        let TrackerEnvironment { access, run_dir, .. } = environment;
        let host = access.network.host(HOST).clone();
        access.issue_certificate(&host, &[]).await?;
        let dir = run_dir.join("nodes").join(HOST);
        std::fs::create_dir_all(&dir)?;
        let mut args = vec![python_program("balancer.py")];
        for (flag, value) in [
            ("--addresses", environment.addresses.as_str()),
            ("--answers", text(&dir.join("answers.jsonl"))),
            ("--port", &CLIENT_PORT.to_string()),
            ("--seed", &environment.seed.to_string()),
        ] {
            args.extend([flag.to_owned(), value.to_owned()]);
        }
        if let Some(files) = access.tls_files(HOST) {
            args.push("--tls".into());
            args.extend(files.iter().map(|file| text(file).to_owned()));
        }
        let log = dir.join("balancer.log");
        let process = ProcessSpec { host, program: "python3".into(), args, env: Vec::new(), log }.start()?;
        Ok(Balancer { address: access.address(HOST, CLIENT_PORT), process })
    }

    /// Makes it lose responses and delay requests.
    ///
    /// # Errors
    /// If the process has exited.
    pub(crate) fn degrade(&self) -> anyhow::Result<()> {
        self.signal(Signal::USR1)
    }

    /// # Errors
    /// If the process has exited.
    pub(crate) fn heal(&self) -> anyhow::Result<()> {
        self.signal(Signal::USR2)
    }

    fn signal(&self, signal: Signal) -> anyhow::Result<()> {
        anyhow::ensure!(!self.process.has_ended(), "the balancer has exited; see nodes/lb/balancer.log");
        self.process.signal(signal);
        Ok(())
    }
}
