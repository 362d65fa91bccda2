//! Converts validated settings to the options with which a node starts.

use std::net::SocketAddr;
use std::path::PathBuf;

use raftsman_domain::Kind;
use raftsman_net::tls::{Files, Names};
use raftsman_raft::RaftConfig;
use raftsman_state_machine::schema::stats::MINUTE;
use raftsman_storage::FlushPolicy;

use super::{AuthMode, Config, alarms, backup, outbox, sso};
use crate::leader::QueueCapacities;
use crate::single_node::FirstToken;
use crate::{ConnectionLimits, NodeOptions, SessionTimes, TlsOptions};

impl Config {
    fn tls_options(&self) -> TlsOptions {
        let (tls, node) = (&self.tls, &self.node);
        let given = |path: &PathBuf| (!path.as_os_str().is_empty()).then(|| path.clone());
        let joined = node.join.iter().chain([&node.advertise]).map(String::as_str);
        let names = match tls.peer_names.is_empty() {
            true => Names::of(joined).and_members(),
            false => Names::of(tls.peer_names.iter().map(String::as_str)),
        };
        let files = Files { ca: given(&tls.ca_file), cert: given(&tls.cert_file), key: given(&tls.key_file) };
        let peer_files = Files {
            ca: given(&tls.peer_ca_file).or_else(|| files.ca.clone()),
            cert: given(&tls.peer_cert_file).or_else(|| files.cert.clone()),
            key: given(&tls.peer_key_file).or_else(|| files.key.clone()),
        };
        let peer_files = (peer_files != files).then_some(peer_files);
        TlsOptions { clients: tls.client_mode, peers: tls.peer_mode, files, peer_files, names }
    }

    /// Returns the source of the first admin token, if one is set.
    pub fn first_token(&self) -> Option<FirstToken> {
        let file = Some(&self.auth.first_token_file).filter(|path| !path.as_os_str().is_empty());
        self.auth.first_token.0.clone().map(FirstToken::Text).or(file.cloned().map(FirstToken::File))
    }

    /// Converts the settings to node options. `host` is the node's name if `node.name` is empty.
    pub fn node_options(&self, host: &str) -> NodeOptions {
        let given = |text: &String| (!text.is_empty()).then(|| text.clone());
        let (node, raft, scheduler) = (&self.node, &self.raft, &self.scheduler);
        let on_host = |listen: SocketAddr| {
            (node.single && listen.ip().is_unspecified()).then(|| format!("{host}:{}", listen.port()))
        };
        NodeOptions {
            name: given(&node.name).unwrap_or_else(|| host.to_owned()),
            data_dir: node.data_dir.clone(),
            listen_client: self.listen.client.to_string(),
            listen_peer: self.listen.peer.to_string(),
            advertise_peer: given(&node.advertise).or_else(|| on_host(self.listen.peer)),
            advertise_client: given(&node.advertise_client).or_else(|| on_host(self.listen.client)),
            hosts: self.listen.hosts.clone(),
            join: node.join.clone(),
            single: node.single,
            raft: RaftConfig {
                heartbeat: raft.heartbeat,
                election_timeout_min: raft.election_timeout_min,
                election_timeout_max: raft.election_timeout_max,
                snapshot_timeout: raft.snapshot_timeout,
                snapshot_entries: raft.snapshot_entries,
                keep_entries: raft.keep_entries,
                fast_failover: raft.fast_failover,
                fast_failover_step: raft.fast_failover_step,
                promote_lag_max: raft.promote_lag_max,
                repair_timeout: raft.repair_timeout,
            },
            flush: FlushPolicy {
                seal_bytes: self.storage.write_buffer_bytes.as_usize(),
                seal_age: self.storage.write_buffer_age.into(),
                flush_bytes: self.storage.flush_bytes.as_usize(),
            },
            stats_every: MINUTE.into(),
            queue_capacities: QueueCapacities {
                completion: self.limits.queue_completion_bytes.as_usize(),
                request: self.limits.queue_request_bytes.as_usize(),
                log: self.limits.queue_log_bytes.as_usize(),
            },
            sessions: SessionTimes {
                heartbeat: scheduler.session_heartbeat.into(),
                stop_working_after: scheduler.stop_working_after.into(),
                reclaim_after: scheduler.reclaim_after.into(),
                out_of_contact_max: scheduler.out_of_contact_max.into(),
                terminate_grace: scheduler.terminate_grace.into(),
            },
            disk_free_min_percent: self.limits.disk_free_min_percent,
            alarms: alarms::options(self),
            backup: backup::options(&self.backup),
            outboxes: outbox::options(&self.outbox),
            connections: ConnectionLimits {
                max: usize::try_from(self.listen.connections_max).unwrap_or(usize::MAX),
                head_timeout: self.listen.head_timeout.into(),
            },
            body_timeout: self.listen.body_timeout.into(),
            trusted_proxies: self.listen.trusted_proxies.iter().flat_map(|proxy| proxy.parse()).collect(),
            init_from_loopback: self.auth.init_from_loopback,
            drain: scheduler.drain_timeout.into(),
            otlp_endpoint: self.telemetry.otlp_endpoint.clone(),
            tls: self.tls_options(),
            tokens: self.auth.mode == AuthMode::Token,
            sso: sso::options(&self.sso),
            open_metrics: self.auth.open_metrics,
            script_kinds: self.auth.script_kinds.iter().flat_map(Kind::new).collect(),
        }
    }
}
