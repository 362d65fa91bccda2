//! Controls one JobTracker: its host, disk and process, and the faults that a nemesis can inject into them.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::Context as _;
use raftsman_test_kit::sync_delay::SyncDelay;
use rustix::process::Signal;
use tokio::sync::Mutex;
use tokio::time::{sleep, timeout};

use crate::cluster::access::{Access, CLIENT_PORT, PEER_PORT, Setup};
use crate::cluster::language::Programs;
use crate::cluster::process::{Process, ProcessSpec};
use crate::cluster::topology::TRACKERS;
use crate::history::recorder::FaultRecorder;
use crate::host::disk::{Disk, Filesystem, text};
use crate::host::network::{Host, Network};

/// Longer than the default drain timeout of 25 s.
const STOP_TIMEOUT: Duration = Duration::from_secs(40);
const EXIT_TIMEOUT: Duration = Duration::from_secs(20);
/// The time that SIGSTOP needs to take effect.
const SIGSTOP_DELAY: Duration = Duration::from_millis(20);
const LISTEN_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Debug)]
pub(crate) struct JobTracker {
    pub(crate) name: String,
    /// `host:port` for clients.
    pub(crate) client: String,
    /// `host:port` for the other JobTrackers.
    pub(crate) peer: String,
    pub(crate) disk: Disk,
    /// The name of the cgroup that throttles the process.
    pub(crate) throttle: String,
    /// The file that sets the offset of the wall clock, if the process uses libfaketime.
    pub(crate) clock: Option<std::path::PathBuf>,
    /// Present if a nemesis of the test run delays syncs.
    pub(crate) sync_delay: Option<SyncDelay>,
    network: Arc<Network>,
    spec: ProcessSpec,
    /// The binary for the next start.
    program: Mutex<PathBuf>,
    state: Mutex<Option<ProcessState>>,
    faults: Arc<FaultRecorder>,
}

/// The current process of a JobTracker, and whether its exit is expected.
#[derive(Debug)]
struct ProcessState {
    process: Arc<Process>,
    /// True if the harness causes the exit. Any other exit is reported.
    expected: Arc<AtomicBool>,
}

/// Two releases of the product.
#[derive(Clone, Debug)]
pub(crate) struct Releases {
    pub(crate) old: PathBuf,
    pub(crate) new: PathBuf,
}

/// The options that differ between test runs. All other settings have their defaults.
#[derive(Clone, Debug)]
pub(crate) struct Options {
    pub(crate) setup: Setup,
    pub(crate) binary: PathBuf,
    /// The arguments for `--set`, each `KEY=VALUE`.
    pub(crate) settings: Vec<String>,
    pub(crate) env: Vec<(String, String)>,
    pub(crate) tracker_env: Vec<(String, String)>,
    /// The failpoints of the binary. Empty if it was built without them.
    pub(crate) failpoints: Vec<String>,
    /// The releases of an upgrade test. The JobTrackers start with the old one.
    pub(crate) releases: Option<Releases>,
    pub(crate) filesystem: Filesystem,
    /// The node groups of the TaskTrackers, in their order.
    pub(crate) groups: [&'static str; TRACKERS.len()],
    /// Whether additional JobTrackers join the cluster temporarily.
    pub(crate) has_guests: bool,
    /// Whether the Python and Java programs reach the JobTrackers through a load balancer.
    pub(crate) has_balancer: bool,
    /// The number of JobTrackers, without guests.
    pub(crate) nodes: usize,
    pub(crate) delays_syncs: bool,
    pub(crate) programs: Programs,
    /// The seed for the choices of the Python and Java clients.
    pub(crate) seed: u64,
}

impl JobTracker {
    /// Prepares a JobTracker with an empty disk, without starting it.
    ///
    /// # Errors
    /// If the disk cannot be created.
    pub(crate) async fn make(
        host: Host,
        dir: &Path,
        log: &Path,
        options: &Options,
        access: &Access,
        faults: Arc<FaultRecorder>,
    ) -> anyhow::Result<JobTracker> {
        let disk = Disk::make(dir, &host.name, options.filesystem).await?;
        let [client, peer] = [CLIENT_PORT, PEER_PORT].map(|port| access.address(&host.name, port));
        access.issue_certificate(&host, &[]).await?;
        let mut args = vec!["jobtracker".to_owned()];
        args.extend(access.jobtracker_arguments(&host));
        let data = disk.mount().join("data");
        for (flag, value) in [("--node-name", host.name.as_str()), ("--data-dir", text(&data))] {
            args.extend([flag.to_owned(), value.to_owned()]);
        }
        for setting in &options.settings {
            args.extend(["--set".to_owned(), setting.clone()]);
        }
        let mut env = options.env.clone();
        let clock = env.iter().any(|(name, _)| name == crate::host::clock_skew::MARKER_VARIABLE).then(|| {
            let file = dir.join(format!("{}.clock", host.name));
            env.push((crate::host::clock_skew::FILE_VARIABLE.into(), text(&file).into()));
            file
        });
        if let Some(file) = &clock {
            fs::write(file, crate::host::clock_skew::NO_OFFSET)?;
        }
        let sync_delay = options.delays_syncs.then(|| SyncDelay::new(dir, &host.name)).transpose()?;
        for (name, path) in sync_delay.iter().flat_map(SyncDelay::environment) {
            // The last value of a variable applies, so it must include any other preloaded library.
            let earlier = env.iter().rfind(|(other, _)| other == name).map(|(_, value)| format!(":{value}"));
            env.push((name.into(), format!("{}{}", text(path), earlier.unwrap_or_default())));
        }
        let network = Arc::clone(&access.network);
        let throttle = host.namespace.clone();
        let name = host.name.clone();
        let spec = ProcessSpec { host, program: options.binary.clone(), args, env, log: log.to_owned() };
        let (program, state) = (Mutex::new(options.binary.clone()), Mutex::new(None));
        Ok(JobTracker {
            name,
            client,
            peer,
            disk,
            throttle,
            clock,
            sync_delay,
            network,
            spec,
            program,
            state,
            faults,
        })
    }

    /// Sets the binary for later starts.
    pub(crate) async fn set_binary(&self, program: &Path) {
        program.clone_into(&mut *self.program.lock().await);
    }

    /// Starts the process on its existing data unless it is running, and waits until it listens.
    ///
    /// # Errors
    /// If the process exits or does not listen in time.
    pub(crate) async fn start(&self) -> anyhow::Result<()> {
        self.start_with(false, &[]).await
    }

    /// Starts the process with additional environment variables. It may exit at any time, even before it
    /// listens.
    ///
    /// # Errors
    /// If the process keeps running but does not listen in time.
    pub(crate) async fn start_armed(&self, env: &[(String, String)]) -> anyhow::Result<()> {
        match self.start_with(true, env).await {
            Err(error) if self.is_running().await => Err(error),
            Ok(()) | Err(_) => Ok(()),
        }
    }

    async fn start_with(&self, may_exit: bool, env: &[(String, String)]) -> anyhow::Result<()> {
        let mut state = self.state.lock().await;
        if state.as_ref().is_some_and(|state| !state.process.has_ended()) {
            return Ok(());
        }
        let spec = ProcessSpec { program: self.program.lock().await.clone(), ..self.spec.clone() };
        crate::commands::negative_control::remove_sync_record(&spec.env, &self.disk.mount().join("data"));
        let process = Arc::new(spec.start_with(env)?);
        let expected = Arc::new(AtomicBool::new(may_exit));
        self.report_unexpected_exit(Arc::clone(&process), Arc::clone(&expected));
        *state = Some(ProcessState { process: Arc::clone(&process), expected });
        drop(state);
        let listens = async {
            let address = (self.network.ip(&self.name).expect("the node has a host"), CLIENT_PORT);
            while tokio::net::TcpStream::connect(address).await.is_err() && !process.has_ended() {
                sleep(Duration::from_millis(20)).await;
            }
        };
        timeout(LISTEN_TIMEOUT, listens)
            .await
            .with_context(|| format!("{} did not start listening in time", self.name))?;
        anyhow::ensure!(!process.has_ended(), "{} exited during startup; see its log", self.name);
        Ok(())
    }

    fn report_unexpected_exit(&self, process: Arc<Process>, expected: Arc<AtomicBool>) {
        let (faults, name) = (Arc::clone(&self.faults), self.name.clone());
        tokio::spawn(async move {
            let status = process.exited().await;
            if !expected.load(Ordering::SeqCst) {
                println!("  {name} exited unexpectedly: {status}");
                faults.open("unexpected_end", status.to_string(), vec![name]).happened();
            }
        });
    }

    pub(crate) async fn is_running(&self) -> bool {
        self.state.lock().await.as_ref().is_some_and(|state| !state.process.has_ended())
    }

    pub(crate) async fn pid(&self) -> Option<u32> {
        let state = self.state.lock().await;
        state.as_ref().filter(|state| !state.process.has_ended()).map(|state| state.process.pid())
    }

    /// Allows the current process to exit without being reported.
    pub(crate) async fn expect_exit(&self) {
        if let Some(state) = self.state.lock().await.as_ref() {
            state.expected.store(true, Ordering::SeqCst);
        }
    }

    /// Waits for the process to exit, and returns whether it did so in time.
    pub(crate) async fn exited_within(&self, time_limit: Duration) -> bool {
        let process = self.state.lock().await.as_ref().map(|state| Arc::clone(&state.process));
        match process {
            Some(process) => process.end(time_limit).await.is_some(),
            None => true,
        }
    }

    /// Sends SIGKILL.
    ///
    /// # Errors
    /// If the process does not exit in time.
    pub(crate) async fn kill(&self) -> anyhow::Result<()> {
        self.expect_exit().await;
        self.signal(Signal::KILL).await;
        anyhow::ensure!(self.exited_within(EXIT_TIMEOUT).await, "{} did not exit after SIGKILL", self.name);
        Ok(())
    }

    /// Sends SIGTERM. The process transfers its leadership, drains and exits.
    ///
    /// # Errors
    /// If the process does not exit in time.
    pub(crate) async fn stop(&self) -> anyhow::Result<()> {
        self.expect_exit().await;
        self.signal(Signal::TERM).await;
        anyhow::ensure!(self.exited_within(STOP_TIMEOUT).await, "{} did not exit after SIGTERM", self.name);
        Ok(())
    }

    pub(crate) async fn signal(&self, signal: Signal) {
        if let Some(state) = self.state.lock().await.as_ref() {
            state.process.signal(signal);
        }
    }

    /// Pauses the process so that it sends nothing more, shuts its disk down without a flush, and kills it.
    ///
    /// # Errors
    /// If the host does not support this.
    pub(crate) async fn lose_power(&self) -> anyhow::Result<()> {
        self.expect_exit().await;
        self.signal(Signal::STOP).await;
        sleep(SIGSTOP_DELAY).await;
        self.disk.cut().await?;
        self.kill().await
    }

    /// Remounts the disk after [`JobTracker::lose_power`] or a disk failure. Only flushed data survives.
    ///
    /// # Errors
    /// If the disk cannot be mounted again.
    pub(crate) async fn remount(&self) -> anyhow::Result<()> {
        self.kill().await?;
        self.disk.unmount().await?;
        self.disk.attach().await
    }
}
