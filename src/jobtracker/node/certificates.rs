//! Loads a JobTracker's TLS files for both ports, and reports on the certificates that are in use.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use raftsman_domain::Timestamp;
use raftsman_net::rejection_log::RejectionLog;
use raftsman_net::tls::{self, ActiveCertificate, Dialer, Files, Mode, Names, Port, TlsError};

use super::{JobTracker, NodeOptions};

/// The files are checked this often even without new connections, so that a failed renewal is logged.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// The listeners and the dialer that present a certificate. Clones share their state.
#[derive(Clone, Debug)]
pub(crate) struct Certificates {
    pub(crate) client_port: Port,
    pub(crate) peer_port: Port,
    peer_dialer: Dialer,
    /// The result of the last check, because local alarms must not wait for a disk.
    periods: Arc<Mutex<Vec<Range<Timestamp>>>>,
}

/// The status of one port's certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CertificateStatus {
    /// `client` or `peer`.
    pub(crate) port: &'static str,
    /// The days until the certificate in use expires. That certificate may be older than the files.
    pub(crate) days_left: Option<u32>,
    /// No CA in the port's CA file issued the certificate in use.
    pub(crate) has_unknown_issuer: bool,
    /// Why the current files cannot be used, or why peers would reject them.
    pub(crate) problem: Option<String>,
}

impl NodeOptions {
    /// Loads the TLS files in the same way as a starting node. Returns the problems that would not prevent a
    /// start.
    ///
    /// # Errors
    /// Fails if the node cannot start with these files.
    pub fn check_tls_files(&self) -> Result<Vec<String>, TlsError> {
        Dialer::of(self.tls.clients, &self.tls.files, self.tokens)?;
        let (address, names) = (self.advertise_peer.clone(), self.tls.names.clone());
        let certificates = Certificates::load(self, peer_dialer(self)?, address, names, &Arc::default())?;
        Ok(certificates.peer_status().and_then(|status| status.problem).into_iter().collect())
    }

    fn peer_files(&self) -> &Files {
        self.tls.peer_files.as_ref().unwrap_or(&self.tls.files)
    }
}

/// Creates the dialer for connections to other JobTrackers.
///
/// # Errors
/// Fails if the files cannot be loaded, or if the certificate cannot authenticate this node to the peers in
/// `join`. A single node connects to no peers, so it may use a server-only certificate.
pub(crate) fn peer_dialer(options: &NodeOptions) -> Result<Dialer, TlsError> {
    let dialer = Dialer::for_peers(options.tls.peers, options.peer_files())?;
    if matches!(options.tls.peers, Mode::Prefer | Mode::Require) && options.join.len() > 1 {
        tls::verify_client_auth(options.peer_files())?;
    }
    Ok(dialer)
}

impl Certificates {
    /// Loads the certificates of a node that has just started, and checks the files until it stops.
    pub(crate) fn start(tracker: &JobTracker, peer_dialer: Dialer) -> Result<Certificates, TlsError> {
        let options = tracker.options();
        let raft = tracker.raft().clone();
        let names = options.tls.names.clone().with_member_source(move || raft.peer_addresses());
        let address = Some(tracker.node().peer_addr.clone());
        let certificates = Certificates::load(options, peer_dialer, address, names, tracker.rejections())?;
        if let Some(problem) = certificates.peer_status().and_then(|status| status.problem) {
            raftsman_log::warn!(problem, "the peer certificate does not work in a cluster of several nodes");
        }
        let watched = tracker.shared.certificates.get_or_init(|| certificates.clone()).clone();
        tokio::spawn(tracker.stopping().clone().run_until_cancelled_owned(watched.watch()));
        Ok(certificates)
    }

    fn load(
        options: &NodeOptions,
        peer_dialer: Dialer,
        peer_address: Option<String>,
        names: Names,
        rejections: &Arc<RejectionLog>,
    ) -> Result<Certificates, TlsError> {
        let (tls, peer_files) = (&options.tls, options.peer_files());
        let peer_port =
            Port::for_peers_at(peer_address, tls.peers, peer_files, names, Arc::clone(rejections))?;
        let client_port = Port::of(tls.clients, &tls.files, Arc::clone(rejections))?;
        Ok(Certificates { client_port, peer_port, peer_dialer, periods: Arc::default() })
    }

    async fn watch(self) {
        loop {
            // Asking for a certificate reloads changed files and logs a failure.
            let in_use = [
                self.client_port.certificate(),
                self.peer_port.certificate(),
                self.peer_dialer.certificate(),
            ];
            let read =
                move || Vec::from_iter(in_use.iter().flatten().flat_map(ActiveCertificate::validity_periods));
            if let Ok(periods) = raftsman_storage::blocking(read).await {
                *self.periods.lock() = periods;
            }
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
    }

    fn peer_status(&self) -> Option<CertificateStatus> {
        status("peer", &[self.peer_port.certificate(), self.peer_dialer.certificate()])
    }
}

impl JobTracker {
    /// The validity periods of the certificates in use and of their issuers. It reads no file.
    pub(crate) fn certificate_periods(&self) -> Vec<Range<Timestamp>> {
        self.shared.certificates.get().map(|all| all.periods.lock().clone()).unwrap_or_default()
    }

    /// One status for each port that uses TLS. A node without peers does not use its peer port.
    pub(crate) fn certificates(&self) -> Vec<CertificateStatus> {
        let Some(certificates) = self.shared.certificates.get() else { return Vec::new() };
        let metrics = self.raft().metrics();
        let has_peers = metrics.voters.len() + metrics.learners.len() > 1;
        let client = status("client", &[certificates.client_port.certificate()]);
        let peer = certificates.peer_status().filter(|_| has_peers || client.is_none());
        client.into_iter().chain(peer).collect()
    }
}

/// Returns the worst status among the certificates that one port presents, or `None` without TLS.
fn status(port: &'static str, certificates: &[Option<ActiveCertificate>]) -> Option<CertificateStatus> {
    let in_use = || certificates.iter().flatten();
    in_use().next().map(|_| CertificateStatus {
        port,
        days_left: in_use().filter_map(ActiveCertificate::days_left).min(),
        has_unknown_issuer: in_use().any(ActiveCertificate::has_unknown_issuer),
        problem: in_use().find_map(|certificate| certificate.problem.clone()),
    })
}
