//! The leader's side of a repair: it finds the members that need one, and sends each a snapshot that covers
//! its whole log.
//!
//! Safety depends on the order of the steps: get the member's ticket, confirm leadership with a majority,
//! record the end of the log, and only then take the snapshot. The member rejects heartbeats, so it is not
//! part of that majority.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::{FuturesUnordered, StreamExt};
use openraft::Raft;
use openraft::storage::RaftStateMachine;
use raftsman_storage::{NodeId, Types};

use super::super::error::Member;
use super::super::fast_failover::request_election_state;
use super::super::node::RaftNode;
use super::super::pb;
use super::super::transport::network::Network;
use super::super::transport::peers::{CallError, ConnectionKind};
use super::super::transport::snapshot_traits::SendableSnapshot;

/// How often the leader checks for unresponsive members, and for the completion of its snapshot.
const POLL_EVERY: Duration = Duration::from_millis(200);
/// A failed repair may have sent a whole snapshot, so it is not repeated at once.
const RETRY_AFTER: Duration = Duration::from_secs(1);

type Failure = Box<dyn std::error::Error + Send + Sync>;

/// Repairs other members until Raft stops. If this node needs a repair itself, elections stay disabled until
/// it is repaired.
pub(in super::super) async fn run<S>(node: RaftNode, raft: Raft<Types, S>)
where
    S: RaftStateMachine<Types, SnapshotData: SendableSnapshot>,
{
    let source = RepairSender { node, raft };
    let shared = &source.node.shared;
    let serving = async {
        if shared.repair.pending().is_some() {
            source.raft.runtime_config().elect(false);
            shared.repair.finished.cancelled().await;
            source.raft.runtime_config().elect(true);
        }
        source.watch_members().await;
    };
    tokio::select! {
        () = serving => {}
        () = shared.stop.cancelled() => {}
    }
}

struct RepairSender<S: RaftStateMachine<Types>> {
    node: RaftNode,
    raft: Raft<Types, S>,
}

impl<S> RepairSender<S>
where
    S: RaftStateMachine<Types, SnapshotData: SendableSnapshot>,
{
    async fn watch_members(&self) {
        let mut ticker = tokio::time::interval(POLL_EVERY);
        ticker.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let (mut busy, mut checks) = (BTreeSet::new(), FuturesUnordered::new());
        loop {
            tokio::select! {
                _ = ticker.tick() => {
                    let idle = self.unresponsive_members().into_iter().filter(|member| busy.insert(member.id));
                    checks.extend(idle.map(|member| self.repair_if_needed(member)));
                }
                Some(id) = checks.next() => {
                    busy.remove(&id);
                }
            }
        }
    }

    /// Returns the unresponsive members, or none if this node is not the leader. A member under repair is
    /// unresponsive, because it rejects heartbeats.
    fn unresponsive_members(&self) -> Vec<Member> {
        if !self.node.shared.leadership.borrow().am_leader {
            return Vec::new();
        }
        let (metrics, limit) =
            (self.node.metrics(), Duration::from(self.node.shared.config.election_timeout_min));
        let is_unresponsive =
            |id: NodeId| metrics.time_since_ack.get(&id).is_none_or(|silence| *silence > limit);
        let members = metrics.voters.iter().chain(&metrics.learners);
        members.filter(|member| member.id != metrics.id && is_unresponsive(member.id)).cloned().collect()
    }

    fn has_majority(&self) -> bool {
        let leads = self.node.shared.leadership.borrow().am_leader;
        leads && !self.node.metrics().has_lost_quorum(self.request_timeout())
    }

    fn request_timeout(&self) -> Duration {
        self.node.shared.config.election_timeout_max.into()
    }

    async fn repair_if_needed(&self, member: Member) -> NodeId {
        let needed = self.check(&member).await.ok();
        let Some(needed) = needed.filter(|needed| needed.ticket != 0 && self.has_majority()) else {
            return member.id;
        };
        raftsman_log::warn!(%member, "repairing a member that has damaged files");
        let restored = tokio::select! {
            restored = self.restore(&member, &needed) => restored,
            failure = self.keep_member_waiting(&member, needed.ticket) => Err(failure),
        };
        match restored {
            Ok(()) => raftsman_log::info!(%member, "repaired a member"),
            Err(error) => {
                raftsman_log::warn!(%member, %error, "the repair of a member failed and will be retried");
                tokio::time::sleep(RETRY_AFTER).await;
            }
        }
        member.id
    }

    async fn check(&self, member: &Member) -> Result<pb::CheckRepairResponse, CallError> {
        let peers = &self.node.shared.peers;
        let request = pb::CheckRepairRequest { has_majority: self.has_majority() };
        let mut client = peers.client(member.id, &member.node.peer_addr, ConnectionKind::Control);
        let call = client.check_repair(peers.request(member.id, request));
        peers.call(member.id, self.request_timeout(), call).await
    }

    /// Keeps the member from timing out while a large snapshot is built and sent. Returns when the repair can
    /// no longer succeed.
    async fn keep_member_waiting(&self, member: &Member, ticket: u64) -> Failure {
        loop {
            tokio::time::sleep(POLL_EVERY).await;
            if !self.node.shared.leadership.borrow().am_leader {
                return "this node is no longer the leader".into();
            }
            if self.check(member).await.is_ok_and(|now| ![0, ticket].contains(&now.ticket)) {
                return "the member has restarted".into();
            }
        }
    }

    async fn restore(&self, member: &Member, needed: &pb::CheckRepairResponse) -> Result<(), Failure> {
        let shared = &self.node.shared;
        let (vote, _) = shared.core.vote_and_last_log().await?;
        self.node.read_index().await?;
        // Use the end of the log, not the commit index: this leader may still rely on any entry that the
        // member has acknowledged.
        let (confirmed, end) = shared.core.vote_and_last_log().await?;
        if confirmed != vote {
            return Err("the leader has changed".into());
        }
        if needed.term_lost {
            self.rule_out_later_terms(member.id, vote.leader_id.term).await?;
        }
        self.node.wait_applied(end.map_or(0, |end| end.index), shared.config.snapshot_timeout.into()).await?;
        while shared.core.metrics().snapshot < end {
            // A request is ignored while an earlier snapshot is being built.
            self.node.trigger_snapshot().await?;
            tokio::time::sleep(POLL_EVERY).await;
        }
        let snapshot = self.raft.get_snapshot().await?.ok_or("there is no snapshot")?;
        // If the snapshot ends with an entry of a later term, it may not contain this leader's log.
        let last = snapshot.meta.last_log_id;
        if last < end || last.map(|last| last.leader_id.term) != Some(vote.leader_id.term) {
            return Err("the leader has changed".into());
        }
        // This client sends no appends, so it need not watch the log.
        let network = Network::<S::SnapshotData>::new(
            Arc::clone(&shared.peers),
            Arc::clone(&shared.health),
            tokio::sync::watch::channel(None).1,
        );
        let timeout = shared.config.snapshot_timeout.into();
        let accepted = network.send_repair(member, (vote, needed.ticket), snapshot, timeout).await?;
        if accepted == vote { Ok(()) } else { Err("the member follows a later leader".into()) }
    }

    /// A member that has lost its term may have voted for a candidate whose election is still open and
    /// unknown to a majority. Only querying every other voter rules that out.
    async fn rule_out_later_terms(&self, damaged: NodeId, term: u64) -> Result<(), Failure> {
        let voters = self.node.metrics().voters;
        for voter in voters.iter().filter(|voter| ![damaged, self.node.id()].contains(&voter.id)) {
            let peers = &self.node.shared.peers;
            let state =
                request_election_state(peers, voter.id, &voter.node.peer_addr, self.request_timeout()).await;
            let state = state.map_err(|error| {
                format!(
                    "the member has lost its term, so every other voter must respond; start or \
                 remove {voter}: {error}"
                )
            })?;
            if state.vote.is_none_or(|vote| vote.term > term) {
                return Err(format!("{voter} is in a later term").into());
            }
        }
        Ok(())
    }
}
