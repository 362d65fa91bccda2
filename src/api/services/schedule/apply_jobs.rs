//! `ScheduleService.ApplyJobs`: plans the definitions on a linearizable read, and proposes only those that
//! need a write. A dry run, a refusal and a call that changes nothing add no log entry.

use std::collections::BTreeMap;

use raftsman_domain::JobId;
use raftsman_jobtracker::{CallerContext, Committed};
use raftsman_protocol::{Reason, RpcError, pb};
use raftsman_state_machine::schema::command::RequestKey;
use raftsman_state_machine::schema::job_set::{AppliedJob, ApplyJobs, ApplyOutcome};
use raftsman_state_machine::{Command, Reply, Rows};
use tonic::Status;

use super::apply_plan::{Plan, Planned, Planner};
use super::{apply_options, check_job_count, parse_set};
use crate::common::backend::{Backend, read_snapshot};
use crate::common::handler_support::{
    commit_info, mismatch_status, propose_command, request_key, storage_error,
};
use crate::services::job::service::{parse_reason, reply_error, submitter};

/// Reports that the caller lacks a right, and returns the error.
type Deny<'a> = &'a (dyn Fn(String) -> Status + Sync);

/// `right` is the reason why the caller may only read, if there is one.
pub(crate) async fn apply_jobs(
    tracker: &dyn Backend,
    mut request: pb::ApplyJobsRequest,
    right: Result<(), String>,
    deny: Deny<'_>,
) -> Result<pb::ApplyJobsResponse, Status> {
    if !request.dry_run {
        right.clone().map_err(deny)?;
    }
    let (set, reason) = (parse_set(&request.job_set)?, parse_reason(&request.reason)?);
    check_job_count("jobs", request.jobs.len())?;
    let key = request_key(request.idempotency.take(), "apply_jobs", &request)?;
    let planner = Planner {
        request: &request,
        set: &set,
        guard: CallerContext::current().and_then(|context| context.guard).unwrap_or_default(),
        may_apply: right.is_ok(),
        submitter: submitter(),
        now: tracker.now(),
        assumed: apply_options::assumed_rows(&request)?,
    };
    let stored_key = if request.dry_run { &RequestKey::None } else { &key };
    let (mut plan, first_attempt) = read_plan(tracker, &planner, stored_key, deny).await?;
    if let Some(done) = first_attempt {
        return replay(plan, &done);
    }
    let writes: Vec<_> = plan.iter().filter_map(|job| job.write.clone()).collect();
    if request.dry_run || writes.is_empty() || plan.iter().any(Planned::is_refused) {
        return Ok(response(plan, Some(pb::Committed::default())));
    }
    let count = writes.len();
    let apply = ApplyJobs {
        request: key.clone(),
        set: set.clone(),
        take_over: request.take_over,
        reason,
        jobs: writes,
    };
    let done = propose_command(tracker, Command::ApplyJobs(apply)).await?;
    if done.replayed {
        // The first attempt was committed after the plan was read.
        return replay(read_plan(tracker, &planner, &key, deny).await?.0, &done);
    }
    let Reply::Applied(results) = &done.reply else { return Err(reply_error(&done)) };
    if results.len() != count {
        return Err(mismatch_status(&done));
    }
    for (job, result) in plan.iter_mut().filter(|job| job.write.is_some()).zip(results) {
        job.record(result);
    }
    let is_refused = plan.iter().any(Planned::is_refused);
    Ok(response(plan, if is_refused { Some(pb::Committed::default()) } else { commit_info(&done) }))
}

/// Returns the plan, and the stored reply if the request is a retry.
async fn read_plan(
    tracker: &dyn Backend,
    planner: &Planner<'_>,
    key: &RequestKey,
    deny: Deny<'_>,
) -> Result<(Vec<Planned>, Option<Committed>), Status> {
    let read = |rows: &Rows<'_>| Ok((planner.plan(rows)?, rows.first_reply(key)?, rows.meta().applied));
    let (plan, first_reply, index) = read_snapshot(tracker, read).await?;
    let mut jobs = match plan {
        Plan::Jobs(jobs) => jobs,
        Plan::Denied(text) => return Err(deny(text)),
    };
    tracker
        .read(|machine| planner.add_plans(machine.tables(), &mut jobs))
        .map_err(|error| storage_error(&error))?;
    let term = tracker.term();
    let first_attempt = first_reply.map(|reply| match reply {
        Reply::Duplicate(first) => Committed { index, term, reply: *first, replayed: true },
        reply => Committed { index, term, reply, replayed: false },
    });
    Ok((jobs, first_attempt))
}

/// Rebuilds the response of the first attempt. Its stored reply covers only the definitions that needed a
/// write, so they are matched by job id. The other definitions were left as they were.
fn replay(mut plan: Vec<Planned>, done: &Committed) -> Result<pb::ApplyJobsResponse, Status> {
    let Reply::Applied(results) = &done.reply else { return Err(reply_error(done)) };
    let mut written: BTreeMap<Option<JobId>, &AppliedJob> =
        results.iter().map(|result| (result.job, result)).collect();
    for job in &mut plan {
        match job.member_job.and_then(|id| written.remove(&Some(id))) {
            Some(result) => job.record(result),
            None if job.write.is_some() || job.is_refused() => return Err(outdated_retry()),
            None => {}
        }
    }
    let was_refused = results.iter().any(|result| matches!(result.outcome, ApplyOutcome::Refused(_)));
    if was_refused || !written.is_empty() {
        return Err(outdated_retry());
    }
    Ok(response(plan, commit_info(done)))
}

fn outdated_retry() -> Status {
    let text = "the first attempt of this request was refused, or its jobs have changed since; send it again \
                with a new idempotency key";
    RpcError::unknown(Reason::IdempotencyMismatch, text).into()
}

fn response(plan: Vec<Planned>, committed: Option<pb::Committed>) -> pb::ApplyJobsResponse {
    pb::ApplyJobsResponse { results: plan.into_iter().map(|job| job.result).collect(), committed }
}
