//! JobClients that ask for feedback, at the leader: each listens like any other, and a [`Link`] hears for it.
//!
//! Whoever asks names all that it has each time, so nothing here has to outlive the leader: the next one finds in the tables what
//! was not heard.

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

/// JobClients that may ask at a time: as many as may be connected, since most ask without a pause.
const HEARERS_MAX: usize = 20_000;
/// Listeners that one call may begin. More than one is needed only when the last one ended under it.
const LINKS_A_CALL: usize = 3;

/// One start of a JobClient's process.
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
        Err(not_leader("this JobClient was forgotten while it asked; ask again"))
    }

    /// What hears for it; a new one if need be.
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
            let text = format!("{HEARERS_MAX} JobClients ask for feedback already");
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
