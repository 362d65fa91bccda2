//! TaskTracker long polling at the leader. Each polling TaskTracker has an ordinary session, whose stream a
//! [`SessionBridge`] runs on its behalf.
//!
//! The session provides all delivery guarantees. Every poll lists all executions that the TaskTracker holds,
//! so no state here has to survive a leader change: the next poll attaches to the new leader.

mod book;
mod link;
#[cfg(test)]
mod tests;
mod unlinked;

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tonic::Status;

use self::book::{EXECUTIONS_A_CALL, Over};
use self::link::Link;
use super::edge::{within, wrong};
use super::session::from_tracker;
use super::tracker_scope::TrackerScope;
use crate::domain::{ExecutionId, FieldError, Identity, NodeGroup};
use crate::jobtracker::JobTracker;
use crate::jobtracker::leader::LeaderHandle;
use crate::jobtracker::session::FromTracker;
use crate::wire::pb::session_request::Message;
use crate::wire::{Fault, Reason, pb};

/// The maximum number of polling TaskTrackers. It matches the number that may be connected, because most poll
/// continuously.
const POLLERS_MAX: usize = 20_000;
/// The maximum number of sessions that one poll may open. It needs another only if the previous one ended
/// during the poll.
const SESSIONS_A_POLL: usize = 3;

/// Identifies one incarnation of a TaskTracker process.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Who {
    node_group: NodeGroup,
    identity: Identity,
    start: u64,
}

impl Who {
    fn read(node_group: &str, identity: &str, start: u64) -> Result<Who, Status> {
        match (NodeGroup::new(node_group), Identity::new(identity)) {
            (Ok(node_group), Ok(identity)) => Ok(Who { node_group, identity, start }),
            (group, identity) => Err(wrong(group.err().into_iter().chain(identity.err()).collect())),
        }
    }
}

pub(super) struct Polls {
    tracker: JobTracker,
    links: Arc<Mutex<BTreeMap<Who, Arc<Link>>>>,
}

impl Polls {
    pub(super) fn of(tracker: &JobTracker) -> Polls {
        Polls { tracker: tracker.clone(), links: Arc::default() }
    }

    pub(super) async fn poll(
        &self,
        leader: &LeaderHandle,
        mut poll: pb::PollRequest,
    ) -> Result<pb::PollResponse, Status> {
        let (who, _) = self.identify(&poll.node_group, &poll.identity, poll.start_number)?;
        poll.capacity = poll.capacity.max(1);
        for _ in 0..SESSIONS_A_POLL {
            let link = self.link(leader, &who, &poll)?;
            match link.poll(&poll).await {
                Ok(answer) => return Ok(answer),
                Err(Over::Ended) => {}
                Err(Over::Replaced) if self.has_newer(&who, &link) => {}
                Err(over) => return Err(over.into()),
            }
        }
        Err(Over::Ended.into())
    }

    pub(super) async fn report(&self, report: pb::ReportRequest) -> Result<pb::ReportResponse, Status> {
        let (who, _) = self.identify(&report.node_group, &report.identity, report.start_number)?;
        let pb::ReportRequest { logs, progress, .. } = report;
        let logs: Vec<_> = logs.into_iter().filter(|of| !of.lines.is_empty()).collect();
        if logs.iter().any(|of| of.lines[0].number == 0) {
            let problem =
                "is 0; number the lines of each execution from 1, so that resent lines can be \
                 deduplicated";
            return Err(wrong(vec![FieldError::new("logs.lines.number", problem)]));
        }
        check_count("logs", logs.len())?;
        let link = self.known(&who);
        if let Some(link) = &link {
            link.progress(progress).await;
        }
        let acks = within(async {
            if let Some(link) = link
                && let Some(acks) = link.report(&logs).await
            {
                return Ok(acks);
            }
            unlinked::report(&self.tracker, &who, logs).await
        });
        Ok(pb::ReportResponse { logs: acks.await? })
    }

    pub(super) async fn complete(
        &self,
        complete: pb::CompleteRequest,
    ) -> Result<pb::CompleteResponse, Status> {
        let (who, scope) = self.identify(&complete.node_group, &complete.identity, complete.start_number)?;
        let mut results = complete.results;
        check_count("results", results.len())?;
        self.name_runs(&mut results);
        let completed = Message::Completed(pb::Completed { results: results.clone(), free_slots: 0 });
        let read =
            from_tracker(completed).map_err(|errors| wrong(errors.into_iter().map(own_path).collect()))?;
        let Some(FromTracker::Completed { results: mut read, .. }) = read.filter(|_| !results.is_empty())
        else {
            return Err(wrong(vec![FieldError::new("results", "is empty; give at least one")]));
        };
        let answers = within(async {
            if let Some(link) = self.known(&who)
                && let Some(answers) = link.complete(&results).await
            {
                return Ok(answers);
            }
            scope.strip_foreign_runs(&self.tracker, &mut read);
            unlinked::complete(&self.tracker, &who, read).await
        });
        Ok(pb::CompleteResponse { answers: answers.await? })
    }

    pub(super) async fn give_back(&self, back: pb::ReturnRequest) -> Result<pb::ReturnResponse, Status> {
        let (who, _) = self.identify(&back.node_group, &back.identity, back.start_number)?;
        let returned = pb::Returned { executions: back.executions, reason: back.reason };
        within(async {
            match self.known(&who) {
                Some(link) if link.give_back(&returned).await.is_some() => Ok(()),
                Some(_) | None => unlinked::give_back(&self.tracker, &who, &returned).await,
            }
        })
        .await?;
        Ok(pb::ReturnResponse {})
    }

    /// Returns the TaskTracker that a request names, if the caller may act as it.
    fn identify(&self, node_group: &str, identity: &str, start: u64) -> Result<(Who, TrackerScope), Status> {
        let who = Who::read(node_group, identity, start)?;
        let scope = TrackerScope::of(&self.tracker, &who.node_group, &who.identity)?;
        Ok((who, scope))
    }

    fn known(&self, who: &Who) -> Option<Arc<Link>> {
        self.links.lock().get(who).filter(|link| !link.is_over() && link.has_scope_of_caller()).cloned()
    }

    fn has_newer(&self, who: &Who, than: &Arc<Link>) -> bool {
        self.links.lock().get(who).is_some_and(|link| !Arc::ptr_eq(link, than))
    }

    /// Returns the bridge for a poll, or opens a new session if none matches.
    fn link(&self, leader: &LeaderHandle, who: &Who, poll: &pb::PollRequest) -> Result<Arc<Link>, Status> {
        let mut links = self.links.lock();
        if let Some(link) = links
            .get(who)
            .filter(|link| !link.is_over() && link.takes_kinds_of(poll) && link.has_scope_of_caller())
        {
            return Ok(Arc::clone(link));
        }
        if links.len() >= POLLERS_MAX && !links.contains_key(who) {
            let text = format!("the leader has reached its limit of {POLLERS_MAX} polling TaskTrackers; retry \
             later or run fewer TaskTrackers");
            return Err(Fault::not_applied(Reason::Busy, text).into());
        }
        let (link, responses) = Link::open(&self.tracker, leader.clone(), poll)?;
        links.insert(who.clone(), Arc::clone(&link));
        drop(links);
        let (all, who, heard) = (Arc::clone(&self.links), who.clone(), Arc::clone(&link));
        tokio::spawn(async move {
            heard.hear(responses).await;
            let mut links = all.lock();
            if links.get(&who).is_some_and(|link| Arc::ptr_eq(link, &heard)) {
                links.remove(&who);
            }
        });
        Ok(link)
    }

    /// Fills in missing run ids. A resent result is recognised by its run id, which most callers omit.
    fn name_runs(&self, results: &mut [pb::ExecutionResult]) {
        self.tracker.look(|machine| {
            for result in results.iter_mut().filter(|result| result.run_id.is_empty()) {
                let run = machine.tables().indexes().execution(ExecutionId::from_u64(result.execution));
                result.run_id = run.map(|(run, _)| run.to_string()).unwrap_or_default();
            }
        });
    }
}

fn check_count(field: &'static str, count: usize) -> Result<(), Status> {
    let problem = || format!("has {count} executions; at most {EXECUTIONS_A_CALL} are allowed in one call");
    let wrong_count = (count > EXECUTIONS_A_CALL).then(|| wrong(vec![FieldError::new(field, problem())]));
    wrong_count.map_or(Ok(()), Err)
}

/// Converts a field path of the session message into the corresponding path of the request.
fn own_path(wrong: FieldError) -> FieldError {
    let field = wrong.field.strip_prefix("completed.").map(str::to_owned);
    FieldError { field: field.map_or(wrong.field, Into::into), ..wrong }
}
