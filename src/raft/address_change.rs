//! Updates the membership when a member restarts on a different host or port.
//!
//! The other nodes cannot reach such a member, but it can reach them. It announces its address in a handshake
//! every second until the membership is correct. A recipient verifies that the member responds there, uses
//! that address from then on, and relays the announcement to the leader, which commits it. The node id
//! identifies the member, because it is stored in the data directory and every request names its recipient.
//! The announcement also goes to the addresses in `node.join`, because the membership
//! has no valid address left when all members move at once.
//!
//! A copy of a data directory has the same id. A member that still responds at its recorded address therefore
//! keeps that address, and a node that finds its own id there stops: two nodes with one id could vote twice
//! in a term.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::future::join_all;
use openraft::{ChangeMembers, ServerState};
use raftsman_storage::{Membership, Node, NodeId};
use tokio_util::sync::CancellationToken;

use super::core::RaftCore;
use super::error::Member;
use super::membership::handshake;
use super::node::RaftNode;
use super::pb;
use super::transport::convert;
use super::transport::peers::{ConnectionKind, Peers};

/// How often this node compares its address with the membership, and announces it if they differ.
const ANNOUNCE_INTERVAL: Duration = Duration::from_secs(1);
/// The timeout of each handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(1);

impl RaftNode {
    /// Announces this node's address to `addresses` whenever the membership has a different one, until Raft stops.
    pub fn announce_address_to(&self, mut addresses: Vec<String>) {
        addresses.retain(|address| *address != self.identity().node.peer_addr);
        if !addresses.is_empty() {
            let announcing = announce_to(self.shared.core.clone(), self.shared.peers.clone(), addresses);
            tokio::spawn(self.shared.stop.clone().run_until_cancelled_owned(announcing));
        }
    }
}

async fn announce_to(core: Arc<dyn RaftCore>, peers: Arc<Peers>, addresses: Vec<String>) {
    let me = Member { id: peers.identity.id, node: peers.identity.node.clone() };
    loop {
        tokio::time::sleep(ANNOUNCE_INTERVAL).await;
        let stored = core.metrics().membership_config;
        let membership = stored.membership();
        if differs_from_membership(membership, &me) && find_original(&peers, membership, &me).await.is_none()
        {
            // Every handshake carries its sender's address, and a node of another cluster rejects it.
            join_all(addresses.iter().map(|address| handshake(&peers, address, None, HANDSHAKE_TIMEOUT)))
                .await;
        }
    }
}

/// Returns whether the membership records a different address or name for this member.
fn differs_from_membership(membership: &Membership, member: &Member) -> bool {
    membership.get_node(&member.id).is_some_and(|known| *known != member.node)
}

/// Returns the recorded address of `claimant`, if another process with the same id responds there.
async fn find_original(peers: &Peers, membership: &Membership, claimant: &Member) -> Option<String> {
    let address = &membership.get_node(&claimant.id)?.peer_addr;
    let found = handshake(peers, address, Some(claimant.id), HANDSHAKE_TIMEOUT).await.ok()?;
    (found.member != *claimant).then(|| address.clone())
}

/// Announces this node's address while the membership has a different one. If this node is a copy of a
/// running member, it sets `fault` and stops Raft.
pub(super) async fn announce_own_address(
    core: Arc<dyn RaftCore>,
    peers: Arc<Peers>,
    fault: Arc<OnceLock<String>>,
    stop: CancellationToken,
) {
    let me = Member { id: peers.identity.id, node: peers.identity.node.clone() };
    let mut ticker = tokio::time::interval(ANNOUNCE_INTERVAL);
    ticker.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            _ = ticker.tick() => {}
            () = stop.cancelled() => return,
        }
        let metrics = core.metrics();
        let membership = metrics.membership_config.membership();
        if !differs_from_membership(membership, &me) {
            continue;
        }
        let announcing = async {
            if let Some(address) = find_original(&peers, membership, &me).await {
                fault.get_or_init(|| {
                    format!(
                        "node {} is already running at {address}, so this data directory is a copy; to add a node, start it with \
                         an empty data directory",
                        me.id
                    )
                });
                core.shutdown().await;
            } else if metrics.state == ServerState::Leader {
                commit_address(&*core, &me).await;
            } else {
                let others = membership.nodes().filter(|(id, _)| **id != me.id);
                join_all(others.map(|(id, node)| send_announcement(&peers, *id, node, &me))).await;
            }
        };
        tokio::select! {
            () = announcing => if fault.get().is_some() { return },
            () = stop.cancelled() => return,
        }
    }
}

/// Sends the address of `member` to node `to`.
async fn send_announcement(peers: &Peers, to: NodeId, node: &Node, member: &Member) {
    let request = pb::HandshakeRequest {
        cluster_id: peers.identity.cluster().unwrap_or_default(),
        node_id: member.id,
        node: Some(convert::node_out(&member.node)),
        expected_id: to,
        expected_address: String::new(),
    };
    let mut client = peers.client(to, &node.peer_addr, ConnectionKind::Forward);
    // A failed announcement is repeated in a second.
    let _ = peers.call(to, HANDSHAKE_TIMEOUT, client.handshake(peers.request(to, request))).await;
}

/// Handles a handshake that carries the address of `member`. `is_direct` is true if the member sent it
/// itself, and false if it was relayed.
pub(super) async fn handle_announcement(node: &RaftNode, member: Member, is_direct: bool) {
    let (core, peers) = (&node.shared.core, &node.shared.peers);
    let metrics = core.metrics();
    let membership = metrics.membership_config.membership();
    if member.id == peers.identity.id || !differs_from_membership(membership, &member) {
        return;
    }
    if let Some(original) = find_original(peers, membership, &member).await {
        raftsman_log::warn!(
            %member, original, copy = member.node.peer_addr,
            "ignoring a second node with the id of a running member; its data directory is a copy, so stop it"
        );
        // The original may have missed an earlier check.
        peers.set_address(member.id, &original);
        return;
    }
    let address = &member.node.peer_addr;
    if peers.address(member.id, "") != *address {
        if let Err(error) = node.handshake(address, Some(member.id), HANDSHAKE_TIMEOUT).await {
            raftsman_log::warn!(%member, at = address, %error, "member is unreachable at its newly advertised address");
            return;
        }
        peers.set_address(member.id, address);
    }
    if metrics.state == ServerState::Leader {
        commit_address(&**core, &member).await;
    } else if is_direct
        && let Some(leader) = metrics.current_leader.filter(|leader| *leader != member.id)
        && let Some(at) = membership.get_node(&leader)
    {
        send_announcement(peers, leader, at, &member).await;
    }
}

/// Commits the member's new address. A failure is retried with the next announcement.
async fn commit_address(core: &dyn RaftCore, member: &Member) {
    let nodes = BTreeMap::from([(member.id, member.node.clone())]);
    match core.change_membership(ChangeMembers::SetNodes(nodes)).await {
        Ok(()) => {
            raftsman_log::info!(%member, at = member.node.peer_addr, "updated a member's address in the membership")
        }
        Err(error) => raftsman_log::info!(%error, %member, "failed to update a member's address; will retry"),
    }
}
