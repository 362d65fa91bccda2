//! How a node is run.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use crate::domain::Kind;
use crate::jobtracker::alarm::AlarmOptions;
use crate::jobtracker::leader::LaneBytes;
use crate::machine::stats::MINUTE;
use crate::ports::Network;
use crate::raft::RaftConfig;
use crate::store::FlushPolicy;
use crate::tls;

/// How a node is run.
#[derive(Clone, Debug)]
pub struct NodeOptions {
    pub name: String,
    pub data_dir: PathBuf,
    /// Where clients connect; port 0 takes any.
    pub listen_client: String,
    /// Where the other JobTrackers connect; port 0 takes any.
    pub listen_peer: String,
    /// How the others reach this node, if not by what it listens on.
    pub advertise_peer: Option<String>,
    pub advertise_client: Option<String>,
    /// Names by which browsers may reach the client port, beside those that the node has anyway.
    pub hosts: Vec<String>,
    /// Peer addresses of the cluster's first members, for `cluster init`.
    pub join: Vec<String>,
    pub raft: RaftConfig,
    pub flush: FlushPolicy,
    pub lanes: LaneBytes,
    pub sessions: SessionTimes,
    /// Below this, submits and logs are refused.
    pub disk_free_min_percent: u64,
    pub alarms: AlarmOptions,
    pub connections: ConnectionLimits,
    /// How long a request body may stall.
    pub body_timeout: Duration,
    /// Proxies whose `X-Forwarded-For` names the client.
    pub trusted_proxies: Vec<Network>,
    /// Whether `cluster init` needs no token over a direct loopback connection.
    pub init_from_loopback: bool,
    pub tls: TlsOptions,
    /// Whether callers must show a token.
    pub tokens: bool,
    /// Whether `/metrics` is there for everybody.
    pub open_metrics: bool,
    /// Kinds that run what they are given: whoever submits one must have a token that names it.
    pub script_kinds: Vec<Kind>,
    /// How long a stop waits for the answers to calls under way.
    pub drain: Duration,
    /// How often the series get rows: a minute, but for tests.
    pub stats_every: Duration,
    /// Who is told of traces, such as `http://collector:4318`; empty is nobody.
    pub otlp_endpoint: String,
}

/// Who is spoken to in TLS, and by which certificates.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TlsOptions {
    /// On the client port, and between JobTrackers there.
    pub clients: tls::Mode,
    /// On the peer port.
    pub peers: tls::Mode,
    pub files: tls::Files,
    /// For the peer port, if it does not use `files`.
    pub peer_files: Option<tls::Files>,
    /// The names by which JobTrackers know each other.
    pub names: tls::Names,
}

/// What the client port takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConnectionLimits {
    /// Connections at a time; who comes later waits.
    pub max: usize,
    /// How long a connection may take to say what it wants.
    pub head_within: Duration,
}

impl Default for ConnectionLimits {
    fn default() -> ConnectionLimits {
        ConnectionLimits { max: 20_000, head_within: Duration::from_secs(10) }
    }
}

/// What TaskTrackers are told, and when they count as gone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SessionTimes {
    pub heartbeat: Duration,
    pub stop_working_after: Duration,
    pub reclaim_after: Duration,
    pub terminate_grace: Duration,
}

impl Default for SessionTimes {
    fn default() -> SessionTimes {
        SessionTimes {
            heartbeat: Duration::from_secs(1),
            stop_working_after: Duration::from_secs(7),
            reclaim_after: Duration::from_secs(10),
            terminate_grace: Duration::from_secs(10),
        }
    }
}

impl NodeOptions {
    /// Why other machines may do anything here, for each port by which they may.
    pub fn open_ports(&self) -> Vec<&'static str> {
        let is_reached = |listen: &str| listen.parse::<SocketAddr>().is_ok_and(|at| !at.ip().is_loopback());
        let client = is_reached(&self.listen_client) && !self.tokens;
        let peer = is_reached(&self.listen_peer) && self.tls.peers != tls::Mode::Require;
        let client = client
            .then_some("callers are not asked who they are: whoever reaches the client port may do anything");
        let peer = peer.then_some("the peer port takes plain text: whoever reaches it owns the cluster");
        client.into_iter().chain(peer).collect()
    }

    /// A node with the defaults, on any free ports of loopback.
    pub fn on_loopback(name: impl Into<String>, data_dir: impl Into<PathBuf>) -> NodeOptions {
        NodeOptions {
            name: name.into(),
            data_dir: data_dir.into(),
            listen_client: "127.0.0.1:0".into(),
            listen_peer: "127.0.0.1:0".into(),
            advertise_peer: None,
            advertise_client: None,
            hosts: Vec::new(),
            join: Vec::new(),
            raft: RaftConfig::default(),
            flush: FlushPolicy::default(),
            lanes: LaneBytes::default(),
            sessions: SessionTimes::default(),
            disk_free_min_percent: 10,
            alarms: AlarmOptions::default(),
            connections: ConnectionLimits::default(),
            body_timeout: Duration::from_secs(10),
            trusted_proxies: Vec::new(),
            init_from_loopback: true,
            tls: TlsOptions { names: tls::Names::default().and_members(), ..TlsOptions::default() },
            tokens: false,
            open_metrics: false,
            script_kinds: Vec::new(),
            drain: Duration::from_secs(25),
            stats_every: MINUTE.into(),
            otlp_endpoint: String::new(),
        }
    }
}
