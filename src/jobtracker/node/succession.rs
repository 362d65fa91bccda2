//! Keeps a recovered cluster and the nodes that it has left behind from leading beside each other.
//!
//! A starting node asks the others before it serves. Unless its own cluster has a leader, it stops if a member was recovered, or if the
//! cluster that it was recovered from has a leader. Two clusters that both run only raise an alarm, because either may be the real one.

use std::sync::Arc;
use std::time::Duration;

use raftsman_raft::{MemberSurvey, Rival};
use raftsman_storage::{DataDir, StoreError, Successor, blocking};

use super::{JobTracker, NodeError};

/// The longest time by which silent members delay the start.
const SURVEY_TIMEOUT: Duration = Duration::from_secs(2);
/// How often a running node asks again.
const SURVEY_INTERVAL: Duration = Duration::from_secs(10);

/// Fails if an earlier start has found a successor, which need not be reachable now.
pub(super) fn check_stored(data_dir: &DataDir) -> Result<(), NodeError> {
    match data_dir.successor() {
        Some(Successor { cluster_id, node, is_overruled: false }) => {
            Err(NodeError::Superseded { cluster_id, node })
        }
        Some(_) | None => Ok(()),
    }
}

impl JobTracker {
    /// Decides whether this node may serve, and then keeps asking the members until it stops.
    pub(crate) async fn check_for_successor(&self) -> Result<(), NodeError> {
        let survey = self.raft().survey_members(SURVEY_TIMEOUT, |survey| survey.has_leader).await;
        let data_dir = Arc::clone(&self.shared.data_dir);
        let overruled = data_dir.lock().successor().map(|successor| successor.cluster_id);
        if !survey.has_leader {
            let found = survey.successors.into_iter().find(|it| Some(&it.cluster_id) != overruled.as_ref());
            if let Some(Rival { cluster_id, node }) = found {
                let successor =
                    Successor { cluster_id: cluster_id.clone(), node: node.clone(), is_overruled: false };
                data_dir.lock().set_successor(successor).map_err(StoreError::from)?;
                return Err(NodeError::Superseded { cluster_id, node });
            }
            if let Some(Rival { cluster_id, node }) = survey.former_leader {
                return Err(NodeError::FormerClusterLeads { cluster_id, node });
            }
        }
        self.raft().begin_serving();
        tokio::spawn(self.stopping().clone().run_until_cancelled_owned(keep_asking(self.clone())));
        Ok(())
    }

    /// Stops a node whose tasks have not been started.
    pub(crate) async fn stop_without_serving(&self) {
        self.shared.stopping.cancel();
        self.shared.raft.shutdown().await;
        self.shared.stopped.cancel();
    }

    /// A node of a cluster that a recovery has split from this one, if that runs too.
    pub(crate) fn rival(&self) -> Option<Rival> {
        self.shared.rival.lock().clone()
    }
}

async fn keep_asking(tracker: JobTracker) {
    let mut has_predecessors = !tracker.shared.data_dir.lock().predecessors().is_empty();
    let mut ticker = tracker.raft().ticker(SURVEY_INTERVAL);
    loop {
        ticker.tick().await;
        let MemberSurvey { successors, former_leader, predecessors, .. } =
            tracker.raft().survey_members(SURVEY_TIMEOUT, |_| false).await;
        *tracker.shared.rival.lock() = successors.into_iter().min().or(former_leader);
        // A node that has joined since the recovery must be able to answer too.
        if !has_predecessors && !predecessors.is_empty() {
            tracker.raft().set_predecessors(predecessors.clone());
            let data_dir = Arc::clone(&tracker.shared.data_dir);
            let stored = blocking(move || data_dir.lock().set_predecessors(predecessors)).await;
            has_predecessors = matches!(stored, Ok(Ok(())));
        }
    }
}
