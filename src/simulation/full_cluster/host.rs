//! The simulated host of one JobTracker: its clocks, its disk, and a Tokio runtime on virtual time while its
//! process runs.
//!
//! The node itself is production code: the leader loop, consensus, the peer port over tonic, and the store. A
//! crash drops the runtime between two milliseconds. A frozen process is not run, and its clocks jump forward
//! when it resumes.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use raftsman_domain::{Clock, Millis, Timestamp};
use raftsman_jobtracker::{JobTracker, ListenAddresses, NodeEnvironment, NodeOptions};
use raftsman_raft::Leadership;
use raftsman_raft::transport::server;
use raftsman_storage::simulated_disk::{Crash, MemDisk};
use raftsman_storage::{AppliedEntry, LogStore, NodeId, StateStore, Store, Vote};
use tokio::runtime::{Builder, EnterGuard, Runtime};
use tokio::sync::{broadcast, watch};

use super::super::tracker::Ms;
use super::net::{Net, address_of};

/// A host's clocks. The wall clock follows simulated time with an error, and the monotonic clock is that of
/// the host's runtime.
#[derive(Debug)]
pub(super) struct HostClock {
    epoch: Timestamp,
    now: Arc<AtomicU64>,
    offset: AtomicI64,
    /// The drift in microseconds per second. The next field is the time at which it began.
    drift: AtomicI64,
    drifts_since: AtomicU64,
}

impl HostClock {
    /// Sets a constant error and stops any drift.
    pub(super) fn set_offset(&self, ms: i64) {
        self.offset.store(ms, Ordering::Relaxed);
        self.drift.store(0, Ordering::Relaxed);
    }

    pub(super) fn set_drift(&self, microseconds_a_second: i64) {
        self.drifts_since.store(self.now.load(Ordering::Relaxed), Ordering::Relaxed);
        self.drift.store(microseconds_a_second, Ordering::Relaxed);
    }

    fn error_ms(&self, now: u64) -> i64 {
        let drifted = now.saturating_sub(self.drifts_since.load(Ordering::Relaxed)) as i64
            * self.drift.load(Ordering::Relaxed)
            / 1_000_000;
        self.offset.load(Ordering::Relaxed) + drifted
    }
}

impl Clock for HostClock {
    fn wall(&self) -> Timestamp {
        let now = self.now.load(Ordering::Relaxed);
        let (true_now, error) = (self.epoch + Millis::new(now), self.error_ms(now));
        let off = Millis::new(error.unsigned_abs());
        if error < 0 { true_now - off } else { true_now + off }
    }

    fn monotonic(&self) -> Instant {
        tokio::time::Instant::now().into_std()
    }
}

/// The handles of a process that has finished starting.
pub(super) struct RunningNode {
    pub(super) tracker: JobTracker,
    pub(super) log: LogStore,
    pub(super) state: StateStore,
    pub(super) entries: broadcast::Receiver<AppliedEntry>,
    pub(super) leadership: watch::Receiver<Leadership>,
}

impl std::fmt::Debug for RunningNode {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RunningNode").field("tracker", &self.tracker).finish_non_exhaustive()
    }
}

/// The status that a process reports while it starts and when it fails.
#[derive(Debug, Default)]
struct ProcessStatus {
    opened: Option<(StateStore, LogStore, broadcast::Receiver<AppliedEntry>)>,
    up: Option<JobTracker>,
    failed: Option<String>,
    fatal: Option<String>,
}

#[derive(Debug)]
struct Process {
    runtime: Runtime,
    status: Arc<Mutex<ProcessStatus>>,
}

/// The simulated host of one JobTracker.
#[derive(Debug)]
pub(super) struct Host {
    pub(super) number: usize,
    pub(super) clock: Arc<HostClock>,
    pub(super) disk: MemDisk,
    net: Net,
    dir: PathBuf,
    options: NodeOptions,
    process: Option<Process>,
    pub(super) up: Option<RunningNode>,
    /// The id of the node that runs or last ran on this host.
    pub(super) id: Option<NodeId>,
    /// The last vote that the node persisted.
    pub(super) last_vote: Option<Vote>,
    /// The id of a wiped node of this host that is still a cluster member.
    pub(super) wiped_id: Option<NodeId>,
    /// Whether the host was wiped and is not yet a voter again.
    pub(super) needs_readmission: bool,
    pub(super) frozen_until: Ms,
    /// How far the runtime's time lags behind simulated time.
    behind: Ms,
    /// The incarnation number, which increases with each process start.
    pub(super) start: u64,
}

/// The arguments of [`Host::new`].
pub(super) struct HostConfig {
    pub(super) number: usize,
    pub(super) seed: u64,
    pub(super) epoch: Timestamp,
    pub(super) now: Arc<AtomicU64>,
    pub(super) net: Net,
    pub(super) dir: PathBuf,
    pub(super) options: NodeOptions,
}

impl Host {
    pub(super) fn new(config: HostConfig) -> Host {
        let HostConfig { number, seed, epoch, now, net, dir, options } = config;
        Host {
            number,
            clock: Arc::new(HostClock {
                epoch,
                now,
                offset: AtomicI64::new(0),
                drift: AtomicI64::new(0),
                drifts_since: AtomicU64::new(0),
            }),
            disk: MemDisk::new(seed),
            net,
            dir,
            options,
            process: None,
            up: None,
            id: None,
            last_vote: None,
            wiped_id: None,
            needs_readmission: false,
            frozen_until: 0,
            behind: 0,
            start: 0,
        }
    }

    pub(super) fn is_running(&self) -> bool {
        self.process.is_some()
    }

    /// Starts the process. It finishes starting a few ticks later.
    pub(super) fn start(&mut self, seed: u64) {
        let runtime = runtime(seed);
        let status = Arc::new(Mutex::new(ProcessStatus::default()));
        let surroundings = self.surroundings(&status);
        let address = address_of(self.number);
        let mut options = self.options.clone();
        options.advertise_peer = Some(address.clone());
        options.data_dir.clone_from(&self.dir);
        let (net, host, startup) = (self.net.clone(), self.number, Arc::clone(&status));
        runtime.spawn(async move {
            let anywhere = SocketAddr::from((Ipv4Addr::LOCALHOST, 5871));
            let addresses = ListenAddresses { client: anywhere, peer: anywhere };
            match JobTracker::start_in(options, addresses, surroundings).await {
                Ok((tracker, port)) => {
                    let incoming = net.listen(host, &address);
                    tokio::spawn(server::serve_on(incoming, port.raft, port.target, port.stop));
                    startup.lock().up = Some(tracker);
                }
                Err(error) => startup.lock().failed = Some(error.to_string()),
            }
        });
        (self.process, self.behind, self.frozen_until) = (Some(Process { runtime, status }), 0, 0);
        self.start += 1;
    }

    fn surroundings(&self, status: &Arc<Mutex<ProcessStatus>>) -> NodeEnvironment {
        let (disk, opened, fatal) = (self.disk.clone(), Arc::clone(status), Arc::clone(status));
        NodeEnvironment {
            clock: Arc::clone(&self.clock) as Arc<dyn Clock>,
            dial: self.net.dialer(self.number),
            open: Box::new(move |dir, options| {
                let store = Store::open_on(dir, &(Arc::new(disk) as Arc<_>), options)?;
                let state = store.state.clone();
                let entries = state.watch_entries();
                opened.lock().opened = Some((state, store.log.clone(), entries));
                Ok(store)
            }),
            on_fatal: Arc::new(move |why| {
                fatal.lock().fatal.get_or_insert_with(|| why.to_owned());
            }),
            process: None,
        }
    }

    /// Runs the host for one millisecond. Returns the reason if the process exited by itself.
    pub(super) fn tick(&mut self, now: Ms) -> Option<String> {
        let process = self.process.as_ref()?;
        if self.frozen_until > now {
            self.behind += 1;
            return None;
        }
        let behind = std::mem::take(&mut self.behind);
        process.runtime.block_on(async {
            if behind > 0 {
                tokio::time::advance(Duration::from_millis(behind)).await;
            }
            tokio::time::sleep(Duration::from_millis(1)).await;
        });
        let mut status = process.status.lock();
        if let Some(tracker) = status.up.take()
            && let Some((state, log, entries)) = status.opened.take()
        {
            let leadership = tracker.leadership();
            self.id = Some(tracker.raft().id());
            self.up = Some(RunningNode { tracker, log, state, entries, leadership });
        }
        status
            .fatal
            .take()
            .or_else(|| status.failed.take().map(|why| format!("the process failed to start: {why}")))
    }

    /// Makes the caller use the process's virtual clock until the guard is dropped.
    pub(super) fn enter(&self) -> Option<EnterGuard<'_>> {
        self.process.as_ref().map(|process| process.runtime.enter())
    }

    /// Spawns a task in the process.
    pub(super) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        if let Some(process) = &self.process {
            process.runtime.spawn(task);
        }
    }

    pub(super) fn set_loop_stuck(&self, is_stuck: bool) {
        if let Some(up) = &self.up {
            up.tracker.set_loop_stuck(is_stuck);
        }
    }

    /// Kills the process or cuts the host's power.
    pub(super) fn crash(&mut self, how: Crash) {
        self.net.down(self.number, how);
        let Some(process) = self.process.take() else { return };
        self.up = None;
        drop(process.runtime);
        process.status.lock().opened = None;
        self.disk.crash(how);
    }

    /// Erases all data of a host that is down, so that it next starts as a new node.
    ///
    /// # Errors
    /// Fails if its snapshot directory cannot be removed.
    pub(super) fn wipe(&mut self) -> std::io::Result<()> {
        self.disk.wipe();
        std::fs::remove_dir_all(&self.dir)?;
        (self.wiped_id, self.needs_readmission, self.last_vote) = (self.id.take(), true, None);
        Ok(())
    }
}

#[cfg(tokio_unstable)]
fn runtime(seed: u64) -> Runtime {
    let seed = tokio::runtime::RngSeed::from_bytes(&seed.to_le_bytes());
    let built = Builder::new_current_thread().enable_time().start_paused(true).rng_seed(seed).build();
    built.expect("a single-threaded runtime can be built")
}

/// Without `--cfg tokio_unstable`, Tokio's random number generator cannot be seeded, so a seed may not
/// reproduce its history.
#[cfg(not(tokio_unstable))]
fn runtime(_seed: u64) -> Runtime {
    let built = Builder::new_current_thread().enable_time().start_paused(true).build();
    built.expect("a single-threaded runtime can be built")
}
