//! A member that runs at another address than the cluster knows: it was started again with another port or on another host.
//!
//! The others cannot reach it, and it can reach them. So it tells them, each second until the membership has it right. Who
//! hears it looks whether that node answers there, calls it there from then on, and passes the news on to the leader, which
//! writes them down. Its id proves who it is: it lives in the data directory, and every call names whom it means. Nodes of
//! versions that do not know of this ignore it.
//!
//! A copy of a data directory has the same id. So a member that still responds at its recorded address keeps its place, and a
//! node that finds its own id there stops: two nodes with one id could vote twice in a term.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures_util::future::join_all;
use openraft::{ChangeMembers, ServerState};
use tokio_util::sync::CancellationToken;

use super::convert;
use super::core::Core;
use super::error::Member;
use super::membership::greet;
use super::node::RaftNode;
use super::pb;
use super::peers::{Lane, Peers};
use crate::store::{Membership, Node, NodeId};

/// How often it looks whether it is known by its address, and says so if not.
const TELL_EVERY: Duration = Duration::from_secs(1);
/// How long another node may take to answer.
const WITHIN: Duration = Duration::from_secs(1);

/// Whether the membership has another address or name of this member.
fn is_news(membership: &Membership, member: &Member) -> bool {
    membership.get_node(&member.id).is_some_and(|known| *known != member.node)
}

/// The recorded address of `claimant`, if another process with the same id responds there.
async fn original_of(peers: &Peers, membership: &Membership, claimant: &Member) -> Option<String> {
    let address = &membership.get_node(&claimant.id)?.peer_addr;
    let found = greet(peers, address, Some(claimant.id), WITHIN).await.ok()?;
    (found.member != *claimant).then(|| address.clone())
}

/// Keeps what the cluster knows of this node true. If this node is a copy, it sets `fault` and ends consensus.
pub(super) async fn tell(
    core: Arc<dyn Core>,
    peers: Arc<Peers>,
    fault: Arc<OnceLock<String>>,
    stop: CancellationToken,
) {
    let me = Member { id: peers.identity.id, node: peers.identity.node.clone() };
    let mut beat = tokio::time::interval(TELL_EVERY);
    beat.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            _ = beat.tick() => {}
            () = stop.cancelled() => return,
        }
        let metrics = core.metrics();
        let membership = metrics.membership_config.membership();
        if !is_news(membership, &me) {
            continue;
        }
        let telling = async {
            if let Some(address) = original_of(&peers, membership, &me).await {
                fault.get_or_init(|| {
                    format!(
                        "node {} is already running at {address}, so this data directory is a copy; to add a node, start it with \
                         an empty data directory",
                        me.id
                    )
                });
                core.shutdown().await;
            } else if metrics.state == ServerState::Leader {
                write_down(&*core, &me).await;
            } else {
                let others = membership.nodes().filter(|(id, _)| **id != me.id);
                join_all(others.map(|(id, node)| pass_on(&peers, *id, node, &me))).await;
            }
        };
        tokio::select! {
            () = telling => if fault.get().is_some() { return },
            () = stop.cancelled() => return,
        }
    }
}

/// Tells `to` where `member` is.
async fn pass_on(peers: &Peers, to: NodeId, node: &Node, member: &Member) {
    let request = pb::HandshakeRequest {
        cluster_id: peers.identity.cluster().unwrap_or_default(),
        node_id: member.id,
        node: Some(convert::node_out(&member.node)),
        expected_id: to,
        expected_address: String::new(),
    };
    let mut client = peers.client(to, &node.peer_addr, Lane::Forward);
    // Who does not hear it now hears it in a second.
    let _ = peers.call(to, WITHIN, client.handshake(peers.request(to, request))).await;
}

/// A handshake said where `member` is; `first_hand` if it came from there.
pub(super) async fn hear(node: &RaftNode, member: Member, first_hand: bool) {
    let (core, peers) = (&node.shared.core, &node.shared.peers);
    let metrics = core.metrics();
    let membership = metrics.membership_config.membership();
    if member.id == peers.identity.id || !is_news(membership, &member) {
        return;
    }
    if let Some(original) = original_of(peers, membership, &member).await {
        tracing::warn!(
            %member, original, copy = member.node.peer_addr,
            "ignoring a second node with the id of a running member; its data directory is a copy, so stop it"
        );
        // The original may have missed an earlier check.
        peers.moved(member.id, &original);
        return;
    }
    let address = &member.node.peer_addr;
    if peers.address(member.id, "") != *address {
        if let Err(error) = node.greet(address, Some(member.id), WITHIN).await {
            tracing::warn!(%member, at = address, %error, "a member says that it is there, and does not answer there");
            return;
        }
        peers.moved(member.id, address);
    }
    if metrics.state == ServerState::Leader {
        write_down(&**core, &member).await;
    } else if first_hand
        && let Some(leader) = metrics.current_leader.filter(|leader| *leader != member.id)
        && let Some(at) = membership.get_node(&leader)
    {
        pass_on(peers, leader, at, &member).await;
    }
}

/// What fails is tried again with the next news.
async fn write_down(core: &dyn Core, member: &Member) {
    let nodes = BTreeMap::from([(member.id, member.node.clone())]);
    match core.change_membership(ChangeMembers::SetNodes(nodes)).await {
        Ok(()) => tracing::info!(%member, at = member.node.peer_addr, "a member has another address now"),
        Err(error) => tracing::info!(%error, %member, "its new address is not written down yet"),
    }
}
