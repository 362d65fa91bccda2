//! The Rust SDK's TaskTracker. It keeps one session with the cluster, receives jobs while it has free slots,
//! runs them and reports their outcomes.
//!
//! ```no_run
//! # #[derive(serde::Serialize, serde::Deserialize)] struct ShipOrder { order_id: u64 }
//! # impl raftsman::Payload for ShipOrder { const KIND: &'static str = "order.ship"; }
//! use raftsman::{JobContext, JobResult, TaskTracker};
//!
//! async fn ship(context: JobContext, order: ShipOrder) -> JobResult<String> {
//!     context.biz_logger().info(format_args!("order {} with fence {}", order.order_id, context.fencing_token()));
//!     Ok("tracking-number".into())
//! }
//! # async fn example() -> Result<(), raftsman::tasktracker::TaskTrackerError> {
//! TaskTracker::builder("order_trackers").concurrency(64).register(ship).run_until(raftsman::shutdown_signal()).await
//! # }
//! ```
//!
//! Execution is at least once, so user code must make its side effects idempotent or guard them with the
//! fencing token.
//!
//! Internally, `session` makes the decisions without I/O, `run` is the main loop, `pool` runs user code,
//! `stream` carries the gRPC messages, `journal` buffers log lines and progress, `workflow` sends
//! items and steps and reads inputs, and `checkpoint` stores results and parks runs.

mod attempts;
mod blocked_runners;
mod checkpoint;
mod context;
mod endpoint;
#[cfg(feature = "cli")]
mod environment;
mod excerpt;
mod failure;
mod handle;
mod health;
#[cfg(feature = "cli")]
mod http;
mod journal;
mod lease_renewal;
#[cfg(feature = "cli")]
mod metadata;
mod middleware;
mod pool;
#[cfg(feature = "cli")]
mod requests;
mod resource_gate;
mod run;
mod runner;
mod session;
#[cfg(feature = "cli")]
mod shell;
mod stored_results;
mod stream;
mod sync_timer;
mod test_cluster;
pub mod testing;
#[cfg(test)]
mod tests;
mod workflow;

use std::fmt;
use std::hash::{BuildHasher as _, RandomState};
use std::path::PathBuf;
use std::sync::atomic::Ordering;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use raftsman_connection::{Access, ClusterConnection, FailStore, FailStoreError, Leader, load_identity};
use raftsman_domain::limits::CAPACITY_MAX;
use raftsman_domain::{
    BizLogLevel, Clock, FieldError, Identity, Kind, Labels, NodeGroup, Route, SystemClock, TrackerTraits,
};
use raftsman_net::tls::{Files, Mode, Port};
use raftsman_platform::Probe;
use raftsman_protocol::{Payload, Reason};
use tokio::sync::{mpsc, watch};
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::AbortOnDropHandle;

use blocked_runners::Watchdog;
use health::Lifecycle;
use journal::Journal;
use pool::{RunnerPool, Runners};
use resource_gate::ResourceGate;
use runner::{TypedRunner, TypedSettings};
use session::TaskTrackerInfo;
use workflow::WorkflowLink;

pub use checkpoint::{Receive, ReceiveAny, Received, SignalTimeout};
pub use context::{JobContext, StopCause};
#[doc(hidden)]
pub use endpoint::GAUGES;
pub use failure::{ErrorName, FailedExecution, FailureCause};
pub use handle::{HandleError, RunningJob, TaskTrackerHandle, TaskTrackerState};
pub use health::Health;
#[cfg(feature = "cli")]
pub use http::HttpRunner;
pub use journal::BizLogger;
pub use middleware::NextRun;
#[cfg(feature = "cli")]
#[doc(hidden)]
pub use requests::{RequestOptions, RequestRunner};
pub use resource_gate::Thresholds;
pub use runner::{JobError, JobResult, JobRunner, RawRun, RawRunner};
#[cfg(feature = "cli")]
#[doc(hidden)]
pub use shell::checkpoints as script_checkpoints;
#[cfg(all(feature = "cli", target_os = "linux"))]
#[doc(hidden)]
pub use shell::run_supervisor_if_requested;
#[cfg(feature = "cli")]
pub use shell::{Background, ExitCodes, ShellRunner};
#[cfg(feature = "cli")]
pub use workflow::StepParser;
pub use workflow::{Input, Inputs, Shard};

/// The default drain timeout, just under Kubernetes' default grace period of 30 seconds.
const DRAIN_TIMEOUT_DEFAULT: Duration = Duration::from_secs(25);
/// The default number of concurrent executions.
const CONCURRENCY_DEFAULT: u32 = 16;
/// The maximum concurrency that the cluster accepts from a TaskTracker.
pub const CONCURRENCY_MAX: u32 = CAPACITY_MAX;
/// The maximum size of the FailStore.
const FAILSTORE_BYTES_MAX: usize = 256 << 20;

/// The reason why a TaskTracker could not start or had to stop.
#[derive(Debug, thiserror::Error)]
pub enum TaskTrackerError {
    /// A builder option is invalid.
    #[error("{0}")]
    Config(#[from] FieldError),
    #[error("cannot use the failstore: {0}")]
    FailStore(#[from] FailStoreError),
    /// The HTTP endpoint's port is in use, or its address does not belong to this host.
    #[error("cannot serve http at {address}: {error}")]
    Http { address: std::net::SocketAddr, error: std::io::Error },
    /// The cluster rejected this TaskTracker permanently, so retrying would not help.
    #[error("rejected by the cluster: {message}")]
    Refused { reason: Option<Reason>, message: String },
}

/// A worker that runs the jobs of one node group. Create one with [`TaskTracker::builder`].
#[derive(Debug)]
pub struct TaskTracker;

impl TaskTracker {
    /// Returns a builder for a TaskTracker that runs the jobs of `node_group`.
    pub fn builder(node_group: impl Into<String>) -> TaskTrackerBuilder {
        let (control_sender, control_requests) = mpsc::channel(handle::CONTROL_REQUESTS_MAX);
        let lifecycle = watch::Sender::new(Lifecycle::Starting);
        TaskTrackerBuilder {
            node_group: node_group.into(),
            addresses: None,
            access: Access::default(),
            identity: None,
            data_dir: None,
            concurrency: CONCURRENCY_DEFAULT,
            labels: Labels::new(),
            runners: Runners::default(),
            typed_settings: Arc::default(),
            drain_timeout: DRAIN_TIMEOUT_DEFAULT,
            hooks: Hooks::default(),
            thresholds: Thresholds::default(),
            biz_log_level: BizLogLevel::Info,
            host_sampler: None,
            http: None,
            http_tls: None,
            http_hosts: Vec::new(),
            handle: TaskTrackerHandle { requests: control_sender, lifecycle: lifecycle.subscribe() },
            lifecycle,
            control_requests,
        }
    }
}

type AvailableHook = Box<dyn Fn(&Leader) + Send + Sync>;
type UnavailableHook = Box<dyn Fn() + Send + Sync>;

/// Callbacks for when a leader becomes available or unavailable.
#[derive(Default)]
struct Hooks {
    available: Option<AvailableHook>,
    unavailable: Option<UnavailableHook>,
}

impl fmt::Debug for Hooks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Hooks")
    }
}

impl Hooks {
    fn available(&self, leader: &Leader) {
        raftsman_log::info!(leader = %leader.address, term = leader.term, "available");
        if let Some(hook) = &self.available {
            hook(leader);
        }
    }

    fn unavailable(&self) {
        raftsman_log::warn!("unavailable: no leader is known");
        if let Some(hook) = &self.unavailable {
            hook();
        }
    }
}

/// Configures and runs a TaskTracker.
#[must_use = "nothing runs before run_until"]
pub struct TaskTrackerBuilder {
    node_group: String,
    addresses: Option<String>,
    access: Access,
    identity: Option<String>,
    data_dir: Option<PathBuf>,
    concurrency: u32,
    labels: Labels,
    runners: Runners,
    typed_settings: Arc<TypedSettings>,
    drain_timeout: Duration,
    hooks: Hooks,
    thresholds: Thresholds,
    biz_log_level: BizLogLevel,
    /// Replaces the source of host samples in tests.
    host_sampler: Option<run::HostSampler>,
    http: Option<String>,
    http_tls: Option<(Mode, Files)>,
    http_hosts: Vec<String>,
    handle: TaskTrackerHandle,
    lifecycle: watch::Sender<Lifecycle>,
    control_requests: mpsc::Receiver<handle::ControlRequest>,
}

impl fmt::Debug for TaskTrackerBuilder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TaskTrackerBuilder")
            .field("node_group", &self.node_group)
            .field("identity", &self.identity)
            .field("runners", &self.runners)
            .finish_non_exhaustive()
    }
}

/// The tasks of a running TaskTracker. Dropping this stops them.
struct Started {
    _endpoint_guard: DropGuard,
    running: AbortOnDropHandle<Result<(), TaskTrackerError>>,
}

impl TaskTrackerBuilder {
    /// Sets the JobTrackers to connect to, as a comma-separated list of `host:port`. The default is
    /// `RAFTSMAN_ADDR`, or `127.0.0.1:5870` if that is not set.
    pub fn addresses(mut self, list: impl Into<String>) -> TaskTrackerBuilder {
        self.addresses = Some(list.into());
        self
    }

    /// Sets the TLS settings and credentials for connections to the JobTrackers.
    pub fn access(mut self, access: Access) -> TaskTrackerBuilder {
        self.access = access;
        self
    }

    /// Sets the TaskTracker's stable name, of 1 to 64 printable characters. The default is the identity
    /// stored in the data directory, or otherwise the host name with a random suffix.
    pub fn identity(mut self, identity: impl Into<String>) -> TaskTrackerBuilder {
        self.identity = Some(identity.into());
        self
    }

    /// Sets the directory of the FailStore. By default there is none: unacknowledged results are lost when
    /// the process ends, and their executions are reclaimed and run again.
    pub fn data_dir(mut self, directory: impl Into<PathBuf>) -> TaskTrackerBuilder {
        self.data_dir = Some(directory.into());
        self
    }

    /// Sets the maximum number of executions that run at once, from 1 to 4,096. The default is 16.
    pub fn concurrency(mut self, executions: u32) -> TaskTrackerBuilder {
        self.concurrency = executions;
        self
    }

    /// Adds a label, replacing any earlier value of the same name. A TaskTracker offers at most 32 labels. It gets the
    /// jobs that require only labels that it has, including jobs that require none.
    pub fn label(mut self, name: impl Into<String>, value: impl Into<String>) -> TaskTrackerBuilder {
        self.labels.insert(name.into(), value.into());
        self
    }

    /// Registers the runner for payloads of type `P`. The runner can be a [`JobRunner`] or an async function,
    /// and the types are inferred.
    ///
    /// # Panics
    /// Panics if the kind of `P` is already registered or is not 1 to 64 printable characters.
    pub fn register<P: Payload, R: JobRunner<P>>(mut self, runner: R) -> TaskTrackerBuilder {
        if P::SECRET_PAYLOAD {
            self.runners.secret_kinds.push(P::KIND.to_owned());
        }
        let mut runner = TypedRunner::<P, R>::new(runner);
        runner.settings = Arc::clone(&self.typed_settings);
        self.register_raw(P::KIND, runner)
    }

    /// Retries an attempt whose payload cannot be decoded, so that a newer worker can take it during a deploy. The job needs
    /// retries for this. This is the default.
    pub fn retry_undecodable(self) -> TaskTrackerBuilder {
        self.typed_settings.fail_undecodable.store(false, Ordering::Relaxed);
        self
    }

    /// Fails a run permanently if its payload cannot be decoded. [`Payload::RETRY_UNDECODABLE`] can do the same for one kind.
    pub fn no_retry_undecodable(self) -> TaskTrackerBuilder {
        self.typed_settings.fail_undecodable.store(true, Ordering::Relaxed);
        self
    }

    /// Calls [`JobContext::at_most_once`] before each runner whose payload has [`Payload::AT_MOST_ONCE`], if the job was submitted
    /// without that option. This is the default.
    pub fn enforce_at_most_once(self) -> TaskTrackerBuilder {
        self.typed_settings.ignore_at_most_once.store(false, Ordering::Relaxed);
        self
    }

    /// Turns [`TaskTrackerBuilder::enforce_at_most_once`] off, so that a job that was submitted without that option can start again.
    pub fn no_enforce_at_most_once(self) -> TaskTrackerBuilder {
        self.typed_settings.ignore_at_most_once.store(true, Ordering::Relaxed);
        self
    }

    /// Registers a runner that receives the payloads of one kind as bytes.
    ///
    /// # Panics
    /// Panics if the kind is already registered or is not 1 to 64 printable characters.
    pub fn register_raw(mut self, kind: impl Into<String>, runner: impl RawRunner) -> TaskTrackerBuilder {
        let kind = kind.into();
        if let Err(invalid) = Kind::new(&kind) {
            panic!("cannot register {kind:?}: {invalid}");
        }
        let before = self.runners.by_kind.insert(kind.clone(), Arc::new(runner));
        assert!(before.is_none(), "two runners are registered for kind {kind:?}");
        self
    }

    /// Registers the fallback runner for all kinds that have no runner of their own. Commands, which have the kind `sh`, go
    /// only to a TaskTracker that registers that kind.
    pub fn register_any(mut self, runner: impl RawRunner) -> TaskTrackerBuilder {
        self.runners.any = Some(Arc::new(runner));
        self
    }

    /// Adds an async function around each execution, whichever runner it has. It gets the encoded payload, and continues
    /// with [`NextRun::run`]. The first one that is added is outermost.
    pub fn middleware<F>(
        mut self,
        middleware: impl Fn(JobContext, Bytes, NextRun) -> F + Send + Sync + 'static,
    ) -> TaskTrackerBuilder
    where
        F: Future<Output = JobResult<Bytes>> + Send + 'static,
    {
        self.runners
            .middleware
            .push(Arc::new(move |context, payload, next| Box::pin(middleware(context, payload, next))));
        self
    }

    /// Sets an async function that is called once for each failed execution, such as to report it to an error tracker. Unlike
    /// middleware, it also sees executions that are killed after their timeout. It is not called for a cancel, a drain, a lost
    /// lease or a wait.
    ///
    /// The result waits for it for at most a second, and it is dropped after 30 seconds. A panic in it is only logged.
    pub fn on_failure<F>(
        mut self,
        hook: impl Fn(FailedExecution) -> F + Send + Sync + 'static,
    ) -> TaskTrackerBuilder
    where
        F: Future<Output = ()> + Send + 'static,
    {
        self.runners.on_failure = Some(Arc::new(move |failure| Box::pin(hook(failure))));
        self
    }

    /// Sets how long running executions may continue after shutdown begins. They are then interrupted and
    /// returned to the cluster. The default is 25 seconds.
    pub fn drain_timeout(mut self, timeout: Duration) -> TaskTrackerBuilder {
        self.drain_timeout = timeout;
        self
    }

    /// Sets the minimum level of the business log lines that reach the job log. The default is
    /// [`BizLogLevel::Info`].
    pub fn biz_log_level(mut self, level: BizLogLevel) -> TaskTrackerBuilder {
        self.biz_log_level = level;
        self
    }

    /// Stops accepting new jobs while the host exceeds these thresholds (LTS's machine resource check).
    /// Running jobs continue. By default there are no thresholds.
    pub fn thresholds(mut self, thresholds: Thresholds) -> TaskTrackerBuilder {
        self.thresholds = thresholds;
        self
    }

    /// Enables the HTTP endpoint at `PORT` (on loopback) or `ADDRESS:PORT`. It is disabled by default.
    ///
    /// The endpoint serves `/livez`, `/readyz`, `/status`, `/info`, `/jobs`, `/metrics` and LTS's commands. Any local caller may
    /// terminate jobs; remote callers must present this TaskTracker's token, if it has one. See
    /// docs/reference/http-api.md.
    pub fn http(mut self, address: impl Into<String>) -> TaskTrackerBuilder {
        self.http = Some(address.into());
        self
    }

    /// Enables TLS on the [`http`](TaskTrackerBuilder::http) endpoint with this PEM certificate and key.
    /// [`Mode::Allow`] also accepts plain text. The files are reloaded when they change.
    pub fn http_tls(
        mut self,
        mode: Mode,
        cert: impl Into<PathBuf>,
        key: impl Into<PathBuf>,
    ) -> TaskTrackerBuilder {
        let files = Files { ca: None, cert: Some(cert.into()), key: Some(key.into()) };
        self.http_tls = Some((mode, files));
        self
    }

    /// Adds a host name, such as a proxy's, by which browsers may reach the
    /// [`http`](TaskTrackerBuilder::http) endpoint. IP addresses, `localhost`, the identity and the host's
    /// own name are always allowed. Clients other than browsers may use any name.
    pub fn http_host(mut self, name: impl Into<String>) -> TaskTrackerBuilder {
        self.http_hosts.push(name.into());
        self
    }

    /// Returns a handle that controls the TaskTracker while it runs.
    pub fn handle(&self) -> TaskTrackerHandle {
        self.handle.clone()
    }

    /// Sets a callback that is called when a leader is found and whenever the leader changes. It must not
    /// block.
    pub fn on_available(mut self, hook: impl Fn(&Leader) + Send + Sync + 'static) -> TaskTrackerBuilder {
        self.hooks.available = Some(Box::new(hook));
        self
    }

    /// Sets a callback that is called when no leader is known any more. It must not block.
    pub fn on_unavailable(mut self, hook: impl Fn() + Send + Sync + 'static) -> TaskTrackerBuilder {
        self.hooks.unavailable = Some(Box::new(hook));
        self
    }

    /// Runs the TaskTracker until `shutdown` completes. It then stops accepting jobs, drains its running
    /// executions, reports their results and disconnects.
    ///
    /// To report where a runner panicked, the first call adds a panic hook that also calls the previous one. Install your own
    /// hook before that.
    ///
    /// # Errors
    /// Fails if the configuration is invalid, the FailStore cannot be used, or the cluster rejects this
    /// TaskTracker permanently. An unreachable cluster is not an error: the TaskTracker keeps trying to
    /// connect.
    pub async fn run_until(self, shutdown: impl Future<Output = ()>) -> Result<(), TaskTrackerError> {
        failure::panics::record_locations();
        let drain = CancellationToken::new();
        let _watchdog = Watchdog::of_current_runtime();
        let lifecycle = self.lifecycle.clone();
        let record_failure =
            |error: &TaskTrackerError| drop(lifecycle.send_replace(Lifecycle::Failed(error.to_string())));
        let Started { _endpoint_guard, mut running } =
            self.start(drain.clone()).await.inspect_err(record_failure)?;
        lifecycle.send_replace(Lifecycle::Running);
        let ended = tokio::select! {
            ended = &mut running => ended,
            () = shutdown => {
                drain.cancel();
                running.await
            }
        };
        ended
            .unwrap_or_else(|failed| std::panic::resume_unwind(failed.into_panic()))
            .inspect_err(record_failure)?;
        lifecycle.send_replace(Lifecycle::Stopped);
        Ok(())
    }

    /// Spawns the TaskTracker's tasks. The future is boxed, so that callers do not compile those tasks again.
    fn start(mut self, drain: CancellationToken) -> BoxFuture<'static, Result<Started, TaskTrackerError>> {
        Box::pin(async move {
            let http = self.http.take().map(|address| endpoint::parse_address(&address)).transpose()?;
            let port =
                self.http_tls.take().map(|(mode, files)| Port::of_http_1(mode, &files, Arc::default()));
            let port =
                port.transpose().map_err(|invalid| FieldError::new("http_tls", invalid.to_string()))?;
            let (handle, hosts) = (self.handle.clone(), std::mem::take(&mut self.http_hosts));
            let parts = self.build()?;
            #[cfg(all(feature = "cli", target_os = "linux"))]
            shell::stop_leftovers(&parts.info.identity).await;
            let endpoint_stop = CancellationToken::new();
            let endpoint_guard = endpoint_stop.clone().drop_guard();
            if let Some(address) = http {
                let http_error = |error| TaskTrackerError::Http { address, error };
                let listener = tokio::net::TcpListener::bind(address).await.map_err(http_error)?;
                raftsman_log::info!(address = %listener.local_addr().map_err(http_error)?, "http endpoint");
                let probe = Arc::new(Probe::new(Arc::new(SystemClock)));
                let names = endpoint::EndpointIdentity {
                    identity: parts.info.identity.clone(),
                    hosts,
                    token: parts.link.token().clone(),
                };
                let listening =
                    endpoint::EndpointListener { listener, port: port.unwrap_or_else(Port::plain) };
                tokio::spawn(endpoint::serve(listening, handle, probe, names, endpoint_stop));
            }
            // Spawn the loop, because the caller may be on a thread (such as that of `block_on`) that would have
            // to be woken for each message.
            let running = tokio::spawn(run::run(parts, drain.cancelled_owned()));
            Ok(Started { _endpoint_guard: endpoint_guard, running: AbortOnDropHandle::new(running) })
        })
    }

    fn build(self) -> Result<run::LoopParts, TaskTrackerError> {
        let node_group = NodeGroup::new(&self.node_group)?;
        if !(1..=CONCURRENCY_MAX).contains(&self.concurrency) {
            let problem = format!("is {}; must be between 1 and {CONCURRENCY_MAX}", self.concurrency);
            return Err(FieldError::new("concurrency", problem).into());
        }
        if self.runners.by_kind.is_empty() && self.runners.any.is_none() {
            return Err(FieldError::new("runners", "are missing; register at least one").into());
        }
        self.thresholds.check()?;
        Route::check_labels(&self.labels, Route::OFFERED_LABELS_MAX)?;
        let settings = raftsman_connection::connect_config(self.addresses.as_deref(), self.access)?;
        let host = raftsman_platform::host();
        let traits = TrackerTraits {
            excludes_commands: self.runners.excludes_commands(),
            fixed_identity: self.identity.is_some() || self.data_dir.is_some(),
            continues_at_most_once: true,
        };
        let identity = resolve_identity(self.identity, self.data_dir.as_ref(), &host)?;
        let store = match &self.data_dir {
            Some(directory) => FailStore::open(directory, FAILSTORE_BYTES_MAX)?,
            None => FailStore::in_memory(FAILSTORE_BYTES_MAX),
        };
        let seed = fastrand::u64(..);
        let clock: Arc<dyn Clock> = Arc::new(SystemClock);
        let journal = Arc::new(Journal::new(Arc::clone(&clock), self.biz_log_level));
        let slots = usize::try_from(self.concurrency).expect("at most 4,096");
        let (ends_sender, ends) = mpsc::channel(slots);
        let info = TaskTrackerInfo {
            node_group: node_group.as_str().into(),
            identity: identity.as_str().into(),
            secret_kinds: self.runners.secret_kinds.clone(),
            failure_handler_kinds: self.runners.failure_handler_kinds.clone(),
            start_number: fastrand::u64(1..),
            process_number: process_number(),
            capacity: self.concurrency,
            kinds: self.runners.kinds(),
            traits,
            labels: self.labels,
            host,
            pid: std::process::id(),
        };
        let link = ClusterConnection::open(settings, seed);
        let pool = RunnerPool::new(
            self.runners,
            Arc::clone(&journal),
            Arc::clone(&clock),
            WorkflowLink::to_cluster(identity.as_str(), link.clone()),
            ends_sender,
        );
        let (hooks, drain_timeout) = (self.hooks, self.drain_timeout);
        let (control_requests, gate) =
            (self.control_requests, resource_gate(self.thresholds, self.host_sampler));
        Ok(run::LoopParts {
            info,
            link,
            store,
            journal,
            pool,
            ends,
            hooks,
            drain_timeout,
            seed,
            orders: control_requests,
            gate,
            clock,
        })
    }
}

/// Returns the number that all TaskTrackers of this process share. It must not be guessable, so it comes from keys that the
/// operating system has generated. The process id makes it differ after a fork.
fn process_number() -> u64 {
    static KEYS: LazyLock<RandomState> = LazyLock::new(RandomState::new);
    (KEYS.hash_one(std::process::id()) >> 1).max(1)
}

fn resource_gate(
    thresholds: Thresholds,
    machine: Option<run::HostSampler>,
) -> Option<(ResourceGate, run::HostSampler)> {
    if thresholds.is_empty() {
        return None;
    }
    let sampler = machine.unwrap_or_else(|| {
        let probe = Probe::new(Arc::new(SystemClock));
        Box::new(move || probe.sample().machine)
    });
    Some((ResourceGate::new(thresholds), sampler))
}

fn resolve_identity(
    given: Option<String>,
    data_dir: Option<&PathBuf>,
    host: &str,
) -> Result<Identity, TaskTrackerError> {
    if let Some(given) = given {
        return Ok(Identity::new(given)?);
    }
    let fresh = || {
        let host: String = host.chars().filter(|c| !c.is_control()).take(40).collect();
        Identity::new(format!("{host}-{:08x}", fastrand::u32(..))).expect("at most 49 printable characters")
    };
    match data_dir {
        Some(directory) => Ok(load_identity(directory, fresh)?),
        None => Ok(fresh()),
    }
}

/// Completes at the first SIGTERM or Ctrl-C. Pass it to [`TaskTrackerBuilder::run_until`].
///
/// # Panics
/// Panics if the signal handler cannot be installed, which happens only when the system is out of memory.
pub async fn shutdown_signal() {
    use tokio::signal::unix::{SignalKind, signal};
    let mut terminate = signal(SignalKind::terminate()).expect("the SIGTERM handler can be installed");
    tokio::select! {
        _ = terminate.recv() => {}
        _ = tokio::signal::ctrl_c() => {}
    }
}
