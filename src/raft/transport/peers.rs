//! Manages the connections to other JobTrackers and runs calls over them: deadlines, identity metadata, clock
//! readings and error classification.
//!
//! Each kind of traffic has its own lazily opened, persistent connection, so a heartbeat or a vote never
//! waits behind a snapshot. A failed call is classified as unreachable, timed out, or failed with an error.
//! `network` maps these to openraft's errors.

use std::collections::BTreeMap;
use std::future::Future;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use raftsman_domain::{Clock, Timestamp};
use raftsman_net::tls;
use raftsman_protocol::FRAME_BYTES;
use raftsman_storage::NodeId;
use tokio::sync::watch;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Request, Response, Status};

use super::convert::MalformedMessage;
use super::dial::{Connector, Dial, DialError};
use super::outages::Outages;
use super::round_trips::RoundTrips;
use crate::clock::{LocalTime, MajorityClock, Skew};
use crate::identity::PeerIdentity;
use crate::pb;
use crate::pb::peer_service_client::PeerServiceClient;

/// The maximum message size in both directions. It is many times the size of an append, which the log store's
/// read limit bounds.
pub(crate) const MESSAGE_BYTES_MAX: usize = 64 << 20;
/// A peer that disappears without closing its connection is detected after the sum of these two durations.
pub(crate) const KEEPALIVE: Duration = Duration::from_secs(1);
pub(crate) const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(2);
/// The HTTP/2 flow control windows. They are large enough that appends and snapshots do not stall on them.
pub(crate) const STREAM_WINDOW_BYTES: u32 = 4 << 20;
pub(crate) const CONNECTION_WINDOW_BYTES: u32 = 8 << 20;

/// How long a node that is about to join counts as a peer: long enough for its membership entry to arrive.
const JOINING_PEER_TTL: Duration = Duration::from_secs(60);

/// A placeholder URI. The connector ignores it, because each channel has its own address.
const ORIGIN: &str = "http://peer.raftsman";

/// The kind of traffic that a connection carries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ConnectionKind {
    Append,
    /// Heartbeats, votes and other latency-sensitive calls.
    Control,
    Snapshot,
    Forward,
    Watch,
}

pub(crate) type PeerClient = PeerServiceClient<Channel>;

/// The reason why a call to a peer failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum CallError {
    /// The connection failed, or the peer rejected this node or has stopped. An immediate retry would not
    /// help.
    #[error("node {to} is unreachable: {reason}")]
    Unreachable { to: NodeId, reason: String },
    #[error("node {to} did not respond within {after:?}")]
    Timeout { to: NodeId, after: Duration },
    #[error("node {to} returned an error: {reason}")]
    Failed { to: NodeId, reason: String },
}

impl CallError {
    /// Formats the error for a peer that is known only by its address.
    pub fn describe_at(&self, address: &str) -> String {
        match self {
            CallError::Timeout { after, .. } => format!("{address} did not respond within {after:?}"),
            CallError::Failed { reason, .. } if reason.starts_with(Code::Unimplemented.description()) => {
                format!(
                    "cannot use the node at {address}: this is not a peer port; use its peer address, not its client address"
                )
            }
            CallError::Unreachable { reason, .. } | CallError::Failed { reason, .. } => {
                format!("cannot use the node at {address}: {reason}")
            }
        }
    }
}

/// A response that carries its sender's wall clock.
pub(crate) trait Timestamped {
    fn wall_ms(&self) -> u64;
}

macro_rules! stamped {
    ($($response:ident),* $(,)?) => {
        $(impl Timestamped for pb::$response {
            fn wall_ms(&self) -> u64 {
                self.wall_ms
            }
        })*
    };
}

stamped!(
    AnnounceResponse,
    AppendResponse,
    CheckRepairResponse,
    ForwardResponse,
    HandshakeResponse,
    InstallSnapshotResponse,
    PeerStatusResponse,
    PreVoteResponse,
    ReadIndexResponse,
    StandingResponse,
    TransferLeaderResponse,
    VoteResponse,
    WatchResponse,
);

/// This node's connections to its peers, and the clock readings and round trips measured on them.
#[derive(Debug)]
pub(crate) struct Peers {
    pub(crate) identity: Arc<PeerIdentity>,
    pub(crate) clock: MajorityClock,
    /// The local wall clock and monotonic clock.
    pub(crate) local_clock: Arc<dyn Clock>,
    pub(crate) round_trips: Mutex<RoundTrips>,
    outages: Mutex<Outages>,
    dial: Arc<dyn Dial>,
    table: Mutex<PeerTable>,
}

#[derive(Debug, Default)]
struct PeerTable {
    /// The current address of each member. It overrides the address that a caller passes, which may be
    /// outdated.
    addresses: BTreeMap<NodeId, String>,
    /// The addresses in the membership, which lag behind announced ones.
    recorded: BTreeMap<NodeId, String>,
    channels: BTreeMap<(NodeId, ConnectionKind), (String, Channel)>,
    /// The addresses of nodes that are about to join, each with its expiry time.
    expected: BTreeMap<String, Instant>,
}

impl Peers {
    pub(crate) fn new(
        identity: Arc<PeerIdentity>,
        local_clock: Arc<dyn Clock>,
        dial: Arc<dyn Dial>,
    ) -> Arc<Peers> {
        let clock = MajorityClock::new(identity.id);
        Arc::new(Peers {
            identity,
            clock,
            local_clock,
            round_trips: Mutex::default(),
            outages: Mutex::default(),
            dial,
            table: Mutex::default(),
        })
    }

    pub(crate) fn wall_ms(&self) -> u64 {
        self.local_clock.wall().as_millis()
    }

    fn local_time(&self) -> LocalTime {
        LocalTime { wall: self.local_clock.wall(), monotonic: self.local_clock.monotonic() }
    }

    pub(crate) fn now(&self) -> Timestamp {
        self.clock.now(self.local_time())
    }

    pub(crate) fn majority_clock_time(&self) -> Option<Timestamp> {
        self.clock.majority_time(self.local_time())
    }

    pub(crate) fn skews(&self) -> Vec<Skew> {
        self.clock.skews(self.local_time())
    }

    /// Returns the dialer, for checking whether a peer's port accepts connections.
    pub(crate) fn dialer(&self) -> Arc<dyn Dial> {
        self.dial.clone()
    }

    pub(crate) fn client(&self, to: NodeId, address: &str, kind: ConnectionKind) -> PeerClient {
        with_size_limits(PeerServiceClient::new(self.channel(to, address, kind)))
    }

    /// Returns a client on a new connection that is not cached, for an address that may not belong to a
    /// member.
    pub(crate) fn uncached_client(&self, address: &str) -> PeerClient {
        with_size_limits(PeerServiceClient::new(self.connect(address)))
    }

    fn channel(&self, to: NodeId, address: &str, kind: ConnectionKind) -> Channel {
        let mut table = self.table.lock();
        let PeerTable { addresses, channels, .. } = &mut *table;
        let address = addresses.get(&to).map_or(address, String::as_str);
        match channels.get(&(to, kind)) {
            Some((connected, channel)) if connected == address => channel.clone(),
            _ => {
                let channel = self.connect(address);
                channels.insert((to, kind), (address.to_owned(), channel.clone()));
                channel
            }
        }
    }

    /// Returns a member's current address, or `address` if the member is unknown.
    pub(crate) fn address(&self, of: NodeId, address: &str) -> String {
        self.table.lock().addresses.get(&of).map_or(address, String::as_str).to_owned()
    }

    /// Overrides the address that the membership records for a member.
    pub(crate) fn set_address(&self, member: NodeId, address: &str) {
        self.table.lock().addresses.insert(member, address.to_owned());
    }

    fn connect(&self, address: &str) -> Channel {
        Endpoint::from_static(ORIGIN)
            .http2_keep_alive_interval(KEEPALIVE)
            .keep_alive_timeout(KEEPALIVE_TIMEOUT)
            .keep_alive_while_idle(true)
            .initial_stream_window_size(STREAM_WINDOW_BYTES)
            .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
            .max_frame_size(FRAME_BYTES)
            .connect_with_connector_lazy(Connector::new(self.dial.clone(), address))
    }

    /// Replaces the member addresses, and drops the connections to non-members.
    pub(crate) fn set_members(&self, addresses: BTreeMap<NodeId, String>) {
        self.round_trips.lock().retain(|id| addresses.contains_key(id));
        self.outages.lock().retain(|id| addresses.contains_key(id));
        let mut table = self.table.lock();
        table.channels.retain(|(id, _), _| addresses.contains_key(id));
        // An announced address stays in use until the membership changes that member's address.
        let current = |(id, recorded): (&NodeId, &String)| {
            let announced = table.addresses.get(id).filter(|_| table.recorded.get(id) == Some(recorded));
            (*id, announced.unwrap_or(recorded).clone())
        };
        table.addresses = addresses.iter().map(current).collect();
        table.recorded = addresses;
    }

    /// Registers the addresses of nodes that are about to join.
    pub(crate) fn expect_joining(&self, addresses: Vec<String>) {
        let (now, mut table) = (self.local_clock.monotonic(), self.table.lock());
        table.expected.retain(|_, until| *until > now);
        table.expected.extend(addresses.into_iter().map(|address| (address, now + JOINING_PEER_TTL)));
    }

    /// Returns the addresses of the members and of the nodes that are about to join.
    pub(crate) fn addresses(&self) -> Vec<String> {
        let (now, table) = (self.local_clock.monotonic(), self.table.lock());
        let expected = table.expected.iter().filter(|(_, until)| **until > now).map(|(address, _)| address);
        table.addresses.values().chain(expected).cloned().collect()
    }

    pub(crate) fn is_member(&self, node: NodeId) -> bool {
        self.table.lock().addresses.contains_key(&node)
    }

    /// Wraps a message in a request with this node's identity metadata.
    pub(crate) fn request<T>(&self, to: NodeId, message: T) -> Request<T> {
        let mut request = Request::new(message);
        self.identity.envelope(to).write(request.metadata_mut());
        request
    }

    /// Runs a call with a deadline, and records the clock reading in its response.
    pub(crate) async fn call<T: Timestamped>(
        &self,
        to: NodeId,
        deadline: Duration,
        call: impl Future<Output = Result<Response<T>, Status>>,
    ) -> Result<T, CallError> {
        let result = tokio::time::timeout(deadline, call).await;
        self.finish_call(to, result.map_err(|_| CallError::Timeout { to, after: deadline })?)
    }

    /// Like [`Peers::call`], for a long-running call. The deadline restarts on each `progress` signal and
    /// when that channel closes.
    pub(crate) async fn call_with_idle_timeout<T: Timestamped>(
        &self,
        to: NodeId,
        deadline: Duration,
        mut progress: watch::Receiver<()>,
        call: impl Future<Output = Result<Response<T>, Status>>,
    ) -> Result<T, CallError> {
        tokio::pin!(call);
        let result = loop {
            tokio::select! {
                result = &mut call => break Ok(result),
                progressed = tokio::time::timeout(deadline, progress.changed()) => match progressed {
                    Ok(Ok(())) => {}
                    Ok(Err(_)) => break tokio::time::timeout(deadline, &mut call).await,
                    Err(stalled) => break Err(stalled),
                },
            }
        };
        self.finish_call(to, result.map_err(|_| CallError::Timeout { to, after: deadline })?)
    }

    fn finish_call<T: Timestamped>(
        &self,
        to: NodeId,
        result: Result<Response<T>, Status>,
    ) -> Result<T, CallError> {
        let response = result.map_err(|status| CallError::from_status(to, &status))?.into_inner();
        self.record_clock(to, &response);
        Ok(response)
    }

    /// Logs a failed call to a member, unless its outage was logged recently.
    pub(crate) fn log_failure(&self, to: NodeId, error: &CallError) {
        let outage = self.outages.lock().record_failure(to, self.local_clock.monotonic());
        if let Some(outage) = outage {
            let (address, seconds) = (self.address(to, ""), outage.as_secs());
            raftsman_log::warn!(%address, "calls to a member have been failing for {seconds} s: {error}");
        }
    }

    /// Logs the end of a member's outage.
    pub(crate) fn log_success(&self, to: NodeId) {
        if self.outages.lock().record_success(to, self.local_clock.monotonic()) {
            raftsman_log::info!(address = %self.address(to, ""), "node {to} responds again");
        }
    }

    pub(crate) fn record_clock(&self, from: NodeId, response: &impl Timestamped) {
        self.clock.record_reading(
            from,
            Timestamp::from_millis(response.wall_ms()),
            self.local_clock.monotonic(),
        );
    }
}

fn with_size_limits(client: PeerClient) -> PeerClient {
    client.max_decoding_message_size(MESSAGE_BYTES_MAX).max_encoding_message_size(MESSAGE_BYTES_MAX)
}

impl CallError {
    /// Classifies a gRPC status. Connection failures are found in its source chain. A peer that rejects the
    /// identity metadata or has stopped also counts as unreachable, because an immediate retry would not
    /// help.
    pub(crate) fn from_status(to: NodeId, status: &Status) -> CallError {
        if let Some(error) = dial_error(status) {
            return CallError::Unreachable { to, reason: error.to_string() };
        }
        if tls::is_certificate_rejected(status) {
            let reason = "it rejected this node's certificate; see its log for the reason".to_owned();
            return CallError::Unreachable { to, reason };
        }
        match status.code() {
            Code::FailedPrecondition | Code::Aborted => {
                CallError::Unreachable { to, reason: status.message().to_owned() }
            }
            _ => CallError::Failed { to, reason: format!("{}: {}", status.code(), status.message()) },
        }
    }

    pub(crate) fn malformed(to: NodeId, malformed: &MalformedMessage) -> CallError {
        CallError::Failed { to, reason: malformed.to_string() }
    }
}

fn dial_error(status: &Status) -> Option<&DialError> {
    let mut source = std::error::Error::source(status);
    while let Some(error) = source {
        if let Some(found) = error.downcast_ref::<DialError>() {
            return Some(found);
        }
        source = error.source();
    }
    None
}

#[cfg(test)]
mod tests {
    use raftsman_domain::SystemClock;
    use raftsman_storage::Node;

    use super::*;
    use crate::TcpDial;

    const DEADLINE: Duration = Duration::from_secs(2);
    const STEP: Duration = Duration::from_millis(100);

    /// Runs a call that reports progress `steps` times and then either completes or stalls.
    async fn call(steps: u32, ends: bool) -> Result<pb::StandingResponse, CallError> {
        let identity = PeerIdentity::new(1, Node::default(), None, Box::new(|_| Ok(())));
        let peers = Peers::new(identity, Arc::new(SystemClock), Arc::new(TcpDial));
        let (moves, progress) = watch::channel(());
        let call = async move {
            for _ in 0..steps {
                tokio::time::sleep(STEP).await;
                moves.send_replace(());
            }
            if !ends {
                std::future::pending::<()>().await;
            }
            Ok(Response::new(pb::StandingResponse::default()))
        };
        peers.call_with_idle_timeout(2, DEADLINE, progress, call).await
    }

    #[test]
    fn rejected_certificate_is_reported_clearly() {
        let alert = std::io::Error::other("received fatal alert: UnknownCA");
        let error = CallError::from_status(2, &Status::from_error(Box::new(alert)));
        let message = error.describe_at("n2:5871");
        assert_eq!(
            message,
            "cannot use the node at n2:5871: it rejected this node's certificate; see its log for \
         the reason"
        );
    }

    /// A total deadline would make it impossible to send snapshots of more than 100 GB.
    #[tokio::test]
    async fn call_does_not_time_out_while_it_makes_progress() {
        let (progressing, stalled) = tokio::join!(call(25, true), call(1, false));
        progressing.expect("a call that makes progress must outlive the deadline");
        let stalled = stalled.expect_err("a stalled call must time out");
        assert!(matches!(stalled, CallError::Timeout { after, .. } if after == DEADLINE), "{stalled}");
    }
}
