//! Keeps a node with damaged files out of every quorum until a leader has restored it. `docs/decisions/storage.md` explains
//! why this is safe.
//!
//! The node runs with an empty log and rejects votes, pre-votes, appends, heartbeats and leadership
//! transfers. It accepts only a snapshot that carries its ticket. The ticket is a random number generated at
//! each start, so it proves that the leader (see [`source`]) confirmed its leadership after the node lost its
//! data.

pub(super) mod source;

use std::fmt;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use raftsman_storage::{NodeId, SnapshotMeta, Vote};
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;
use tonic::Status;

use super::node::RaftNode;
use super::pb;

/// Records durably that the repair is complete. It may block.
pub type FinishRepair = Arc<dyn Fn() -> io::Result<()> + Send + Sync>;

/// The repair that a node needs when it starts.
#[derive(Clone)]
pub struct PendingRepair {
    pub repair: raftsman_storage::Repair,
    pub finish: FinishRepair,
}

/// No leader repaired this node in time.
#[derive(Clone, Debug, thiserror::Error)]
#[error(
    "this node's data is damaged ({reason}), and no leader with a majority of the other voters offered to repair it within \
     raft.repair_timeout ({waited:?}); start the other JobTrackers, on this release, and then this one again. If a majority of \
     them is lost for good, stop all nodes and run `raftsman cluster recover`"
)]
pub struct RepairTimeout {
    reason: String,
    waited: Duration,
}

/// Decides which peer calls this node may serve.
#[derive(Debug)]
pub(super) struct RepairGate {
    needed: Option<PendingRepair>,
    ticket: u64,
    finished: CancellationToken,
    /// Notified when a leader that has a majority without this node offers a repair.
    offered: Notify,
}

impl RepairGate {
    pub(super) fn new(needed: Option<PendingRepair>, ticket: u64) -> RepairGate {
        RepairGate { needed, ticket, finished: CancellationToken::new(), offered: Notify::new() }
    }

    fn pending(&self) -> Option<&PendingRepair> {
        self.needed.as_ref().filter(|_| !self.finished.is_cancelled())
    }

    /// Rejects a call whose response could count in a quorum.
    pub(super) fn admit(&self) -> Result<(), Status> {
        match self.pending() {
            Some(_) => {
                Err(Status::failed_precondition("this node has damaged files and is waiting for a repair"))
            }
            None => Ok(()),
        }
    }

    /// Returns a vote that deposes `leader`, if this node may have voted in a later term. Such a leader
    /// cannot repair it.
    pub(super) fn higher_vote(&self, leader: &Vote, me: NodeId) -> Option<Vote> {
        let term = self.pending()?.repair.term?;
        (term > leader.leader_id.term).then(|| Vote::new(term, me))
    }

    /// While a repair is pending, rejects every snapshot except the one that repairs this node.
    pub(super) fn admit_snapshot(&self, ticket: u64, leader: &Vote) -> Result<(), Status> {
        let term = self.pending().and_then(|pending| pending.repair.term).unwrap_or(0);
        if ticket == self.ticket && leader.leader_id.term >= term { Ok(()) } else { self.admit() }
    }

    pub(super) fn respond(&self, request: &pb::CheckRepairRequest, wall_ms: u64) -> pb::CheckRepairResponse {
        let Some(pending) = self.pending() else {
            return pb::CheckRepairResponse { wall_ms, ..Default::default() };
        };
        if request.has_majority {
            self.offered.notify_one();
        }
        pb::CheckRepairResponse { wall_ms, ticket: self.ticket, term_lost: pending.repair.term.is_none() }
    }
}

impl RaftNode {
    /// The damage that this node is waiting to have repaired. Until then its tables are empty and it counts in no quorum.
    pub fn awaits_repair(&self) -> Option<&str> {
        self.shared.repair.pending().map(|pending| pending.repair.reason.as_str())
    }

    /// Completes if this node needs a repair and no leader with a majority has called for `repair_timeout`; otherwise never.
    pub async fn repair_timed_out(&self) -> RepairTimeout {
        let (gate, waited) = (&self.shared.repair, self.shared.config.repair_timeout.into());
        while gate.pending().is_some() {
            if tokio::time::timeout(waited, gate.offered.notified()).await.is_err()
                && let Some(reason) = self.awaits_repair()
            {
                return RepairTimeout { reason: reason.to_owned(), waited };
            }
        }
        std::future::pending().await
    }

    /// Ends the repair after consensus has accepted the snapshot `meta`, and with it the leader's vote.
    pub(super) async fn finish_repair(&self, meta: &SnapshotMeta) -> Result<(), Status> {
        let Some(pending) = self.shared.repair.pending() else { return Ok(()) };
        let failed =
            |error: &dyn fmt::Display| Status::internal(format!("the repair cannot be finished: {error}"));
        // Consensus accepts a repeated snapshot at once, while the first one may still be installing.
        let index = meta.last_log_id.map_or(0, |last| last.index);
        let timeout = self.shared.config.snapshot_timeout.into();
        self.wait_applied(index, timeout).await.map_err(|error| failed(&error))?;
        // The disk and the gate change together, also if the call is cancelled.
        let (finish, finished) = (Arc::clone(&pending.finish), self.shared.repair.finished.clone());
        let finishing = raftsman_storage::blocking(move || {
            finish()?;
            finished.cancel();
            raftsman_log::info!(index, "repair finished: this node counts in quorums again");
            Ok::<_, io::Error>(())
        });
        finishing.await.map_err(|error| failed(&error))?.map_err(|error| failed(&error))
    }
}

impl fmt::Debug for PendingRepair {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PendingRepair").field("repair", &self.repair).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn gate(term: Option<u64>) -> RepairGate {
        let repair = raftsman_storage::Repair { reason: "a test".into(), term };
        RepairGate::new(Some(PendingRepair { repair, finish: Arc::new(|| Ok(())) }), 7)
    }

    #[test]
    fn only_a_snapshot_with_the_ticket_and_no_older_term_is_accepted() {
        let (gate, leader) = (gate(Some(5)), |term| Vote::new_committed(term, 2));
        assert!(gate.admit().is_err());
        assert!(gate.admit_snapshot(7, &leader(5)).is_ok());
        assert!(gate.admit_snapshot(0, &leader(5)).is_err(), "an ordinary snapshot may be too old");
        assert!(gate.admit_snapshot(6, &leader(5)).is_err(), "the ticket belongs to an earlier start");
        assert!(gate.admit_snapshot(7, &leader(4)).is_err(), "the node would lose its vote in term 5");
        assert_eq!(gate.higher_vote(&leader(4), 1), Some(Vote::new(5, 1)));
        assert_eq!(gate.higher_vote(&leader(5), 1), None);
        gate.finished.cancel();
        assert!(gate.admit().is_ok() && gate.admit_snapshot(0, &leader(4)).is_ok());
    }
}
