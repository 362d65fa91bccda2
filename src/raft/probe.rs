//! Checks that a joining node and the running members can call each other, in both directions.
//!
//! Replication needs only the direction from the leader. A voter that cannot call its peers looks healthy until it has to lead.
//!
//! The leader first sends each side the addresses to expect, so that TLS accepts hosts that are not in the
//! membership yet. Then each side calls the other. Nodes that do not respond, or run a release without this
//! call, make no calls themselves.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use tonic::Response;

use super::error::Member;
use super::membership::handshake;
use super::node::RaftNode;
use super::pb;
use super::transport::peers::Peers;

/// The maximum number of nodes in a probe. It is far above any real cluster size, and bounds the work of one
/// request.
pub(super) const NODES_MAX: usize = 64;
/// The timeout of one call over a new TLS connection to a distant peer.
const CALL_TIMEOUT: Duration = Duration::from_secs(2);
/// The timeout of a probe request, which covers those calls and their DNS lookups.
const PROBE_TIMEOUT: Duration = Duration::from_secs(20);

/// A failed connection check from one node to another.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{from} cannot call {to}: {reason}. Check the route between them. With TLS, add the host of {from} to tls.peer_names on {to}, \
     or to its node.join if tls.peer_names is empty"
)]
pub struct BrokenConnection {
    from: String,
    to: String,
    reason: String,
}

impl RaftNode {
    /// Tests new connections between `joining` and every other member that responds.
    ///
    /// # Errors
    /// The first direction that fails.
    pub async fn check_connections(&self, joining: &Member) -> Result<(), BrokenConnection> {
        let (peers, metrics) = (&*self.shared.peers, self.metrics());
        let mut members: Vec<Member> = metrics.voters.into_iter().chain(metrics.learners).collect();
        // After a move or a restore, the membership has an old address for a moment.
        for member in &mut members {
            member.node.peer_addr = match member.id == self.id() {
                true => peers.identity.node.peer_addr.clone(),
                false => peers.address(member.id, &member.node.peer_addr),
            };
        }
        let members: Vec<&Member> = members.iter().filter(|member| member.id != joining.id).collect();
        if !prepare(peers, joining, &members).await {
            return Ok(());
        }
        let responds =
            join_all(members.iter().map(|member| async move { prepare(peers, member, &[joining]).await }))
                .await;
        let running: Vec<&Member> = members
            .iter()
            .zip(responds)
            .filter_map(|(member, responds)| responds.then_some(*member))
            .collect();
        let inbound =
            join_all(running.iter().map(|member| async move { check(peers, member, &[joining]).await }));
        let (outbound, inbound) = tokio::join!(check(peers, joining, &running), inbound);
        inbound.into_iter().chain([outbound]).collect()
    }

    /// The peer addresses of the members, and of nodes that are about to join.
    pub fn peer_addresses(&self) -> Vec<String> {
        self.shared.peers.addresses()
    }
}

/// Handles a request of [`RaftNode::check_connections`].
pub(super) async fn serve(peers: &Peers, request: pb::ProbeRequest) -> pb::ProbeResponse {
    peers.expect_joining(request.expect);
    let calls = request.call.into_iter().map(|(id, address)| async move {
        let error = handshake(peers, &address, Some(id), CALL_TIMEOUT).await.err()?;
        Some((id, error.to_string()))
    });
    let failures = join_all(calls).await.into_iter().flatten().collect();
    pb::ProbeResponse { wall_ms: peers.wall_ms(), failures }
}

/// Asks `node` to accept connections from `callers`, and returns whether it responded.
async fn prepare(peers: &Peers, node: &Member, callers: &[&Member]) -> bool {
    let expect = callers.iter().map(|caller| caller.node.peer_addr.clone()).collect();
    send(peers, node, pb::ProbeRequest { expect, call: BTreeMap::new() }, CALL_TIMEOUT).await.is_some()
}

async fn check(peers: &Peers, from: &Member, targets: &[&Member]) -> Result<(), BrokenConnection> {
    let call = targets.iter().map(|to| (to.id, to.node.peer_addr.clone())).collect();
    let response = send(peers, from, pb::ProbeRequest { expect: Vec::new(), call }, PROBE_TIMEOUT).await;
    let failures = response.unwrap_or_default().failures;
    let broken = targets.iter().find_map(|to| {
        let reason = failures.get(&to.id)?.clone();
        Some(BrokenConnection { from: from.node.name.clone(), to: to.node.name.clone(), reason })
    });
    broken.map_or(Ok(()), Err)
}

/// Sends a probe request. Returns `None` if the node does not respond.
async fn send(
    peers: &Peers,
    to: &Member,
    request: pb::ProbeRequest,
    timeout: Duration,
) -> Option<pb::ProbeResponse> {
    if to.id == peers.identity.id {
        return Some(serve(peers, request).await);
    }
    let mut client = peers.uncached_client(&to.node.peer_addr);
    let call = client.probe(peers.request(to.id, request));
    tokio::time::timeout(timeout, call).await.ok()?.map(Response::into_inner).ok()
}
