//! The options with which a node is started.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use raftsman_domain::Kind;
use raftsman_net::listener::Network;
use raftsman_net::tls;
use raftsman_raft::RaftConfig;
use raftsman_state_machine::schema::stats::MINUTE;
use raftsman_storage::FlushPolicy;

use crate::leader::QueueCapacities;
use crate::node_state::alarm_options::AlarmOptions;
use crate::node_state::backups::BackupOptions;
use crate::node_state::outboxes::OutboxOptions;
#[cfg(feature = "server")]
use crate::node_state::sso_options::SsoOptions;

/// The options with which a node is started.
#[derive(Clone, Debug)]
pub struct NodeOptions {
    pub name: String,
    pub data_dir: PathBuf,
    /// The listening address for clients. Port 0 selects a free port.
    pub listen_client: String,
    /// The listening address for other JobTrackers. Port 0 selects a free port.
    pub listen_peer: String,
    /// The address at which other JobTrackers reach this node, if it differs from the listening address.
    pub advertise_peer: Option<String>,
    pub advertise_client: Option<String>,
    /// Host names under which browsers may reach the client port, in addition to the node's own.
    pub hosts: Vec<String>,
    /// The peer addresses of the cluster's initial members, for `cluster init`.
    pub join: Vec<String>,
    /// Whether the node would create a cluster of its own after losing its disk, so that it must stay alone.
    pub single: bool,
    pub raft: RaftConfig,
    pub flush: FlushPolicy,
    pub queue_capacities: QueueCapacities,
    pub sessions: SessionTimes,
    /// Below this percentage of free disk space, submissions and log lines are rejected.
    pub disk_free_min_percent: u64,
    pub alarms: AlarmOptions,
    /// Scheduled backups, if they are enabled.
    pub backup: Option<BackupOptions>,
    pub outboxes: Vec<OutboxOptions>,
    pub connections: ConnectionLimits,
    /// How long a request body may stall.
    pub body_timeout: Duration,
    /// Proxies whose `X-Forwarded-For` names the client.
    pub trusted_proxies: Vec<Network>,
    /// Whether `cluster init` needs no token over a direct loopback connection.
    pub init_from_loopback: bool,
    pub tls: TlsOptions,
    /// Whether callers must present a token.
    pub tokens: bool,
    /// Single sign-on, which requires `tokens`.
    #[cfg(feature = "server")]
    pub sso: Option<SsoOptions>,
    /// Whether `/metrics` can be read without a token.
    pub open_metrics: bool,
    /// The job kinds whose payload is run as a script. Submitting one requires an admin token or a token that
    /// lists the kind.
    pub script_kinds: Vec<Kind>,
    /// How long shutdown waits for in-flight requests.
    pub drain: Duration,
    /// The interval between time series rows. It is one minute except in tests.
    pub stats_every: Duration,
    /// The OTLP endpoint for traces, such as `http://collector:4318`. If it is empty, the `OTEL_*`
    /// environment variables apply.
    pub otlp_endpoint: String,
}

/// The TLS modes and certificates of both ports.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TlsOptions {
    /// The mode of the client port, which also applies to connections to other JobTrackers' client ports.
    pub clients: tls::Mode,
    /// The mode of the peer port.
    pub peers: tls::Mode,
    pub files: tls::Files,
    /// The files for the peer port, if it does not use `files`.
    pub peer_files: Option<tls::Files>,
    /// The certificate names that identify a peer as a JobTracker.
    pub names: tls::Names,
}

/// The connection limits of the client port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConnectionLimits {
    /// The maximum number of open connections. Further connections wait.
    pub max: usize,
    /// How long a connection may take to send its request headers.
    pub head_timeout: Duration,
}

impl Default for ConnectionLimits {
    fn default() -> ConnectionLimits {
        ConnectionLimits { max: 20_000, head_timeout: Duration::from_secs(10) }
    }
}

/// The heartbeat interval and timeouts of TaskTracker sessions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SessionTimes {
    pub heartbeat: Duration,
    pub stop_working_after: Duration,
    pub reclaim_after: Duration,
    pub out_of_contact_max: Duration,
    pub terminate_grace: Duration,
}

impl Default for SessionTimes {
    fn default() -> SessionTimes {
        SessionTimes {
            heartbeat: Duration::from_secs(1),
            stop_working_after: Duration::from_secs(7),
            reclaim_after: Duration::from_secs(10),
            out_of_contact_max: Duration::from_secs(60),
            terminate_grace: Duration::from_secs(10),
        }
    }
}

impl NodeOptions {
    /// Builds the member record for a cluster that is created offline. The node fills in any address that is left open once
    /// it runs.
    #[cfg(feature = "server")]
    pub(crate) fn member_record(&self) -> raftsman_storage::Node {
        raftsman_storage::Node {
            name: self.name.clone(),
            peer_addr: self.advertise_peer.as_ref().unwrap_or(&self.listen_peer).clone(),
            client_addr: self.advertise_client.as_ref().unwrap_or(&self.listen_client).clone(),
        }
    }

    /// Describes each port through which other hosts have unrestricted access.
    pub fn open_ports(&self) -> Vec<&'static str> {
        let is_reached = |listen: &str| listen.parse::<SocketAddr>().is_ok_and(|at| !at.ip().is_loopback());
        let client = is_reached(&self.listen_client) && !self.tokens;
        let peer = is_reached(&self.listen_peer) && self.tls.peers != tls::Mode::Require;
        let client = client.then_some(
            "the client port requires no authentication, so any host that reaches it has full \
             access (set `auth.mode` to `token`)",
        );
        let peer = peer.then_some(
            "the peer port accepts plain text, so any host that reaches it controls the cluster \
         (set `tls.peer_mode` to `require`)",
        );
        client.into_iter().chain(peer).collect()
    }

    /// Returns the default options, with free ports on the loopback interface.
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
            single: false,
            raft: RaftConfig::default(),
            flush: FlushPolicy::default(),
            queue_capacities: QueueCapacities::default(),
            sessions: SessionTimes::default(),
            disk_free_min_percent: 10,
            alarms: AlarmOptions::default(),
            backup: None,
            outboxes: Vec::new(),
            connections: ConnectionLimits::default(),
            body_timeout: Duration::from_secs(10),
            trusted_proxies: Vec::new(),
            init_from_loopback: true,
            tls: TlsOptions { names: tls::Names::default().and_members(), ..TlsOptions::default() },
            tokens: false,
            #[cfg(feature = "server")]
            sso: None,
            open_metrics: false,
            script_kinds: Vec::new(),
            drain: Duration::from_secs(25),
            stats_every: MINUTE.into(),
            otlp_endpoint: String::new(),
        }
    }
}
