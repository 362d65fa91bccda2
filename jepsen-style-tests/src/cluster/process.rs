//! Runs a process in the network namespace of its host. The process is killed when the harness exits for any
//! reason.

use std::fs::{File, OpenOptions};
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use anyhow::Context as _;
use rustix::process::{Pid, Signal, kill_process};
use tokio::sync::watch;
use tokio::time::timeout;

use crate::host::network::Host;

/// The command line and environment with which a process is started and restarted.
#[derive(Clone, Debug)]
pub(crate) struct ProcessSpec {
    pub(crate) host: Host,
    pub(crate) program: PathBuf,
    pub(crate) args: Vec<String>,
    pub(crate) env: Vec<(String, String)>,
    /// The file to which stdout and stderr are appended.
    pub(crate) log: PathBuf,
}

/// A running process. Dropping this value kills it.
#[derive(Debug)]
pub(crate) struct Process {
    pid: Pid,
    ended: watch::Receiver<Option<ExitStatus>>,
}

impl ProcessSpec {
    /// Starts the process. Call this on the main thread, because the process dies with the thread that
    /// started it.
    ///
    /// # Errors
    /// If the program cannot be started.
    pub(crate) fn start(&self) -> anyhow::Result<Process> {
        self.start_with(&[])
    }

    /// Starts the process with additional environment variables.
    ///
    /// # Errors
    /// See [`ProcessSpec::start`].
    pub(crate) fn start_with(&self, more: &[(String, String)]) -> anyhow::Result<Process> {
        let log = open_log(&self.log)?;
        let mut command = tokio::process::Command::new("nsenter");
        command
            .arg(format!("--net=/run/netns/{}", self.host.namespace))
            .args(["setpriv", "--pdeathsig", "KILL"])
            .arg(&self.program)
            .args(&self.args)
            .envs(self.env.iter().chain(more).map(|(name, value)| (name, value)))
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            .kill_on_drop(true);
        let mut child =
            command.spawn().with_context(|| format!("cannot start {}", self.program.display()))?;
        let pid = child.id().and_then(|pid| i32::try_from(pid).ok()).and_then(Pid::from_raw);
        let pid = pid.context("a process that was just started has a pid")?;
        let (sender, ended) = watch::channel(None);
        tokio::spawn(async move {
            if let Ok(status) = child.wait().await {
                let _ = sender.send(Some(status));
            }
        });
        Ok(Process { pid, ended })
    }
}

impl Process {
    pub(crate) fn pid(&self) -> u32 {
        u32::try_from(self.pid.as_raw_nonzero().get()).expect("a pid is positive")
    }

    pub(crate) fn has_ended(&self) -> bool {
        self.ended.borrow().is_some()
    }

    /// Sends a signal unless the process has exited.
    pub(crate) fn signal(&self, signal: Signal) {
        if !self.has_ended() {
            // The process may have exited since the check.
            let _ = kill_process(self.pid, signal);
        }
    }

    /// Completes when the process exits. It has no deadline, so only background monitors use it.
    pub(crate) async fn exited(&self) -> ExitStatus {
        let mut ended = self.ended.clone();
        let status = ended.wait_for(Option::is_some).await.map_or(None, |status| *status);
        match status {
            Some(status) => status,
            // The sender was dropped, so the runtime is shutting down.
            None => std::future::pending().await,
        }
    }

    /// Waits for the process to exit. Returns `None` on a timeout.
    pub(crate) async fn end(&self, within: Duration) -> Option<ExitStatus> {
        let mut ended = self.ended.clone();
        let status = timeout(within, ended.wait_for(Option::is_some)).await.ok()?.ok()?;
        *status
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.signal(Signal::KILL);
    }
}

fn open_log(path: &Path) -> anyhow::Result<File> {
    OpenOptions::new().create(true).append(true).open(path).with_context(|| path.display().to_string())
}
