//! Feedback long polling at the leader. A [`FeedbackBridge`] registers each polling JobClient as an ordinary
//! listener.
//!
//! Every poll lists all feedback that the JobClient holds, so no state here has to survive a leader change.
//! The next leader finds the unacknowledged feedback in the tables.

mod bridge;
mod state;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use raftsman_domain::{Identity, NodeGroup};
use raftsman_jobtracker::JobTracker;
use raftsman_jobtracker::leader::LeaderHandle;
use raftsman_protocol::{Reason, RpcError, pb};
use tonic::Status;

use self::bridge::FeedbackBridge;
use crate::forwarding::leader_location::not_leader;
use crate::streams::feedback_messages::FeedbackPoll;

/// The maximum number of polling JobClients. It matches the number that may be connected, because most poll
/// continuously.
const POLLERS_MAX: usize = 20_000;
/// The maximum number of listeners that one poll may open. It needs another only if the previous one ended
/// during the poll.
const BRIDGES_PER_POLL_MAX: usize = 3;

/// Identifies one incarnation of a JobClient process.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct JobClientKey {
    node_group: NodeGroup,
    identity: Identity,
    start: u64,
}

pub(crate) struct FeedbackPolls {
    tracker: JobTracker,
    bridges: Arc<Mutex<BTreeMap<JobClientKey, Arc<FeedbackBridge>>>>,
}

impl FeedbackPolls {
    pub(crate) fn of(tracker: &JobTracker) -> FeedbackPolls {
        FeedbackPolls { tracker: tracker.clone(), bridges: Arc::default() }
    }

    pub(crate) async fn poll(
        &self,
        leader: &LeaderHandle,
        poll: &FeedbackPoll,
    ) -> Result<pb::HearResponse, Status> {
        for _ in 0..BRIDGES_PER_POLL_MAX {
            if let Some(feedback) = self.bridge(leader, poll)?.poll(poll).await? {
                return Ok(pb::HearResponse { feedback });
            }
        }
        Err(not_leader("this JobClient's listener ended during the poll; poll again"))
    }

    /// Returns the JobClient's bridge, or opens a new one if it has none that can serve this poll.
    fn bridge(&self, leader: &LeaderHandle, poll: &FeedbackPoll) -> Result<Arc<FeedbackBridge>, Status> {
        let listening = &poll.listening;
        let key = JobClientKey {
            node_group: listening.node_group.clone(),
            identity: listening.identity.clone(),
            start: listening.incarnation,
        };
        let mut bridges = self.bridges.lock();
        let known = bridges.get(&key).filter(|bridge| !bridge.has_ended());
        if let Some(bridge) = known.filter(|bridge| bridge.can_serve(listening)) {
            return Ok(Arc::clone(bridge));
        }
        if bridges.len() >= POLLERS_MAX && !bridges.contains_key(&key) {
            let text = format!(
                "the leader has reached its limit of {POLLERS_MAX} JobClients that poll for \
             feedback; retry later or run fewer JobClients"
            );
            return Err(RpcError::not_applied(Reason::Busy, text).into());
        }
        let (bridge, deliveries) = FeedbackBridge::open(&self.tracker, leader.clone(), listening.clone())?;
        if let Some(replaced) = bridges.insert(key.clone(), Arc::clone(&bridge)) {
            replaced.leave();
        }
        drop(bridges);
        let (all, receiving) = (Arc::clone(&self.bridges), Arc::clone(&bridge));
        tokio::spawn(async move {
            receiving.receive(deliveries).await;
            let mut bridges = all.lock();
            if bridges.get(&key).is_some_and(|bridge| Arc::ptr_eq(bridge, &receiving)) {
                bridges.remove(&key);
            }
        });
        Ok(bridge)
    }
}
