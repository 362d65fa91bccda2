//! Renews the certificates of running JobTrackers as the manual describes, and waits until both ports use them.

use std::time::Duration;

use super::{Injection, names};
use crate::cluster::access::{CLIENT_PORT, PEER_PORT};
use crate::cluster::admin::repeat_until_ok;
use crate::host::timestamps::monotonic_ns;

/// Faults of DNS may delay the check.
const IN_USE_TIMEOUT: Duration = Duration::from_secs(45);

pub(super) async fn renew(injection: &Injection) {
    let cluster = &injection.cluster;
    let (nodes, label) = injection.targets().await;
    // Only the new certificates are valid for this alias, so a handshake under it shows that they are in use.
    let renewal = monotonic_ns();
    let alias = |node: &str| format!("renewal-{renewal}.{node}");
    let begin = async {
        for node in &nodes {
            cluster.access.issue_certificate(cluster.network.host(&node.name), &[alias(&node.name)]).await?;
        }
        Ok(())
    };
    let end = async {
        for node in &nodes {
            for address in
                [CLIENT_PORT, PEER_PORT].map(|port| cluster.access.address(&alias(&node.name), port))
            {
                repeat_until_ok(IN_USE_TIMEOUT, || cluster.access.handshake(&address)).await?;
            }
        }
        Ok(())
    };
    injection.inject(label.into(), names(&nodes), begin, end).await;
}
