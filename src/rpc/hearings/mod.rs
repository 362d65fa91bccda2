//! Feedback long polling at the leader. A [`FeedbackBridge`] registers each polling JobClient as an ordinary
//! listener.
//!
//! Every poll lists all feedback that the JobClient holds, so no state here has to survive a leader change.
//! The next leader finds the unacknowledged feedback in the tables.

mod book;
mod link;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tonic::Status;

use self::link::Link;
use super::at_leader::not_leader;
use super::feedback::Hearer;
use crate::domain::{Identity, NodeGroup};
use crate::jobtracker::JobTracker;
use crate::jobtracker::leader::LeaderHandle;
use crate::wire::{Fault, Reason, pb};

/// The maximum number of polling JobClients. It matches the number that may be connected, because most poll
/// continuously.
const HEARERS_MAX: usize = 20_000;
/// The maximum number of listeners that one poll may open. It needs another only if the previous one ended
/// during the poll.
const LINKS_A_CALL: usize = 3;

/// Identifies one incarnation of a JobClient process.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Who {
    node_group: NodeGroup,
    identity: Identity,
    start: u64,
}

pub(super) struct Hearings {
    tracker: JobTracker,
    links: Arc<Mutex<BTreeMap<Who, Arc<Link>>>>,
}

impl Hearings {
    pub(super) fn of(tracker: &JobTracker) -> Hearings {
        Hearings { tracker: tracker.clone(), links: Arc::default() }
    }

    pub(super) async fn hear(
        &self,
        leader: &LeaderHandle,
        hearer: &Hearer,
    ) -> Result<pb::HearResponse, Status> {
        for _ in 0..LINKS_A_CALL {
            if let Some(feedback) = self.link(leader, hearer)?.ask(hearer).await? {
                return Ok(pb::HearResponse { feedback });
            }
        }
        Err(not_leader("this JobClient's listener ended during the poll; poll again"))
    }

    /// Returns the JobClient's bridge, or opens a new one if it has none that can serve this poll.
    fn link(&self, leader: &LeaderHandle, hearer: &Hearer) -> Result<Arc<Link>, Status> {
        let listening = &hearer.listening;
        let who = Who {
            node_group: listening.node_group.clone(),
            identity: listening.identity.clone(),
            start: listening.start,
        };
        let mut links = self.links.lock();
        let known = links.get(&who).filter(|link| !link.is_over());
        if let Some(link) = known.filter(|link| link.can_serve(listening)) {
            return Ok(Arc::clone(link));
        }
        if links.len() >= HEARERS_MAX && !links.contains_key(&who) {
            let text = format!("the leader has reached its limit of {HEARERS_MAX} JobClients that poll for \
             feedback; retry later or run fewer JobClients");
            return Err(Fault::not_applied(Reason::Busy, text).into());
        }
        let (link, told) = Link::open(&self.tracker, leader.clone(), listening.clone())?;
        if let Some(smaller) = links.insert(who.clone(), Arc::clone(&link)) {
            smaller.leave();
        }
        drop(links);
        let (all, heard) = (Arc::clone(&self.links), Arc::clone(&link));
        tokio::spawn(async move {
            heard.hear(told).await;
            let mut links = all.lock();
            if links.get(&who).is_some_and(|link| Arc::ptr_eq(link, &heard)) {
                links.remove(&who);
            }
        });
        Ok(link)
    }
}
