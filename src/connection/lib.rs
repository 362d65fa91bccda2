//! A connection to the cluster that follows the leader.
//!
//! It keeps one HTTP/2 connection to every known JobTracker, subscribes to leadership changes on each, and
//! publishes which JobTracker to use. A broken connection is replaced by another one immediately. An
//! unresponsive one is detected within three seconds of waiting for a response, plus the time that its uploads may
//! need. The `client` and `tasktracker` modules decide which requests to send and retry.

mod backoff;
mod channel;
mod cluster_check;
mod current_execution;
mod current_trace;
mod fail_store;
#[cfg(feature = "test-support")]
#[doc(hidden)]
pub mod fuzz;
mod leader_selection;
mod log_throttle;
mod security;
mod traffic;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use pb::leadership_service_client::LeadershipServiceClient;
use raftsman_domain::FieldError;
use raftsman_net::tls::{ConnectionSecurityError, Dialer};
use raftsman_protocol::{Reason, RpcError, is_connection_lost, pb};
use tokio::sync::{Notify, watch};
use tokio_util::sync::{CancellationToken, DropGuard};
use tonic::{Code, Status, Streaming};

use cluster_check::{ClusterCheck, Configured};
use leader_selection::Roster;
use security::TokenError;

pub use backoff::Backoff;
pub use channel::{GrpcChannel, MESSAGE_BYTES_MAX};
#[doc(hidden)]
pub use current_execution::{current_execution, execution_header, with_execution};
pub use current_trace::{current_trace, with_trace};
pub use fail_store::{FailStore, FailStoreError, load_identity};
pub use leader_selection::{Address, Leader};
#[doc(hidden)]
pub use log_throttle::LogThrottle;
#[doc(hidden)]
pub use security::Token;
pub use security::{Access, Bearer, parse_tls_mode};
#[doc(hidden)]
pub use traffic::Traffic;

/// The JobTracker address that is used if none is configured.
const ADDRESS_DEFAULT: &str = "127.0.0.1:5870";
/// How long a JobTracker may take to respond to a subscription.
const SUBSCRIBE_TIMEOUT: Duration = Duration::from_secs(1);
/// How long the first update may take after that response. Only a stalled proxy delays it.
const FIRST_UPDATE_TIMEOUT: Duration = Duration::from_secs(3);
/// After one JobTracker rejects the connection, the others get this long to accept it.
const REJECTION_DELAY: Duration = Duration::from_millis(300);
/// The pause after a failed TLS handshake while another JobTracker is connected. It doubles with each further failure.
const HANDSHAKE_PAUSE_FIRST: Duration = Duration::from_millis(100);
const HANDSHAKE_PAUSE_MAX: Duration = Duration::from_secs(10);
/// A caller that waits this long for a message triggers a health check of the connection.
const HEALTH_CHECK_AFTER: Duration = Duration::from_secs(2);
/// A connection that receives this much during a health check is only slow. The control frames of a proxy are smaller.
const PROGRESS_BYTES_MIN: u64 = 512;

/// The initial JobTracker addresses and the means to connect to them.
#[derive(Clone, Debug)]
#[doc(hidden)]
pub struct ConnectConfig {
    #[doc(hidden)]
    pub addresses: Vec<Address>,
    #[doc(hidden)]
    pub dialer: Dialer,
    #[doc(hidden)]
    pub token: Token,
}

impl ConnectConfig {
    /// Returns the settings of a connection that never connects.
    #[doc(hidden)]
    pub fn without_addresses() -> ConnectConfig {
        ConnectConfig { addresses: Vec::new(), dialer: Dialer::plain(), token: Token::None }
    }
}

/// Resolves the connection settings. The addresses come from `given`, RAFTSMAN_ADDR or the default, in that
/// order.
///
/// # Errors
/// If an address, the TLS options or the token is invalid.
#[doc(hidden)]
pub fn connect_config(given: Option<&str>, access: Access) -> Result<ConnectConfig, FieldError> {
    let from_environment = std::env::var("RAFTSMAN_ADDR").ok().filter(|list| !list.is_empty());
    let list = given.map(str::to_owned).or(from_environment).unwrap_or_else(|| ADDRESS_DEFAULT.into());
    let addresses = Address::parse_list(&list).map_err(|problem| FieldError::new("addresses", problem))?;
    let https = list.split(',').any(|address| address.trim().starts_with("https://"));
    let (dialer, token) = access.resolve(https)?;
    // The token file is read again for each connection. Checking it now reports a wrong path at startup.
    token.bearer().map_err(|problem| FieldError::new("token", problem.to_string()))?;
    Ok(ConnectConfig { addresses, dialer, token })
}

/// A JobTracker to send calls to, with its open channel.
#[derive(Clone)]
pub struct Target {
    pub address: Address,
    pub channel: GrpcChannel,
    /// Whether this JobTracker is the leader. A follower forwards calls to the leader.
    pub leads: bool,
    connection: Arc<Connection>,
}

impl fmt::Debug for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.address, if self.leads { " (leader)" } else { "" })
    }
}

impl Target {
    /// Returns whether both targets use the same connection to the same JobTracker.
    pub fn is_same(&self, other: &Target) -> bool {
        self.address == other.address && self.connection.number == other.connection.number
    }

    #[doc(hidden)]
    pub fn traffic(&self) -> &Traffic {
        &self.connection.traffic
    }

    /// Starts a health check, which closes the connection if the JobTracker does not respond.
    #[doc(hidden)]
    pub fn check_health(&self) {
        self.connection.check_requested.notify_one();
    }

    /// Awaits `pending` while monitoring this connection. A long wait triggers health checks, and a failed
    /// check closes the connection. Waiting callers thus detect an unresponsive peer, so keepalive pings can
    /// be rare.
    ///
    /// # Errors
    /// If the connection is closed first.
    #[doc(hidden)]
    pub async fn monitor<T>(&self, pending: impl Future<Output = T>) -> Result<T, Status> {
        let health_checks = async {
            loop {
                tokio::time::sleep(HEALTH_CHECK_AFTER).await;
                self.check_health();
            }
        };
        tokio::select! {
            biased;
            output = pending => Ok(output),
            () = self.connection.closed.cancelled() => {
                let why = format!("the connection to {} was closed", self.address);
                Err(Status::from_error(Box::new(io::Error::new(io::ErrorKind::ConnectionAborted, why))))
            }
            () = health_checks => unreachable!("the health check loop never ends"),
        }
    }
}

/// A snapshot of the known leader and of the JobTracker in use.
#[derive(Clone, Debug, Default)]
pub struct ClusterView {
    /// The JobTracker to send calls to. `None` while no connection is up.
    pub target: Option<Target>,
    /// The leader of the highest known term, whether or not it is reachable.
    pub leader: Option<Leader>,
}

/// A handle to the connections to all JobTrackers. They close when the last clone is dropped.
#[derive(Clone, Debug)]
pub struct ClusterConnection {
    shared: Arc<Shared>,
    _open: Arc<DropGuard>,
}

#[derive(Debug)]
struct Shared {
    state: Mutex<State>,
    view: watch::Sender<ClusterView>,
    /// The most recent error with which a JobTracker rejected a connection.
    rejection: watch::Sender<Option<RpcError>>,
    /// The cluster id that the most recent target has reported. Empty until one has.
    cluster_id: watch::Sender<String>,
    closed: CancellationToken,
    config: ConnectConfig,
    /// Seeds the backoff, and spreads clients that cannot reach the leader over the other JobTrackers.
    seed: u64,
}

#[derive(Debug)]
struct State {
    roster: Roster,
    clusters: ClusterCheck,
    /// The cluster id that each address has last reported.
    cluster_ids: BTreeMap<Address, String>,
    /// Advertised addresses that lead to another cluster; each is logged once.
    foreign: BTreeSet<Address>,
    connections: BTreeMap<Address, (GrpcChannel, Arc<Connection>)>,
    followed: BTreeSet<Address>,
    /// The errors of JobTrackers that respond but serve no clients, such as removed ones.
    out_of_service: BTreeMap<Address, String>,
    /// The last logged rejection of each address that has not accepted a connection since.
    logged_rejections: BTreeMap<Address, String>,
    connections_made: u64,
    failure_log: LogThrottle,
}

#[derive(Debug)]
struct Connection {
    /// Distinguishes successive connections to the same address.
    number: u64,
    bearer: Bearer,
    traffic: Traffic,
    /// Requests a health check, because a caller has waited for a long time.
    check_requested: Notify,
    /// Cancelled when the connection is closed.
    closed: CancellationToken,
}

impl ClusterConnection {
    /// Starts connecting to the JobTrackers in `config`, and discovers the others from them. Requires a tokio
    /// runtime.
    #[doc(hidden)]
    pub fn open(config: ConnectConfig, seed: u64) -> ClusterConnection {
        let closed = CancellationToken::new();
        let state = State {
            roster: Roster::new(config.addresses.clone()),
            clusters: ClusterCheck::new(&config.addresses),
            cluster_ids: BTreeMap::new(),
            foreign: BTreeSet::new(),
            connections: BTreeMap::new(),
            followed: BTreeSet::new(),
            out_of_service: BTreeMap::new(),
            logged_rejections: BTreeMap::new(),
            connections_made: 0,
            failure_log: LogThrottle::default(),
        };
        let view = watch::Sender::new(ClusterView::default());
        let shared = Arc::new(Shared {
            state: Mutex::new(state),
            view,
            rejection: watch::Sender::default(),
            cluster_id: watch::Sender::default(),
            closed: closed.clone(),
            config,
            seed,
        });
        shared.follow_all();
        ClusterConnection { shared, _open: Arc::new(closed.drop_guard()) }
    }

    /// Returns the token that the connections authenticate with.
    #[doc(hidden)]
    pub fn token(&self) -> &Token {
        &self.shared.config.token
    }

    /// Returns the id of the cluster, and waits until a JobTracker has reported one. It stays known during an outage.
    #[doc(hidden)]
    pub async fn cluster_id(&self) -> String {
        let mut ids = self.shared.cluster_id.subscribe();
        let id = ids.wait_for(|id| !id.is_empty()).await.expect("this connection holds the sender");
        String::clone(&id)
    }

    /// Opens another connection, for calls that must not wait behind the data on the shared one.
    ///
    /// # Errors
    /// If the JobTracker does not accept the connection in time, or the token cannot be loaded.
    #[doc(hidden)]
    pub async fn separate_channel(&self, address: &Address) -> Result<GrpcChannel, tonic::codegen::StdError> {
        Ok(channel::connect(&self.shared.config, address, &Traffic::default()).await?.0)
    }

    /// Subscribes to the current view and its changes.
    pub fn watch(&self) -> watch::Receiver<ClusterView> {
        self.shared.view.subscribe()
    }

    /// Returns the JobTracker to send calls to. Waits while no connection is up.
    pub async fn target(&self) -> Target {
        let mut view = self.watch();
        loop {
            if let Some(target) = view.borrow_and_update().target.clone() {
                return target;
            }
            view.changed().await.expect("self owns the sender");
        }
    }

    /// Returns the first configured JobTracker that is connected, for reading its local state. Falls back to
    /// any connected JobTracker, and waits while there is none.
    pub async fn configured_target(&self) -> Target {
        let target = self.target().await;
        let state = self.shared.state.lock();
        let configured = state.roster.first_configured().and_then(|address| state.target(address));
        configured.unwrap_or(target)
    }

    /// Waits until a JobTracker rejects the connection, and returns the error after a short delay in which
    /// another JobTracker may accept it.
    pub async fn rejection(&self) -> RpcError {
        let mut rejection = self.shared.rejection.subscribe();
        let error = rejection.wait_for(Option::is_some).await.expect("self owns the sender").clone();
        tokio::time::sleep(REJECTION_DELAY).await;
        error.expect("wait_for returned a value that is Some")
    }

    /// Returns all known addresses, for use in messages.
    pub fn addresses(&self) -> Vec<Address> {
        self.shared.state.lock().roster.addresses().cloned().collect()
    }

    /// Returns the reason that the JobTracker at `address` last gave for serving no clients.
    #[doc(hidden)]
    pub fn why_out_of_service(&self, address: &Address) -> Option<String> {
        self.shared.state.lock().out_of_service.get(address).cloned()
    }

    /// Whether the connected JobTrackers report that their cluster has no leader.
    #[doc(hidden)]
    pub fn is_leaderless(&self) -> bool {
        self.shared.state.lock().roster.is_leaderless()
    }

    /// Converts the status of a failed call. The connection is replaced if it is broken, or if its token was rejected and the
    /// token file has a new one. Both errors are retryable.
    #[doc(hidden)]
    pub fn report_failure(&self, target: &Target, status: Status) -> RpcError {
        if is_connection_lost(&status) {
            self.report_broken(target);
        }
        let error = RpcError::from_response(status);
        if error.is_denial() && self.token().bearer().is_ok_and(|bearer| bearer != target.connection.bearer) {
            self.report_broken(target);
            return RpcError { reason: Reason::NoJobTracker, ..error };
        }
        error
    }

    /// Reports a transport error on `target`. Its connection is closed and then re-established.
    pub fn report_broken(&self, target: &Target) {
        self.shared.change(|state| {
            let open = state.connections.get(&target.address);
            if open.is_some_and(|(_, connection)| connection.number == target.connection.number) {
                state.close(&target.address);
            }
        });
    }
}

impl State {
    fn target(&self, address: &Address) -> Option<Target> {
        let (channel, connection) = self.connections.get(address)?.clone();
        let leads = self.roster.leader().is_some_and(|leader| leader.address == *address);
        Some(Target { leads, address: address.clone(), channel, connection })
    }

    /// Closes the connection to `address` and wakes all callers that are waiting on it.
    fn close(&mut self, address: &Address) {
        if let Some((_, connection)) = self.connections.remove(address) {
            connection.closed.cancel();
        }
        self.roster.down(address);
    }
}

impl Shared {
    /// Applies `change` to the state, and notifies watchers if the target or the leader changed.
    fn change(&self, change: impl FnOnce(&mut State)) {
        let mut state = self.state.lock();
        change(&mut state);
        let view = self.current_view(&state);
        if let Some(id) = view.target.as_ref().and_then(|target| state.cluster_ids.get(&target.address)) {
            self.cluster_id.send_modify(|known| known.clone_from(id));
        }
        self.view.send_if_modified(|old| {
            let same_target = match (&old.target, &view.target) {
                (Some(old), Some(new)) => old.is_same(new) && old.leads == new.leads,
                (None, None) => true,
                (Some(_), None) | (None, Some(_)) => false,
            };
            let modified = !same_target || old.leader != view.leader;
            *old = view;
            modified
        });
    }

    fn current_view(&self, state: &State) -> ClusterView {
        let leader = state.roster.leader().cloned();
        let salt = usize::try_from(self.seed % 1024).expect("the remainder is less than 1024");
        let target = state.roster.choose(salt).and_then(|address| state.target(&address));
        ClusterView { target, leader }
    }

    /// Spawns a connection task for each address that has none.
    fn follow_all(self: &Arc<Shared>) {
        let mut state = self.state.lock();
        let known: Vec<Address> = state.roster.addresses().cloned().collect();
        for address in known {
            if state.followed.insert(address.clone()) {
                tokio::spawn(Arc::clone(self).follow(address));
            }
        }
    }

    async fn follow(self: Arc<Shared>, address: Address) {
        let seed =
            address.as_str().bytes().fold(self.seed, |seed, byte| seed.rotate_left(5) ^ u64::from(byte));
        let mut backoff = Backoff::seeded(seed);
        let mut pause = Duration::ZERO;
        let closed = self.closed.clone();
        let forever = async {
            loop {
                let traffic = Traffic::default();
                let connected = channel::connect(&self.config, &address, &traffic).await;
                let why = match connected {
                    Ok((channel, bearer)) => {
                        pause = Duration::ZERO;
                        self.follow_once(&address, channel, self.connection(bearer, traffic), &mut backoff)
                            .await
                    }
                    Err(error) => {
                        pause = match is_ordinary_failure(error.as_ref()) {
                            true => Duration::ZERO,
                            false => (2 * pause).clamp(HANDSHAKE_PAUSE_FIRST, HANDSHAKE_PAUSE_MAX),
                        };
                        self.on_connect_error(&address, error.as_ref())
                    }
                };
                raftsman_log::debug!(%address, %why, "connection to a JobTracker ended");
                self.change(|state| state.close(&address));
                tokio::time::sleep(backoff.next_delay()).await;
                self.pause_while_connected(pause).await;
            }
        };
        closed.run_until_cancelled(forever).await;
    }

    /// Waits for `pause`, or until no JobTracker is connected.
    async fn pause_while_connected(&self, pause: Duration) {
        if !pause.is_zero() {
            let mut view = self.view.subscribe();
            let disconnected = view.wait_for(|view| view.target.is_none());
            let _timed_out = tokio::time::timeout(pause, disconnected).await.is_err();
        }
    }

    /// Records why a connection could not be opened, and returns the reason.
    fn on_connect_error(&self, address: &Address, error: &(dyn std::error::Error + 'static)) -> String {
        self.state.lock().out_of_service.remove(address);
        let why = root_cause(error);
        if !is_ordinary_failure(error) {
            self.record_rejection(address, RpcError::not_applied(Reason::NoJobTracker, why.clone()));
        }
        format!("cannot connect: {why}")
    }

    /// Subscribes and processes updates until the connection ends. Returns the reason.
    async fn follow_once(
        self: &Arc<Shared>,
        address: &Address,
        channel: GrpcChannel,
        connection: Arc<Connection>,
        backoff: &mut Backoff,
    ) -> String {
        let mut client = LeadershipServiceClient::new(channel.clone());
        let mut stream = match subscribe(&mut client, SUBSCRIBE_TIMEOUT).await {
            Ok(stream) => stream,
            Err(status) => return self.on_subscribe_error(address, status),
        };
        let mut new = Some((channel, Arc::clone(&connection)));
        loop {
            let update = tokio::select! {
                update = stream.message() => update,
                () = tokio::time::sleep(FIRST_UPDATE_TIMEOUT), if new.is_some() => return "the subscription stalled".into(),
                () = connection.closed.cancelled() => return "the connection was closed after a failed call".into(),
                () = connection.check_requested.notified() => match check_health(&mut client, &connection).await {
                    Ok(()) => continue,
                    Err(status) => return format!("the health check failed: {status}"),
                },
            };
            match update {
                Ok(Some(update)) if self.is_own_cluster(address, &update) => {
                    self.apply_update(address, update, new.take())
                }
                Ok(Some(_)) => return "the JobTracker belongs to another cluster".into(),
                Ok(None) => return "the JobTracker ended the subscription".into(),
                // An error page shows only when its body is read.
                Err(status) if new.is_some() => return self.on_subscribe_error(address, status),
                Err(status) => return format!("the subscription failed: {status}"),
            }
            backoff.reset();
            self.follow_all();
        }
    }

    /// Records why a subscription could not be opened, and returns the reason.
    fn on_subscribe_error(&self, address: &Address, status: Status) -> String {
        let why = format!("cannot subscribe: {}", root_cause(&status));
        // This is HTTP/2's INADEQUATE_SECURITY error, which a TLS-only port returns.
        let is_plain = status.code() == Code::PermissionDenied && is_connection_lost(&status);
        let has_details = !status.details().is_empty();
        let error = RpcError::from_response(status);
        if is_plain {
            let text = format!("{address} accepts only TLS; use https://{address}");
            self.record_rejection(address, RpcError::not_applied(Reason::NoJobTracker, text));
        } else if error.is_denial() {
            self.record_rejection(address, error);
        } else if has_details || error.is_foreign() {
            self.state.lock().out_of_service.insert(address.clone(), error.message.clone());
            if error.is_foreign()
                && !error.is_retryable()
                && self.config.addresses == std::slice::from_ref(address)
            {
                self.record_rejection(address, RpcError { reason: Reason::NoJobTracker, ..error });
            } else if error.is_foreign() && self.state.lock().failure_log.allows() {
                raftsman_log::warn!(%address, fault = %error, "cannot connect to a JobTracker; retrying");
            }
        }
        why
    }

    /// Publishes a rejection, and logs it unless it repeats the previous one of this address.
    fn record_rejection(&self, address: &Address, rpc_error: RpcError) {
        let logged = self.state.lock().logged_rejections.insert(address.clone(), rpc_error.message.clone());
        if logged.as_ref() != Some(&rpc_error.message) {
            raftsman_log::warn!(fault = %rpc_error, "connection to a JobTracker was rejected");
        }
        self.rejection.send_if_modified(|last| {
            let is_new = last.as_ref().is_none_or(|last| last.message != rpc_error.message);
            if is_new {
                *last = Some(rpc_error);
            }
            is_new
        });
    }

    fn connection(&self, bearer: Bearer, traffic: Traffic) -> Arc<Connection> {
        let mut state = self.state.lock();
        state.connections_made += 1;
        let number = state.connections_made;
        Arc::new(Connection {
            number,
            bearer,
            traffic,
            check_requested: Notify::new(),
            closed: CancellationToken::new(),
        })
    }

    /// Whether the sender of this message belongs to the cluster of a configured address.
    fn is_own_cluster(&self, from: &Address, message: &pb::SubscribeResponse) -> bool {
        let mut state = self.state.lock();
        let configured =
            if state.roster.first_configured().is_some() { Configured::Up } else { Configured::Down };
        let is_own = state.clusters.accept(from, message, configured);
        if is_own {
            state.foreign.remove(from);
        } else if state.foreign.insert(from.clone()) {
            raftsman_log::warn!(
                address = %from,
                "ignoring an advertised address that does not lead to the configured cluster; check node.advertise_client"
            );
        }
        is_own
    }

    /// Applies a leadership update. `new` is set for the first message of a connection, which shows that the
    /// JobTracker is up.
    fn apply_update(
        &self,
        from: &Address,
        update: pb::SubscribeResponse,
        new: Option<(GrpcChannel, Arc<Connection>)>,
    ) {
        self.change(|state| {
            if let Some(new) = new {
                state.connections.insert(from.clone(), new);
                state.roster.up(from);
                state.out_of_service.remove(from);
                state.logged_rejections.remove(from);
                self.rejection.send_replace(None);
            }
            if self.config.addresses.contains(from) {
                for outdated in state.clusters.take_outdated() {
                    state.close(&outdated);
                }
            }
            if !update.cluster_id.is_empty() {
                state.cluster_ids.insert(from.clone(), update.cluster_id.clone());
            }
            state.roster.apply_update(from, update);
        });
    }
}

/// Returns the message of the innermost error.
fn root_cause(error: &(dyn std::error::Error + 'static)) -> String {
    let mut error = error;
    while let Some(cause) = error.source() {
        error = cause;
    }
    error.to_string()
}

/// Returns whether this is an ordinary connection failure, as opposed to a TLS or token misconfiguration.
fn is_ordinary_failure(error: &(dyn std::error::Error + 'static)) -> bool {
    let mut chain = std::iter::successors(Some(error), |error| error.source());
    !chain.any(|error| match error.downcast_ref::<io::Error>() {
        Some(error) => error.get_ref().is_some_and(|inner| inner.is::<ConnectionSecurityError>()),
        None => error.is::<TokenError>(),
    })
}

/// Fails if the JobTracker neither accepts a subscription in time nor sends other data.
async fn check_health(
    client: &mut LeadershipServiceClient<GrpcChannel>,
    connection: &Connection,
) -> Result<(), Status> {
    let traffic = &connection.traffic;
    let enough = traffic.received_bytes() + PROGRESS_BYTES_MIN;
    match connection
        .closed
        .run_until_cancelled(subscribe(client, SUBSCRIBE_TIMEOUT + traffic.upload_time()))
        .await
    {
        Some(Err(status)) if status.code() != Code::DeadlineExceeded || traffic.received_bytes() < enough => {
            Err(status)
        }
        Some(_) | None => Ok(()),
    }
}

/// Subscribes to leadership updates. A healthy JobTracker responds immediately.
async fn subscribe(
    client: &mut LeadershipServiceClient<GrpcChannel>,
    timeout: Duration,
) -> Result<Streaming<pb::SubscribeResponse>, Status> {
    match tokio::time::timeout(timeout, client.subscribe(pb::SubscribeRequest {})).await {
        Ok(Ok(response)) => Ok(response.into_inner()),
        Ok(Err(status)) => Err(status),
        Err(_) => Err(Status::deadline_exceeded(format!("no response within {timeout:?}"))),
    }
}

#[cfg(any(test, feature = "test-support"))]
pub mod testing;
#[cfg(test)]
mod tests;
