//! The [`JobTracker`] handle: it owns a node's state, provides the interface that the API uses, and stops the
//! node. `jobtracker::startup` starts the node's tasks.

mod audit_events;
#[cfg(feature = "server")]
mod certificates;
mod commands;
#[cfg(feature = "server")]
mod creation;
mod environment;
mod leader_changes;
#[cfg(feature = "server")]
mod member_lookups;
mod options;
mod proposals;
mod reports;
mod response_cache;
#[cfg(feature = "server")]
mod stalled_reads;
#[cfg(feature = "server")]
mod succession;
#[cfg(test)]
mod tests;

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::Mutex;
use raftsman_dispatch::DispatchConfig;
use raftsman_domain::{Clock, JobId, Millis, Timestamp};
use raftsman_net::listener::ConnectionLimiter;
use raftsman_net::rejection_log::RejectionLog;
#[cfg(feature = "server")]
use raftsman_net::tls::Dialer;
use raftsman_net::tls::TlsError;
use raftsman_platform::{FileShares, Probe, ProcessInfo};
use raftsman_protocol::RpcError;
use raftsman_raft::{
    Leadership, PeerIdentity, PendingRepair, RaftNode, RaftSetup, ReadError, Space, StartError,
};
use raftsman_state_machine::schema::level::FLOOR;
use raftsman_state_machine::{BaseError, Rows, StateMachine};
#[cfg(feature = "server")]
use raftsman_storage::StateCheckpoint;
use raftsman_storage::data_dir::DiskMonitor;
use raftsman_storage::{
    DataDir, DiskSpace, DiskUsage, LogStore, MachineLock, Node, OnFatal, StateOptions, StateStore, Store,
    StoreError, blocking_in_place,
};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tokio_util::task::task_tracker::TaskTrackerToken;

use super::forward_tickets::ForwardTickets;
use super::leader::admission::rate_limits::Quotas;
use super::leader::{LeaderContext, LeaderHandle, SlowEntries};
use super::log_tail::{LogTail, LogTailError};
use super::node_state::alarms::Alarms;
#[cfg(feature = "server")]
use super::node_state::auth::AuthState;
use super::node_state::backups::{BackupAge, BackupStatus};
#[cfg(feature = "server")]
use super::node_state::group_labels::GroupLabels;
use super::node_state::outboxes::OutboxStatuses;
use super::progress::Progress;
use super::tasktracker_info::TaskTrackerRegistry;
use super::waiters::{JobWatcher, Waiters};
#[cfg(feature = "server")]
use creation::ClusterCreation;
use leader_changes::LEADER_POLL;

#[cfg(feature = "server")]
pub(super) use certificates::{Certificates, peer_dialer};
pub use commands::{CommandError, Committed};
pub use environment::{ClientPort, ListenAddresses, NodeEnvironment, OpenStore, PeerPort};
pub use options::{ConnectionLimits, NodeOptions, SessionTimes, TlsOptions};
pub use response_cache::{CachedResponse, ResponseCache, ResponseCacheKey};

/// Cluster time that is ahead of the clocks by less than this is not reported as paused, because it resumes
/// before an operator could react.
const TIME_PAUSE_MIN: Millis = Millis::from_secs(5);
/// How long the peer port stays open after a leadership transfer.
const PEER_LINGER: Duration = Duration::from_millis(50);

/// The reason why a node cannot start.
#[derive(Debug, thiserror::Error)]
pub enum NodeError {
    #[error("cannot listen on {address}: {error}")]
    Listen { address: String, error: std::io::Error },
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Start(#[from] StartError),
    #[error("storage failed: {0}")]
    Storage(#[from] BaseError),
    #[error("cannot set up TLS: {0}")]
    Tls(#[from] TlsError),
    #[error("cannot write the admin token to the data directory: {0}")]
    Secret(std::io::Error),
    #[error(
        "this node does not serve, because `cluster recover` has replaced its cluster by cluster {cluster_id} on JobTracker {node}, \
         and two clusters would run the same jobs"
    )]
    Superseded { cluster_id: String, node: String },
    #[error(
        "this node does not serve, because it was recovered, but the former member {node} leads cluster {cluster_id}, and two \
         clusters would run the same jobs"
    )]
    FormerClusterLeads { cluster_id: String, node: String },
}

/// A handle to a running JobTracker. Clones refer to the same node.
#[derive(Clone)]
pub struct JobTracker {
    shared: Arc<Shared>,
}

struct Shared {
    options: NodeOptions,
    raft: RaftNode,
    node: Node,
    machine: Arc<MachineLock>,
    leader: watch::Receiver<Option<LeaderHandle>>,
    waiters: Arc<Waiters>,
    /// Changes with each entry that is applied here.
    applied: watch::Sender<()>,
    clock: Arc<dyn Clock>,
    process: Option<Arc<Probe>>,
    started: Instant,
    disk_low: Arc<AtomicBool>,
    /// On the leader: every majority that can commit includes a JobTracker with no more space than this.
    quorum_space: Mutex<Space>,
    is_loop_stuck: Arc<AtomicBool>,
    disk_monitor: DiskMonitor,
    slow_entries: Arc<SlowEntries>,
    quotas: Quotas,
    alarms: Alarms,
    backups: Mutex<BackupStatus>,
    outboxes: OutboxStatuses,
    /// The connections on the client port.
    clients: ConnectionLimiter,
    /// The connections on the peer port.
    peers: ConnectionLimiter,
    rejections: Arc<RejectionLog>,
    /// Connects to the client ports of the other JobTrackers.
    #[cfg(feature = "server")]
    dialer: Dialer,
    #[cfg(feature = "server")]
    auth: AuthState,
    /// Set once the ports exist.
    #[cfg(feature = "server")]
    certificates: std::sync::OnceLock<Certificates>,
    #[cfg(feature = "server")]
    creation: ClusterCreation,
    next_stream: AtomicU64,
    dropped_spans: AtomicU64,
    /// Caches that the level is at least [`FLOOR`], because every call checks it.
    has_reached_level_floor: AtomicBool,
    #[cfg(feature = "server")]
    group_labels: Mutex<GroupLabels>,
    /// The encoded responses of operations that are not commands.
    local_responses: ResponseCache<Result<Bytes, RpcError>>,
    state: StateStore,
    log: LogStore,
    progress: Arc<Progress>,
    tasktracker_info: Arc<TaskTrackerRegistry>,
    /// The tickets of requests that other JobTrackers forward to this node.
    forward_tickets: ForwardTickets,
    /// Holds the lock of the directory until the databases are closed.
    #[cfg_attr(not(feature = "server"), expect(dead_code, reason = "only its lock matters"))]
    data_dir: Arc<Mutex<DataDir>>,
    #[cfg(feature = "server")]
    rival: Mutex<Option<raftsman_raft::Rival>>,
    client_addr: SocketAddr,
    peer_addr: SocketAddr,
    stopping: CancellationToken,
    /// Tracks the tasks that are still serving clients.
    serving: TaskTracker,
    /// Tracks the tasks that read or write the state in the background.
    background: TaskTracker,
    stopped: CancellationToken,
}

impl std::fmt::Debug for JobTracker {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("JobTracker").field("name", &self.shared.options.name).finish_non_exhaustive()
    }
}

/// The values that the tasks of a new node need besides its handle.
pub(super) struct TaskInputs {
    pub(super) log: LogStore,
    pub(super) context: LeaderContext,
    /// Publishes the handle of the leader's loop while this node is the leader.
    pub(super) published: watch::Sender<Option<LeaderHandle>>,
    pub(super) on_fatal: OnFatal,
}

/// Write counters of the Raft log and the state store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WriteCounters {
    pub log_syncs: u64,
    pub log_bytes: u64,
    /// The rows written to the state store, including deletions.
    pub state_rows: u64,
}

impl JobTracker {
    /// Opens the data directory, starts Raft and builds the handle. The caller must spawn the node's tasks.
    ///
    /// # Errors
    /// Fails if the data directory cannot be used or Raft cannot start.
    pub(super) async fn assemble(
        options: NodeOptions,
        addresses: ListenAddresses,
        environment: NodeEnvironment,
    ) -> Result<(JobTracker, PeerPort, TaskInputs), NodeError> {
        let ListenAddresses { client: client_addr, peer: peer_addr } = addresses;
        let waiters = Arc::new(Waiters::default());
        let NodeEnvironment { clock, dial, open, on_fatal, process } = environment;
        let waiters_to_wake = Arc::clone(&waiters);
        let applied = watch::Sender::new(());
        let notify_applied = applied.clone();
        let state_options = StateOptions {
            flush: options.flush,
            on_applied: Arc::new(move |applied| {
                waiters_to_wake.applied(applied);
                notify_applied.send_replace(());
            }),
            on_level: Arc::new(|_| Ok(())),
            on_fatal: Arc::clone(&on_fatal),
        };
        let Store { log, state, data_dir } = open(&options.data_dir, state_options)?;
        #[cfg(feature = "server")]
        succession::check_stored(&data_dir)?;
        let disk_monitor = DiskMonitor::new(&data_dir, &log, &state);
        #[cfg(feature = "server")]
        let creation = ClusterCreation::new(data_dir.cluster_id().is_some());
        let data_dir = Arc::new(Mutex::new(data_dir));
        let node = Node {
            name: options.name.clone(),
            peer_addr: options.advertise_peer.clone().unwrap_or_else(|| peer_addr.to_string()),
            client_addr: options.advertise_client.clone().unwrap_or_else(|| client_addr.to_string()),
        };
        let started = clock.monotonic();
        let setup = RaftSetup {
            config: options.raft.clone(),
            identity: identity(&data_dir, &node),
            clock: Arc::clone(&clock),
            dial,
            repair: pending_repair(&data_dir, options.raft.repair_timeout),
        };
        let machine = Arc::clone(state.machine());
        let raft = RaftNode::start(setup, log.clone(), state.state_machine(), state.clone()).await?;
        raft.set_predecessors(data_dir.lock().predecessors());
        raft.announce_address_to(options.join.clone());
        let (published, leader) = watch::channel(None);
        let disk_low = Arc::new(AtomicBool::new(false));
        let context = LeaderContext {
            raft: raft.clone(),
            state: state.clone(),
            clock: Arc::clone(&clock),
            timeouts: DispatchConfig {
                reclaim_after: options.sessions.reclaim_after,
                out_of_contact_max: options.sessions.out_of_contact_max,
                terminate_grace: options.sessions.terminate_grace,
            },
            queue_capacities: options.queue_capacities,
            stats_every: options.stats_every.into(),
            disk_low: Arc::clone(&disk_low),
            slow_entries: Arc::default(),
            is_stuck: Arc::default(),
        };
        let alarms = Alarms::new(&options.alarms);
        // Forwarded requests carry the original caller's token.
        #[cfg(feature = "server")]
        let dialer = Dialer::of(options.tls.clients, &options.tls.files, options.tokens)?;
        #[cfg(feature = "server")]
        let auth = match options.tokens {
            true => AuthState::enabled(&options.data_dir).map_err(NodeError::Secret)?,
            false => AuthState::disabled(),
        };
        let ConnectionLimits { max, head_timeout } = options.connections;
        let clients = ConnectionLimiter::new("clients and TaskTrackers", max, head_timeout);
        let peers = usize::try_from(FileShares::now().peers).unwrap_or(usize::MAX);
        let peers = ConnectionLimiter::new("other JobTrackers", peers, head_timeout);
        let shared = Arc::new(Shared {
            options,
            raft,
            node,
            machine,
            leader,
            waiters,
            applied,
            clock,
            process,
            started,
            disk_low,
            quorum_space: Mutex::default(),
            is_loop_stuck: Arc::clone(&context.is_stuck),
            disk_monitor,
            slow_entries: Arc::clone(&context.slow_entries),
            quotas: Quotas::default(),
            alarms,
            backups: Mutex::default(),
            outboxes: Mutex::default(),
            clients,
            peers,
            rejections: Arc::default(),
            #[cfg(feature = "server")]
            dialer,
            #[cfg(feature = "server")]
            auth,
            #[cfg(feature = "server")]
            certificates: std::sync::OnceLock::new(),
            #[cfg(feature = "server")]
            creation,
            next_stream: AtomicU64::new(1),
            dropped_spans: AtomicU64::new(0),
            has_reached_level_floor: AtomicBool::new(false),
            #[cfg(feature = "server")]
            group_labels: Mutex::default(),
            local_responses: ResponseCache::default(),
            state,
            log: log.clone(),
            progress: Arc::default(),
            tasktracker_info: Arc::default(),
            forward_tickets: ForwardTickets::default(),
            data_dir,
            #[cfg(feature = "server")]
            rival: Mutex::default(),
            client_addr,
            peer_addr,
            stopping: CancellationToken::new(),
            serving: TaskTracker::new(),
            background: TaskTracker::new(),
            stopped: CancellationToken::new(),
        });
        let tracker = JobTracker { shared };
        let port = PeerPort {
            raft: context.raft.clone(),
            target: Arc::new(tracker.clone()),
            stop: tracker.shared.stopped.clone(),
        };
        Ok((tracker, port, TaskInputs { log, context, published, on_fatal }))
    }

    pub fn name(&self) -> &str {
        &self.shared.options.name
    }

    pub fn options(&self) -> &NodeOptions {
        &self.shared.options
    }

    pub fn node(&self) -> &Node {
        &self.shared.node
    }

    pub fn client_addr(&self) -> SocketAddr {
        self.shared.client_addr
    }

    pub fn peer_addr(&self) -> SocketAddr {
        self.shared.peer_addr
    }

    pub fn raft(&self) -> &RaftNode {
        &self.shared.raft
    }

    pub fn clock(&self) -> &Arc<dyn Clock> {
        &self.shared.clock
    }

    pub fn leadership(&self) -> watch::Receiver<Leadership> {
        self.shared.raft.leadership()
    }

    /// Returns the handle of the leader's loop if this node is the leader.
    pub fn leader(&self) -> Option<LeaderHandle> {
        self.shared.leader.borrow().clone()
    }

    /// Injects or heals a fault for tests: the leader's loop stops advancing, as if a call in it did not return.
    #[doc(hidden)]
    pub fn set_loop_stuck(&self, is_stuck: bool) {
        self.shared.is_loop_stuck.store(is_stuck, Ordering::Relaxed);
    }

    pub fn watch_leader(&self) -> watch::Receiver<Option<LeaderHandle>> {
        self.shared.leader.clone()
    }

    /// Returns the token that is cancelled when the node begins to stop. Streams end at that point.
    pub fn stopping(&self) -> &CancellationToken {
        &self.shared.stopping
    }

    /// Returns a guard for a task that serves clients. Shutdown waits for all guards, up to the drain
    /// timeout.
    pub fn serving_guard(&self) -> TaskTrackerToken {
        self.shared.serving.token()
    }

    /// Returns a session stream number that is unique within this process.
    pub fn next_stream(&self) -> u64 {
        self.shared.next_stream.fetch_add(1, Ordering::Relaxed)
    }

    /// Returns the response cache for operations that this node performs without a command.
    pub fn local_responses(&self) -> &ResponseCache<Result<Bytes, RpcError>> {
        &self.shared.local_responses
    }

    /// Returns the execution progress reported by the TaskTrackers that are connected to this node.
    pub fn progress(&self) -> &Arc<Progress> {
        &self.shared.progress
    }

    /// Returns the process details of the TaskTrackers that are connected to this node.
    pub fn tasktracker_info(&self) -> &Arc<TaskTrackerRegistry> {
        &self.shared.tasktracker_info
    }

    /// Returns the tickets of requests that other JobTrackers forward to this one.
    pub fn forward_tickets(&self) -> &ForwardTickets {
        &self.shared.forward_tickets
    }

    /// Returns the number of spans that the trace export has dropped.
    pub fn dropped_spans(&self) -> &AtomicU64 {
        &self.shared.dropped_spans
    }

    pub(super) fn quotas(&self) -> &Quotas {
        &self.shared.quotas
    }

    /// Whether this process has found damaged or deleted files, repaired or not.
    pub fn found_damage(&self) -> bool {
        self.shared.disk_monitor.found_damage()
    }

    pub(super) fn disk_monitor(&self) -> &DiskMonitor {
        &self.shared.disk_monitor
    }

    pub fn is_disk_low(&self) -> bool {
        self.shared.disk_low.load(Ordering::Relaxed)
    }

    /// Whether this node, as the leader, rejects submits and log lines to save disk space.
    pub fn lacks_disk_space(&self) -> bool {
        self.is_disk_low() || *self.shared.quorum_space.lock() <= Space::Low
    }

    /// Whether this node, as the leader, rejects even the submits of running executions.
    fn is_disk_space_critical(&self) -> bool {
        self.raft().fitness().space == Space::Critical || *self.shared.quorum_space.lock() == Space::Critical
    }

    pub(super) fn set_quorum_space(&self, space: Space) {
        *self.shared.quorum_space.lock() = space;
    }

    #[cfg(feature = "server")]
    pub(super) fn group_labels(&self) -> &Mutex<GroupLabels> {
        &self.shared.group_labels
    }

    /// Returns the connection limiter of the client port.
    pub fn client_connections(&self) -> &ConnectionLimiter {
        &self.shared.clients
    }

    /// Returns the connection limiter of the peer port.
    pub fn peer_connections(&self) -> &ConnectionLimiter {
        &self.shared.peers
    }

    /// Returns the record of rejected connections and requests on both ports.
    pub fn rejections(&self) -> &Arc<RejectionLog> {
        &self.shared.rejections
    }

    #[cfg(feature = "server")]
    pub(super) fn auth(&self) -> &AuthState {
        &self.shared.auth
    }

    /// Returns the dialer for the client ports of the other JobTrackers.
    #[cfg(feature = "server")]
    pub fn dialer(&self) -> &Dialer {
        &self.shared.dialer
    }

    /// Returns what this node knows about the creation of its cluster.
    #[cfg(feature = "server")]
    pub fn creation(&self) -> &ClusterCreation {
        &self.shared.creation
    }

    pub(super) fn alarms(&self) -> &Alarms {
        &self.shared.alarms
    }

    pub(super) fn backups(&self) -> &Mutex<BackupStatus> {
        &self.shared.backups
    }

    /// Returns what this node knows about each outbox. The tasks that drain them fill it in.
    pub fn outboxes(&self) -> &OutboxStatuses {
        &self.shared.outboxes
    }

    /// Returns `None` if this node makes no scheduled backups.
    pub(super) fn backup_age(&self) -> Option<BackupAge> {
        self.backups().lock().age(self.options().backup.as_ref()?, self.clock().wall())
    }

    /// Returns the space of the data directory's fullest file system, which is sampled every second.
    ///
    /// # Errors
    /// Fails if the file system cannot be queried.
    pub fn disk_space(&self) -> std::io::Result<DiskSpace> {
        self.shared.disk_monitor.space()
    }

    /// Returns the free disk space in percent, and updates the low-disk flag.
    ///
    /// # Errors
    /// Fails if the file system cannot be queried.
    pub(super) fn check_disk(&self) -> std::io::Result<u64> {
        let free_percent = self.disk_space()?.free_percent();
        let space = Space::of(free_percent, self.shared.options.disk_free_min_percent);
        self.shared.raft.record_space(space);
        self.shared.disk_low.store(space <= Space::Low, Ordering::Relaxed);
        Ok(free_percent)
    }

    /// Runs `inspect` on this node's state machine. It blocks the applying of entries, so use it only for
    /// in-memory data and a few rows.
    pub fn with_state<T>(&self, inspect: impl FnOnce(&StateMachine) -> T) -> T {
        inspect(&self.shared.machine.read())
    }

    /// Whether this node has applied the lowest feature level at which it serves.
    pub fn has_reached_level_floor(&self) -> bool {
        let cached = &self.shared.has_reached_level_floor;
        if !cached.load(Ordering::Relaxed) && self.with_state(StateMachine::feature_level) >= FLOOR {
            cached.store(true, Ordering::Relaxed);
        }
        cached.load(Ordering::Relaxed)
    }

    /// Like [`JobTracker::with_state`], for a few rows that may have to be read from disk.
    pub fn read<T>(&self, read: impl FnOnce(&StateMachine) -> T) -> T {
        blocking_in_place(|| self.with_state(read))
    }

    /// Reads any number of rows from a consistent snapshot without blocking writers. `read_indexes` sees the
    /// indexes at the same point in time; it must be brief and must not access the disk.
    pub async fn read_rows<N: Send, T: Send>(
        &self,
        read_indexes: impl FnOnce(&StateMachine) -> N,
        read: impl FnOnce(&Rows<'_>, N) -> T + Send,
    ) -> T {
        self.shared.state.read_rows(read_indexes, read).await
    }

    /// Like [`JobTracker::read_rows`], for one page that a job waits for. It never queues behind those reads.
    pub async fn read_rows_for_job<N: Send, T: Send>(
        &self,
        read_indexes: impl FnOnce(&StateMachine) -> N,
        read: impl FnOnce(&Rows<'_>, N) -> T + Send,
    ) -> T {
        self.shared.state.read_rows_for_job(read_indexes, read).await
    }

    /// Returns a copy of all rows applied so far, or `None` while another copy is in use.
    #[cfg(feature = "server")]
    pub(super) async fn copy_state(&self) -> std::io::Result<Option<StateCheckpoint>> {
        self.shared.state.checkpoint().await
    }

    /// Returns a reader of this node's applied entries, starting at `from`. With `follow`, it also returns
    /// future entries.
    ///
    /// # Errors
    /// Fails on a disk error.
    pub fn tail_log(&self, from: u64, follow: bool) -> Result<LogTail, LogTailError> {
        LogTail::new(self.shared.log.clone(), &self.shared.state, from, follow)
    }

    /// Waits until this node's tables are current enough for a linearizable read.
    ///
    /// # Errors
    /// Fails if no majority confirms the leader in time.
    pub async fn linearize(&self, timeout: Duration) -> Result<u64, ReadError> {
        if self.shared.raft.identity().cluster().is_none() {
            return Err(ReadError::NotLeader { leader: None });
        }
        let deadline = tokio::time::Instant::now() + timeout;
        let mut changes = self.leader_changes();
        loop {
            let left = deadline.saturating_duration_since(tokio::time::Instant::now());
            match self.shared.raft.linearize(left).await {
                Ok(index) => return Ok(index),
                Err(error) if left.is_zero() || self.shared.raft.is_removed() => return Err(error),
                Err(_) => changes.wait(LEADER_POLL.min(left)).await,
            }
        }
    }

    /// Returns a watcher that is notified when this node applies the end of the job or of one of its runs.
    pub fn watch_job(&self, job: JobId) -> JobWatcher {
        self.shared.waiters.watch(job)
    }

    /// Returns a receiver that changes with each entry that this node applies.
    pub fn applied(&self) -> watch::Receiver<()> {
        self.shared.applied.subscribe()
    }

    /// Runs a task in the background. [`JobTracker::shutdown`] ends it at its next await point, and waits for that.
    pub(crate) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.shared.background.spawn(self.shared.stopped.clone().run_until_cancelled_owned(task));
    }

    /// Stops the node gracefully. Transfers leadership if this node has it, waits for in-flight requests
    /// (which the next leader may have to execute) and for its background tasks, and flushes the state.
    pub async fn shutdown(&self) {
        let _pause = self.deliver_dispatches().await;
        self.shared.stopping.cancel();
        self.shared.raft.transfer_before_shutdown().await;
        self.shared.serving.close();
        let drain = self.shared.options.drain;
        if tokio::time::timeout(drain, self.shared.serving.wait()).await.is_err() {
            raftsman_log::warn!(?drain, "drain timeout expired; stopping with requests still in flight");
        }
        self.shared.raft.shutdown().await;
        tokio::time::sleep(PEER_LINGER).await;
        self.shared.stopped.cancel();
        self.shared.background.close();
        if tokio::time::timeout(drain, self.shared.background.wait()).await.is_err() {
            raftsman_log::warn!(
                ?drain,
                "drain timeout expired; stopping with background tasks still running"
            );
        }
        if let Err(error) = self.shared.state.flush().await {
            raftsman_log::error!(%error, "failed to flush the state; it will be replayed from the log at the next start");
        }
        raftsman_log::info!(name = self.name(), "stopped");
    }

    /// Returns the resource usage of this process, or `None` in the simulation.
    pub fn process(&self) -> Option<ProcessInfo> {
        self.shared.process.as_ref().map(|probe| probe.sample())
    }

    /// Returns the combined resource usage of the log and state databases.
    pub fn disk_usage(&self) -> DiskUsage {
        self.shared.disk_monitor.usage()
    }

    /// Returns the write counters since this process opened the log and the state.
    pub fn write_counters(&self) -> WriteCounters {
        let (log, state) = (&self.shared.log, &self.shared.state);
        WriteCounters {
            log_syncs: log.syncs(),
            log_bytes: log.appended_bytes(),
            state_rows: state.rows_written(),
        }
    }

    /// Returns the slowest entries from this node's time as the leader.
    pub fn slow_entries(&self) -> &SlowEntries {
        &self.shared.slow_entries
    }

    /// Returns the time since this node started.
    pub fn uptime(&self) -> Duration {
        self.shared.clock.monotonic().saturating_duration_since(self.shared.started)
    }

    /// Returns this node's estimate of cluster time.
    pub fn now(&self) -> Timestamp {
        self.shared.raft.now()
    }

    /// Returns how long cluster time remains paused, if that exceeds normal clock skew. Cluster time never
    /// goes back, so it pauses after a majority of the clocks was ahead. Scheduled runs are then delayed
    /// until the clocks catch up.
    pub fn time_paused_for(&self) -> Option<Millis> {
        let published = self.shared.raft.majority_clock_time()?;
        let time = self.now().max(self.with_state(StateMachine::now));
        Some(time.since(published)).filter(|ahead| *ahead >= TIME_PAUSE_MIN)
    }
}

fn pending_repair(data_dir: &Arc<Mutex<DataDir>>, timeout: Millis) -> Option<PendingRepair> {
    let repair = data_dir.lock().repair()?;
    raftsman_log::error!(
        damage = repair.reason,
        %timeout,
        "waiting for a leader to repair this node; it does not count towards any quorum until \
         then, and stops if no leader contacts it in time"
    );
    let data_dir = Arc::clone(data_dir);
    let finish = Arc::new(move || data_dir.lock().finish_repair().map_err(std::io::Error::other));
    Some(PendingRepair { repair, finish })
}

fn identity(data_dir: &Arc<Mutex<DataDir>>, node: &Node) -> Arc<PeerIdentity> {
    let (id, cluster) = {
        let data_dir = data_dir.lock();
        (data_dir.node_id(), data_dir.cluster_id())
    };
    let data_dir = Arc::clone(data_dir);
    let remember = move |cluster: &str| data_dir.lock().join_cluster(cluster).map_err(std::io::Error::other);
    PeerIdentity::new(id, node.clone(), cluster, Box::new(remember))
}
