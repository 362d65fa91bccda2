//! TaskTracker long polling at the leader. Each polling TaskTracker has an ordinary session, whose stream a
//! [`SessionBridge`] runs on its behalf.
//!
//! The session provides all delivery guarantees. Every poll lists all executions that the TaskTracker holds,
//! so no state here has to survive a leader change: the next poll attaches to the new leader.

mod bridge;
mod pending_jobs;
mod sessionless;
mod state;
mod streamed;
#[cfg(test)]
mod tests;
mod wait_limit;

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::future::join_all;
use parking_lot::Mutex;
use prost::Message as _;
use raftsman_domain::{ExecutionId, FieldError, Identity, NodeGroup};
use raftsman_jobtracker::JobTracker;
use raftsman_jobtracker::leader::LeaderHandle;
use raftsman_jobtracker::session_messages::FromTracker;
use raftsman_protocol::pb::session_request::Message;
use raftsman_protocol::{PROCESS_HEADER, Reason, RpcError, pb};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tonic::{Request, Status};

use self::bridge::{LARGE_RESPONSE_BYTES, SessionBridge};
use self::state::{EXECUTIONS_PER_CALL_MAX, SessionEnd};
use self::wait_limit::WaitLimit;
use crate::auth::tasktracker_scope::TrackerScope;
use crate::common::handler_support::{invalid_argument, with_commit_timeout};
use crate::streams::session_messages::{SAMPLES_PER_POLL_MAX, from_tracker};

/// The maximum number of polling TaskTrackers. It matches the number that may be connected, because most poll
/// continuously.
const POLLERS_MAX: usize = 20_000;
/// The maximum number of sessions that one poll may open. It needs another only if the previous one ended
/// during the poll.
const SESSIONS_PER_POLL_MAX: usize = 3;
/// The maximum number of polls in one call. It bounds the work of one request.
const POLLS_PER_CALL_MAX: usize = 1_000;

/// Identifies one incarnation of a TaskTracker process.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct TaskTrackerKey {
    node_group: NodeGroup,
    identity: Identity,
    start: u64,
}

impl TaskTrackerKey {
    fn parse(node_group: &str, identity: &str, start: u64) -> Result<TaskTrackerKey, Status> {
        match (NodeGroup::new(node_group), Identity::new(identity)) {
            (Ok(node_group), Ok(identity)) => Ok(TaskTrackerKey { node_group, identity, start }),
            (group, identity) => {
                Err(invalid_argument(group.err().into_iter().chain(identity.err()).collect()))
            }
        }
    }
}

pub(crate) struct TaskTrackerPolls {
    tracker: JobTracker,
    bridges: Arc<Mutex<BTreeMap<TaskTrackerKey, Arc<SessionBridge>>>>,
    wait_limit: WaitLimit,
}

impl TaskTrackerPolls {
    pub(crate) fn of(tracker: &JobTracker) -> TaskTrackerPolls {
        let wait_limit = WaitLimit::new(tracker.options().sessions.heartbeat);
        TaskTrackerPolls { tracker: tracker.clone(), bridges: Arc::default(), wait_limit }
    }

    /// Serves several polls, and ends the wait of all when the first returns.
    pub(crate) async fn poll_many(
        &self,
        leader: &LeaderHandle,
        polls: Vec<pb::PollRequest>,
        process: u64,
    ) -> Result<pb::PollManyResponse, Status> {
        if !(1..=POLLS_PER_CALL_MAX).contains(&polls.len()) {
            let problem = format!("has {} polls; give from 1 to {POLLS_PER_CALL_MAX}", polls.len());
            return Err(invalid_argument(vec![FieldError::new("polls", problem)]));
        }
        let wait_ended = &CancellationToken::new();
        let serve = |poll: pb::PollRequest| async move {
            let _ends_the_others = wait_ended.drop_guard_ref();
            if poll.heartbeat_only || poll.leave {
                return None;
            }
            self.poll(leader, poll, process, wait_ended).await.ok()
        };
        // A withheld response counts as lost, so the TaskTracker's own poll gets its jobs.
        let mut bytes_left = LARGE_RESPONSE_BYTES;
        let mut fits = |response: &pb::PollResponse| {
            let bytes = response.jobs.iter().map(|job| job.encoded_len()).sum();
            bytes_left.checked_sub(bytes).map(|left| bytes_left = left).is_some()
        };
        let responses = join_all(polls.into_iter().map(serve)).await.into_iter();
        let results = responses.map(|response| pb::PollResult { response: response.filter(&mut fits) });
        Ok(pb::PollManyResponse { results: results.collect() })
    }

    /// Serves one poll, which waits for something to deliver at most until `wait_ended` is cancelled.
    pub(crate) async fn poll(
        &self,
        leader: &LeaderHandle,
        mut poll: pb::PollRequest,
        process: u64,
        wait_ended: &CancellationToken,
    ) -> Result<pb::PollResponse, Status> {
        let deadline = self.wait_limit.deadline(Instant::now(), process);
        let wait = || tokio::time::timeout_at(deadline, wait_ended.cancelled());
        let (key, _) = self.identify(&poll.node_group, &poll.identity, poll.start_number)?;
        if poll.heartbeat_only && !poll.session_id.is_empty() {
            return with_commit_timeout(streamed::renew_lease(&self.tracker, leader, key, poll.session_id))
                .await;
        }
        if poll.heartbeat_only {
            // A new session must not renew the lease, because the jobs in the download may have been reclaimed.
            let Some(bridge) = self.existing_bridge(&key) else {
                let text = "the leader has no open session for this TaskTracker; poll without heartbeat_only";
                return Err(RpcError::not_applied(Reason::SessionUnknown, text).into());
            };
            return bridge.poll(&self.tracker, &poll, wait()).await.map_err(Status::from);
        }
        check_samples(&poll.samples)?;
        poll.capacity = poll.capacity.max(1);
        for _ in 0..SESSIONS_PER_POLL_MAX {
            let bridge = self.bridge(leader, &key, &poll, process)?;
            match bridge.poll(&self.tracker, &poll, wait()).await {
                Ok(response) => return Ok(response),
                Err(SessionEnd::Ended) => {}
                Err(SessionEnd::Replaced) if self.has_newer(&key, &bridge) => {}
                Err(end) => return Err(end.into()),
            }
        }
        Err(SessionEnd::Ended.into())
    }

    pub(crate) async fn report(&self, report: pb::ReportRequest) -> Result<pb::ReportResponse, Status> {
        let (key, _) = self.identify(&report.node_group, &report.identity, report.start_number)?;
        let pb::ReportRequest { logs, progress, .. } = report;
        let logs: Vec<_> = logs.into_iter().filter(|batch| !batch.lines.is_empty()).collect();
        logs.iter().try_for_each(|batch| check_line_numbers("logs.lines.number", &batch.lines))?;
        check_count("logs", logs.len())?;
        let bridge = self.existing_bridge(&key);
        if let Some(bridge) = &bridge {
            bridge.progress(progress).await;
        }
        let acks = with_commit_timeout(async {
            if let Some(bridge) = bridge
                && let Some(acks) = bridge.report(&logs).await
            {
                return Ok(acks);
            }
            sessionless::report(&self.tracker, &key, logs).await
        });
        Ok(pb::ReportResponse { logs: acks.await? })
    }

    /// `marking` commits the request's marks, and is awaited only if the request is valid.
    pub(crate) async fn complete(
        &self,
        complete: pb::CompleteRequest,
        marking: impl Future<Output = Vec<u64>>,
    ) -> Result<pb::CompleteResponse, Status> {
        let (key, scope) = self.identify(&complete.node_group, &complete.identity, complete.start_number)?;
        let pb::CompleteRequest { mut results, accepts_jobs, marks, .. } = complete;
        check_count("results", results.len())?;
        check_count("marks", marks.len())?;
        if results.is_empty() && !marks.is_empty() {
            return Ok(pb::CompleteResponse { marked: marking.await, ..Default::default() });
        }
        results.iter().try_for_each(|result| check_line_numbers("results.lines.number", &result.lines))?;
        self.fill_run_ids(&mut results);
        let completed = Message::Completed(pb::Completed { results: results.clone(), free_slots: 0 });
        let parsed = from_tracker(completed)
            .map_err(|errors| invalid_argument(errors.into_iter().map(with_request_path).collect()))?;
        let Some(FromTracker::Completed { results: mut parsed, lines, .. }) =
            parsed.filter(|_| !results.is_empty())
        else {
            return Err(invalid_argument(vec![FieldError::new("results", "is empty; give at least one")]));
        };
        let bridge = self.existing_bridge(&key);
        let carrier = bridge.as_deref().and_then(|bridge| accepts_jobs.then(|| bridge.hold_jobs()));
        let acks = with_commit_timeout(async {
            if let Some(bridge) = &bridge
                && let Some(acks) = bridge.complete(&results).await
            {
                return Ok(acks);
            }
            scope.strip_foreign_runs(&self.tracker, &mut parsed);
            scope.mask_own_token(&mut parsed);
            // An overloaded cluster or a low disk rejects lines, which must not hold the results back.
            let _dropped = sessionless::store_lines(&self.tracker, &key, lines).await;
            sessionless::complete(&self.tracker, &key, parsed).await
        });
        // The marks are proposed first, so that the results, which pass through the session, can still join their entry.
        let (marked, answers) = tokio::join!(biased; marking, acks);
        let answers = answers?;
        let jobs = carrier.map(|carrier| carrier.take_jobs()).unwrap_or_default();
        Ok(pb::CompleteResponse { answers, jobs, marked })
    }

    pub(crate) async fn return_executions(
        &self,
        request: pb::ReturnRequest,
    ) -> Result<pb::ReturnResponse, Status> {
        let (key, _) = self.identify(&request.node_group, &request.identity, request.start_number)?;
        let returned = pb::Returned { executions: request.executions, reason: request.reason };
        with_commit_timeout(async {
            match self.existing_bridge(&key) {
                Some(bridge) if bridge.return_executions(&returned).await.is_some() => Ok(()),
                Some(_) | None => sessionless::return_executions(&self.tracker, &key, &returned).await,
            }
        })
        .await?;
        Ok(pb::ReturnResponse {})
    }

    /// Returns the TaskTracker that a request names, if the caller may act as it.
    fn identify(
        &self,
        node_group: &str,
        identity: &str,
        start: u64,
    ) -> Result<(TaskTrackerKey, TrackerScope), Status> {
        let key = TaskTrackerKey::parse(node_group, identity, start)?;
        let scope = TrackerScope::of(&self.tracker, &key.node_group, &key.identity)?;
        Ok((key, scope))
    }

    fn existing_bridge(&self, key: &TaskTrackerKey) -> Option<Arc<SessionBridge>> {
        self.bridges
            .lock()
            .get(key)
            .filter(|bridge| !bridge.has_ended() && bridge.has_scope_of_caller())
            .cloned()
    }

    fn has_newer(&self, key: &TaskTrackerKey, than: &Arc<SessionBridge>) -> bool {
        self.bridges.lock().get(key).is_some_and(|bridge| !Arc::ptr_eq(bridge, than))
    }

    /// Returns the bridge for a poll, or opens a new session if none matches.
    fn bridge(
        &self,
        leader: &LeaderHandle,
        key: &TaskTrackerKey,
        poll: &pb::PollRequest,
        process: u64,
    ) -> Result<Arc<SessionBridge>, Status> {
        let mut bridges = self.bridges.lock();
        if let Some(bridge) = bridges.get(key).filter(|bridge| {
            !bridge.has_ended() && bridge.has_hello_of(poll, process) && bridge.has_scope_of_caller()
        }) {
            return Ok(Arc::clone(bridge));
        }
        if bridges.len() >= POLLERS_MAX && !bridges.contains_key(key) {
            let text = format!(
                "the leader has reached its limit of {POLLERS_MAX} polling TaskTrackers; retry \
             later or run fewer TaskTrackers"
            );
            return Err(RpcError::not_applied(Reason::Busy, text).into());
        }
        let (bridge, responses) = SessionBridge::open(&self.tracker, leader.clone(), poll, process)?;
        bridges.insert(key.clone(), Arc::clone(&bridge));
        drop(bridges);
        let (all, key, receiving) = (Arc::clone(&self.bridges), key.clone(), Arc::clone(&bridge));
        tokio::spawn(async move {
            receiving.receive(responses).await;
            let mut bridges = all.lock();
            if bridges.get(&key).is_some_and(|bridge| Arc::ptr_eq(bridge, &receiving)) {
                bridges.remove(&key);
            }
        });
        Ok(bridge)
    }

    /// Fills in missing run ids. A resent result is recognised by its run id, which most callers omit.
    fn fill_run_ids(&self, results: &mut [pb::ExecutionResult]) {
        self.tracker.with_state(|machine| {
            for result in results.iter_mut().filter(|result| result.run_id.is_empty()) {
                let run = machine.tables().indexes().execution(ExecutionId::from_u64(result.execution));
                result.run_id = run.map(|(run, _)| run.to_string()).unwrap_or_default();
            }
        });
    }
}

/// Returns the number of a poll's process, or 0 if the poll has none.
pub(crate) fn process_number<T>(poll: &Request<T>) -> Result<u64, Status> {
    let Some(header) = poll.metadata().get(PROCESS_HEADER) else { return Ok(0) };
    header.to_str().ok().and_then(|text| text.parse().ok()).ok_or_else(|| {
        let problem = "is not an unsigned 64-bit decimal number; draw one random number when the process starts, and send it \
                       with every poll of its TaskTrackers";
        invalid_argument(vec![FieldError::new(PROCESS_HEADER, problem)])
    })
}

/// Rejects invalid samples before they reach the session, which would end because of them.
fn check_samples(samples: &[pb::Sample]) -> Result<(), Status> {
    let invalid = |field, problem: String| Err(invalid_argument(vec![FieldError::new(field, problem)]));
    if samples.is_empty() {
        return Ok(());
    }
    if samples.len() > SAMPLES_PER_POLL_MAX as usize {
        let count = samples.len();
        return invalid(
            "samples",
            format!("has {count} samples; at most {SAMPLES_PER_POLL_MAX} are allowed in one poll"),
        );
    }
    if samples.iter().any(|sample| sample.number == 0) {
        return invalid("samples.number", "is 0; number the samples of a process from 1".into());
    }
    from_tracker(Message::Samples(pb::Samples { samples: samples.to_vec() }))
        .map(drop)
        .map_err(invalid_argument)
}

fn check_line_numbers(field: &'static str, lines: &[pb::BizLogLine]) -> Result<(), Status> {
    if lines.first().is_some_and(|line| line.number == 0) {
        let problem =
            "is 0; number the lines of each execution from 1, so that resent lines can be deduplicated";
        return Err(invalid_argument(vec![FieldError::new(field, problem)]));
    }
    Ok(())
}

fn check_count(field: &'static str, count: usize) -> Result<(), Status> {
    let problem =
        || format!("has {count} executions; at most {EXECUTIONS_PER_CALL_MAX} are allowed in one call");
    let wrong_count =
        (count > EXECUTIONS_PER_CALL_MAX).then(|| invalid_argument(vec![FieldError::new(field, problem())]));
    wrong_count.map_or(Ok(()), Err)
}

/// Converts a field path of the session message into the corresponding path of the request.
fn with_request_path(violation: FieldError) -> FieldError {
    let field = violation.field.strip_prefix("completed.").map(str::to_owned);
    FieldError { field: field.map_or(violation.field, Into::into), ..violation }
}
