//! Makes jobs match their definitions and records them as members of a job set. Every definition is planned before
//! anything is written, so that one refusal leaves all jobs unchanged.

use std::collections::BTreeSet;
use std::sync::Arc;

use raftsman_domain::{JobId, JobSpec};

use super::common::idempotency;
use super::{submit, update};
use crate::lifecycle::active::is_active;
use crate::lifecycle::{gates, revision_history, start};
use crate::query::job_set::{Decision, Planner, Step, definition_hash};
use crate::schema::job_set::{AppliedJob, ApplyJobs, ApplyOutcome, ApplyRefusal, SetMemberRow};
use crate::schema::reply::Reply;
use crate::schema::row::{JobRow, LoggedOperation, Recurrence, Requester, StoredReply};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

pub(super) fn apply(change: &mut Change<'_>, command: &ApplyJobs) -> Result<Reply, BaseError> {
    idempotency::deduplicate(change, &command.request, |change| {
        let decisions = decide(change, command)?;
        let results = if decisions.iter().any(|decision| decision.step == Step::Refuse) {
            decisions.into_iter().map(|decision| decision.plan.result).collect()
        } else {
            let executed = decisions.into_iter().map(|decision| execute(change, command, decision));
            executed.collect::<Result<Vec<AppliedJob>, BaseError>>()?
        };
        Ok(StoredReply::Applied(results))
    })
}

/// Plans against the state before the command. That is valid because no two definitions share a key or a job.
fn decide(change: &Change<'_>, command: &ApplyJobs) -> Result<Vec<Decision>, BaseError> {
    let rows = change.rows_before();
    let planner =
        Planner { rows, set: &command.set, take_over: command.take_over, definitions: &command.jobs };
    let mut claimed = BTreeSet::<JobId>::new();
    for definition in &command.jobs {
        claimed.extend(rows.find_job(&definition.spec.node_group, &definition.spec.task_id)?);
    }
    let (mut keys, mut decisions) = (BTreeSet::new(), Vec::with_capacity(command.jobs.len()));
    for definition in &command.jobs {
        let mut decision = planner.decide(definition, |job| claimed.contains(&job))?;
        claimed.extend(decision.plan.result.job);
        if !keys.insert((&definition.spec.node_group, &definition.spec.task_id)) {
            let problem = "an earlier job has the same node group and task id; remove one of the two";
            decision.plan.result.outcome = ApplyOutcome::Refused(ApplyRefusal::Invalid(problem.to_owned()));
            decision.step = Step::Refuse;
        }
        decisions.push(decision);
    }
    Ok(decisions)
}

fn execute(
    change: &mut Change<'_>,
    command: &ApplyJobs,
    decision: Decision,
) -> Result<AppliedJob, BaseError> {
    let Decision { plan, step, hash } = decision;
    let spec = &plan.desired;
    // An unchanged job also restores its gate, if that was deleted.
    if plan.result.outcome != ApplyOutcome::Ended {
        gates::declare(change, spec)?;
    }
    let (outcome, id) = match (step, &plan.stored) {
        (Step::Keep(member), _) => {
            if plan.needs_write {
                change.put_set_member(&spec.node_group, &spec.task_id, member)?;
            }
            return Ok(plan.result);
        }
        (Step::Refuse, _) => return Ok(plan.result),
        (Step::Revise(id), Some(old)) => revise(change, command, (id, old.as_ref()), spec)?,
        (Step::Replace(id), Some(old)) => {
            record(change, command, (id, old.as_ref()), spec)?;
            update::move_task_key(change, id, &old.spec, spec)?;
            submit::replace(change, id, old, spec)?;
            (ApplyOutcome::Updated, id)
        }
        (Step::Restart(id), Some(old)) => {
            record(change, command, (id, old.as_ref()), spec)?;
            update::revise(change, id, old, spec)?;
            restart_schedule(change, id)?;
            (ApplyOutcome::Updated, id)
        }
        (Step::Create, _) | (_, None) => (ApplyOutcome::Created, submit::create_job(change, spec)?),
    };
    let job = change.job(id)?;
    let revision = job.as_ref().map_or(0, |job| job.revision);
    let member = SetMemberRow { set: Some(command.set.clone()), job: id, revision, definition: Some(hash) };
    change.put_set_member(&spec.node_group, &spec.task_id, member)?;
    let suspended = job.is_some_and(|job| job.suspended.is_some());
    Ok(AppliedJob { outcome, job: Some(id), revision, suspended, joined: plan.result.joined })
}

/// Updates a job in place. Settling its due occurrences can end it, in which case the rules for ended jobs apply.
fn revise(
    change: &mut Change<'_>,
    command: &ApplyJobs,
    (id, old): (JobId, &JobRow),
    spec: &Arc<JobSpec>,
) -> Result<(ApplyOutcome, JobId), BaseError> {
    update::settle_due_occurrences(change, id, old, spec)?;
    if is_active(change, id)? {
        record(change, command, (id, old), spec)?;
        update::revise(change, id, old, spec)?;
        return Ok((ApplyOutcome::Updated, id));
    }
    if definition_hash(&old.spec) == definition_hash(spec) {
        return Ok((ApplyOutcome::Ended, id));
    }
    Ok((ApplyOutcome::Created, submit::create_job(change, spec)?))
}

/// Writes the job's next revision to the job log and the revision history.
fn record(
    change: &mut Change<'_>,
    command: &ApplyJobs,
    (id, old): (JobId, &JobRow),
    spec: &JobSpec,
) -> Result<(), BaseError> {
    let reason = match command.reason.as_str() {
        "" => format!("applied from job set {}", command.set),
        reason => format!("applied from job set {}: {reason}", command.set),
    };
    change.log_job(
        id,
        LoggedOperation::Updated(old.revision + 1),
        Requester::of(&command.request, &reason),
    )?;
    revision_history::record(change, (id, old), spec, &command.reason, Some(&command.set))
}

/// Starts the schedule of a pruned job again. It reuses the periodic row that counts the job's remaining runs.
fn restart_schedule(change: &mut Change<'_>, id: JobId) -> Result<(), BaseError> {
    let (Some(job), Some(row)) = (change.job(id)?, change.periodic(id)?) else { return Ok(()) };
    let (now, revision) = (change.now(), job.revision);
    change.put_job(id, JobRow { schedule_revision: revision, schedule_since: now, ..JobRow::clone(&job) })?;
    let from = start::StartingPoint {
        revision,
        schedule_revision: revision,
        number: row.next_number,
        active_runs: row.active_runs,
        suspended: row.suspended,
    };
    if job.spec.is_periodic() {
        return start::start_schedule(change, id, &job.spec, from);
    }
    let recurrence = Recurrence::Stopped { restart: true };
    change.put_periodic(id, start::new_periodic_row(now, &job.spec, recurrence, from))
}
