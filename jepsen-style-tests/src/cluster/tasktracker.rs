//! Controls one TaskTracker: its host and process, and the faults that a nemesis can inject into them.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::Context as _;
use rustix::process::Signal;
use tokio::sync::Mutex;
use tokio::time::sleep;

use crate::cluster::access::{Access, Role};
use crate::cluster::language::{Language, Program, Programs};
use crate::cluster::process::{Process, ProcessSpec};
use crate::history::recorder::FaultRecorder;
use crate::host::disk::{Disk, Filesystem, text};
use crate::host::network::Host;

/// The fault kind in `nemesis.jsonl` for a TaskTracker that a job killed or that exited unexpectedly.
pub(crate) const KILLED: &str = "tracker-killed";
/// The number of concurrent executions per TaskTracker.
pub(crate) const CONCURRENCY: u32 = 16;
/// The time that SIGSTOP needs to take effect.
const SIGSTOP_DELAY: Duration = Duration::from_millis(20);
/// How long a shutdown waits for running jobs.
pub(crate) const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);
pub(crate) const EXIT_TIMEOUT: Duration = Duration::from_secs(20);

#[derive(Debug)]
pub(crate) struct Tracker {
    pub(crate) name: String,
    pub(crate) language: Language,
    spec: ProcessSpec,
    /// The disk that holds the FailStore.
    disk: Disk,
    state: Mutex<Option<ProcessState>>,
    faults: Arc<FaultRecorder>,
}

/// The current process of a TaskTracker, and whether its exit is expected.
#[derive(Debug)]
struct ProcessState {
    process: Arc<Process>,
    /// True if the harness causes the exit. Any other exit is attributed to a job.
    expected: Arc<AtomicBool>,
}

/// The node group and identity with which a TaskTracker registers, and the language of its program.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Identity<'a> {
    pub(crate) group: &'a str,
    pub(crate) name: &'a str,
    pub(crate) language: Language,
}

/// The addresses, paths and environment variables that a TaskTracker is started with.
#[derive(Clone, Debug)]
pub(crate) struct TrackerEnvironment<'a> {
    /// The JobTrackers' client addresses, separated by commas.
    pub(crate) addresses: String,
    pub(crate) access: &'a Access,
    /// The parent of the data directories.
    pub(crate) dir: &'a Path,
    /// The directory for the records of the test run.
    pub(crate) run_dir: &'a Path,
    /// The socket of the fenced store.
    pub(crate) effects: PathBuf,
    pub(crate) faults: Arc<FaultRecorder>,
    pub(crate) env: &'a [(String, String)],
    pub(crate) programs: &'a Programs,
    pub(crate) seed: u64,
}

impl Tracker {
    /// Prepares a TaskTracker without starting it. It may share its identity with another one.
    ///
    /// # Errors
    /// If the disk cannot be created.
    pub(crate) async fn make(
        host: Host,
        identity: Identity<'_>,
        environment: &TrackerEnvironment<'_>,
    ) -> anyhow::Result<Tracker> {
        let name = host.name.clone();
        let disk = Disk::make(environment.dir, &name, Filesystem::Ext4).await?;
        let data = disk.mount().join("data");
        let node = environment.run_dir.join("nodes").join(&name);
        std::fs::create_dir_all(&node).with_context(|| node.display().to_string())?;
        let exec = node.join("exec.jsonl");
        let mut args = vec!["test-tracker".to_owned()];
        for (flag, value) in [
            ("--group", identity.group),
            ("--identity", identity.name),
            ("--addresses", &environment.addresses),
            ("--concurrency", &CONCURRENCY.to_string()),
            ("--drain-timeout-ms", &DRAIN_TIMEOUT.as_millis().to_string()),
            ("--data-dir", text(&data)),
            ("--exec", text(&exec)),
            ("--effects", text(&environment.effects)),
        ] {
            args.extend([flag.to_owned(), value.to_owned()]);
        }
        let program = std::env::current_exe().context("cannot find the path of the jst binary")?;
        let env = [environment.env, &environment.access.env(Role::Worker)].concat();
        let log = node.join("tasktracker.log");
        let (mut spec, language) = (ProcessSpec { host, program, args, env, log }, identity.language);
        environment.programs.select(language, Program::Worker, &mut spec);
        let faults = Arc::clone(&environment.faults);
        Ok(Tracker { name, language, spec, disk, state: Mutex::new(None), faults })
    }

    /// Starts the process unless it is running.
    ///
    /// # Errors
    /// If the process cannot be started.
    pub(crate) async fn start(&self) -> anyhow::Result<()> {
        let mut state = self.state.lock().await;
        if state.as_ref().is_none_or(|state| state.process.has_ended()) {
            *state = Some(self.begin()?);
        }
        Ok(())
    }

    /// Kills the process and starts it with additional environment variables. If it then exits, it is
    /// restarted without them.
    ///
    /// # Errors
    /// If the process cannot be killed or started.
    pub(crate) async fn start_armed(&self, env: &[(String, String)]) -> anyhow::Result<Arc<Process>> {
        self.kill().await?;
        let armed = self.begin_with(env, true)?;
        let process = Arc::clone(&armed.process);
        *self.state.lock().await = Some(armed);
        Ok(process)
    }

    fn begin(&self) -> anyhow::Result<ProcessState> {
        self.begin_with(&[], false)
    }

    fn begin_with(&self, env: &[(String, String)], may_exit: bool) -> anyhow::Result<ProcessState> {
        let process = Arc::new(self.spec.start_with(env)?);
        let expected = Arc::new(AtomicBool::new(may_exit));
        let state = ProcessState { process: Arc::clone(&process), expected: Arc::clone(&expected) };
        let (faults, name) = (Arc::clone(&self.faults), self.name.clone());
        tokio::spawn(async move {
            let status = process.exited().await;
            if !expected.load(Ordering::SeqCst) {
                faults.open(KILLED, status.to_string(), vec![name]).happened();
            }
        });
        Ok(state)
    }

    /// Restarts the process if it has exited, for example because a job killed it.
    ///
    /// # Errors
    /// If the process cannot be started.
    pub(crate) async fn restart_if_exited(&self) -> anyhow::Result<()> {
        let mut state = self.state.lock().await;
        if state.as_ref().is_some_and(|state| state.process.has_ended()) {
            *state = Some(self.begin()?);
        }
        Ok(())
    }

    pub(crate) async fn signal(&self, signal: Signal) {
        if let Some(state) = self.state.lock().await.as_ref() {
            state.process.signal(signal);
        }
    }

    /// Sends SIGKILL.
    ///
    /// # Errors
    /// If the process does not exit in time.
    pub(crate) async fn kill(&self) -> anyhow::Result<()> {
        self.end_by(Signal::KILL).await
    }

    /// Simulates a power loss, which discards the FailStore's unflushed data.
    ///
    /// # Errors
    /// If the host does not support this.
    pub(crate) async fn lose_power(&self) -> anyhow::Result<()> {
        self.signal(Signal::STOP).await;
        sleep(SIGSTOP_DELAY).await;
        self.disk.cut().await?;
        self.kill().await?;
        self.disk.unmount().await?;
        self.disk.attach().await
    }

    /// Sends SIGTERM. The process drains and exits.
    ///
    /// # Errors
    /// If the process does not exit in time.
    pub(crate) async fn stop(&self) -> anyhow::Result<()> {
        self.end_by(Signal::TERM).await
    }

    /// Hands the process to a caller that will end it. It is not restarted until [`Tracker::start`].
    pub(crate) async fn release(&self) -> Option<Arc<Process>> {
        let ProcessState { process, expected } = self.state.lock().await.take()?;
        expected.store(true, Ordering::SeqCst);
        Some(process)
    }

    async fn end_by(&self, signal: Signal) -> anyhow::Result<()> {
        if let Some(process) = self.release().await {
            process.signal(signal);
            anyhow::ensure!(process.end(EXIT_TIMEOUT).await.is_some(), "{} did not exit in time", self.name);
        }
        Ok(())
    }
}
