//! Makes jobs match their definitions and records them as members of a job set. Every definition is planned before
//! anything is written, so that one refusal leaves all jobs unchanged.

pub(crate) mod edited_steps;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use raftsman_domain::{JobId, JobSpec, Millis, Schedule, TaskId};

use super::common::idempotency;
use super::{change_gate, resume, retry, submit, suspend, update};
use crate::ReadRows;
use crate::lifecycle::active::is_active;
use crate::lifecycle::{end, revision_history, run_summary, start};
use crate::rules::job_set::{
    Decision, JobPlan, Planner, Step, estimated_position, has_same_work, moves_end, pending_gates,
};
use crate::rules::work::position;
use crate::schema::command::{JobOperation, JobRef, RequestKey, Retry, RetryFrom, Suspend};
use crate::schema::job_set::{
    AppliedJob, ApplyJobs, ApplyOutcome, ApplyRefusal, JobDefinition, SetMemberRow,
};
use crate::schema::key::Key;
use crate::schema::level::Rule;
use crate::schema::position::SchedulePosition;
use crate::schema::reply::Reply;
use crate::schema::row::{JobRow, LoggedOperation, Recurrence, Requester, Row, StoredReply};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

pub(super) fn apply(change: &mut Change<'_>, command: &ApplyJobs) -> Result<Reply, BaseError> {
    apply_assuming(change, command, &BTreeMap::new())
}

/// Only a dry run has `assumed` gates and calendars.
pub(crate) fn apply_assuming(
    change: &mut Change<'_>,
    command: &ApplyJobs,
    assumed: &BTreeMap<Key, Row>,
) -> Result<Reply, BaseError> {
    idempotency::deduplicate(change, &command.request, |change| {
        let decisions = decide(change, command, assumed)?;
        let results = if decisions.iter().any(|decision| decision.step == Step::Refuse) {
            decisions.into_iter().map(|decision| decision.plan.result).collect()
        } else {
            let executed = command
                .jobs
                .iter()
                .zip(decisions)
                .map(|(definition, decision)| execute(change, command, definition, decision));
            executed.collect::<Result<Vec<AppliedJob>, BaseError>>()?
        };
        Ok(StoredReply::Applied(results))
    })
}

/// Plans against the state before the command. That is valid because no two definitions share a key or a job.
fn decide(
    change: &Change<'_>,
    command: &ApplyJobs,
    assumed: &BTreeMap<Key, Row>,
) -> Result<Vec<Decision>, BaseError> {
    let rows = change.rows_before();
    let planner =
        Planner { rows, set: &command.set, take_over: command.take_over, definitions: &[], assumed };
    let planner = Planner { definitions: &planner.declaring(&command.jobs)?, ..planner };
    let mut claimed = planner.claimed(&command.jobs)?;
    let (mut keys, mut decisions) = (BTreeSet::new(), Vec::with_capacity(command.jobs.len()));
    for definition in &command.jobs {
        let mut decision = planner.decide(definition, |job| claimed.contains(&job))?;
        claimed.extend(decision.plan.result.job);
        if !definition.task_ids().all(|task| keys.insert((&definition.spec.node_group, task))) {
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
    definition: &JobDefinition,
    decision: Decision,
) -> Result<AppliedJob, BaseError> {
    let Decision { mut plan, step, hash, mut recorded, is_released } = decision;
    let spec = &plan.desired;
    // An unchanged job also restores its gate, if that was deleted.
    if plan.result.outcome != ApplyOutcome::Ended {
        let pending = pending_gates(definition, change)?;
        pending.iter().try_for_each(|gate| change_gate::put_declared(change, gate))?;
    }
    if let Some(old_task) = &plan.renamed_from {
        let holder = change.find_job(&spec.node_group, old_task)?;
        change.delete(Key::SetMember(spec.node_group.clone(), old_task.clone()))?;
        change.delete(Key::TaskKey(spec.node_group.clone(), old_task.clone()))?;
        if let Some((id, old)) =
            holder.or(plan.member.as_ref().map(|member| member.job)).zip(plan.stored.take())
        {
            rename(change, command, (id, &old), &spec.task_id)?;
            plan.stored = change.job(id)?;
        }
    }
    let predecessor = plan.member.as_deref().filter(|_| !is_released);
    let create = |change: &mut Change<'_>| create_job(change, command, (definition, &plan), predecessor);
    let (outcome, id) = match (step, &plan.stored) {
        (Step::Keep(member), _) => match plan.result.job {
            Some(id) if plan.renamed_from.is_some() || plan.suspends.is_some() => {
                (plan.result.outcome.clone(), id)
            }
            _ => {
                if plan.needs_write {
                    change.put_set_member(&spec.node_group, &spec.task_id, member)?;
                }
                return Ok(plan.result);
            }
        },
        (Step::Refuse, _) => return Ok(plan.result),
        (Step::Revise(id), Some(old)) => {
            // Settling the due occurrences can end the job, in which case the rules for ended jobs apply.
            update::settle_due_occurrences(change, id, old, spec)?;
            if is_active(change, id)? {
                record(change, command, (id, old), spec)?;
                update::revise(change, id, old, spec)?;
                (ApplyOutcome::Updated, id)
            } else if definition.extension.expired || has_same_work(change.feature_level(), &old.spec, spec) {
                (ApplyOutcome::Ended, id)
            } else if !is_used_up(change, &plan, predecessor)? {
                (ApplyOutcome::Created, create(change)?)
            } else if let Some(member) = predecessor.filter(|row| row.set.is_some() && row.job != id) {
                // The member must remember its own job, whose occurrences count towards a higher count.
                let member = SetMemberRow { set: Some(command.set.clone()), ..member.clone() };
                change.put_set_member(&spec.node_group, &spec.task_id, member)?;
                let (outcome, revision) = (ApplyOutcome::Ended, old.revision);
                return Ok(AppliedJob { outcome, revision, suspended: false, ..plan.result });
            } else {
                (ApplyOutcome::Ended, id)
            }
        }
        (Step::Replace(id), Some(old)) => {
            record(change, command, (id, old.as_ref()), spec)?;
            update::move_task_key(change, id, &old.spec, spec)?;
            let mut old = JobRow::clone(old);
            // Resuming the job afterwards would skip the first occurrence of a schedule that starts now.
            if plan.suspends == Some(false) {
                old.suspended = None;
                crate::lifecycle::suspension::delete_details(change, id)?;
                let requester = Requester::of(&command.request, &reason(command));
                change.log_job(id, LoggedOperation::Resumed, requester)?;
            }
            submit::replace(change, id, &old, spec)?;
            (ApplyOutcome::Updated, id)
        }
        (Step::Restart(id), Some(old)) => {
            record(change, command, (id, old.as_ref()), spec)?;
            update::revise(change, id, old, spec)?;
            restart_schedule(change, id, &old.spec)?;
            (ApplyOutcome::Updated, id)
        }
        (Step::Continue(id, target), Some(old)) => {
            record(change, command, (id, old.as_ref()), spec)?;
            update::revise(change, id, old, spec)?;
            // If the retry needs a choice, the run stays in the dead queue, and the plan warns that nothing has started.
            if let Some(target) = target {
                let request = Retry {
                    request: RequestKey::None,
                    target,
                    reason: reason(command),
                    from: RetryFrom::Failure,
                };
                retry::apply(change, &request)?;
            }
            (ApplyOutcome::Updated, id)
        }
        (Step::EditSteps(edited), Some(old)) => {
            let id = edited.run.job;
            record(change, command, (id, old.as_ref()), spec)?;
            update::revise(change, id, old, spec)?;
            edited_steps::continue_run(change, &edited, old.suspended, reason(command))?;
            (ApplyOutcome::Updated, id)
        }
        (Step::Create, _) | (_, None) => (ApplyOutcome::Created, create(change)?),
    };
    if let Some(suspends) = plan.suspends.filter(|_| outcome == ApplyOutcome::Updated) {
        let operation = JobOperation {
            request: RequestKey::None,
            job: JobRef::Id(id),
            expected_revision: 0,
            reason: reason(command),
        };
        if suspends {
            suspend::apply(change, &Suspend { operation, by: String::new(), until: None })?;
        } else {
            resume::apply(change, &operation)?;
        }
    }
    let job = change.job(id)?;
    let revision = job.as_ref().map_or(0, |job| job.revision);
    // The job may have ended just now.
    let final_position = change.run_summary(id)?.and_then(|summary| summary.extension.final_position);
    recorded.final_position = final_position.or(recorded.final_position).filter(|it| it.job == id);
    let member = SetMemberRow {
        set: Some(command.set.clone()),
        job: id,
        revision,
        definition: Some(hash),
        extension: recorded,
    };
    change.put_set_member(&spec.node_group, &spec.task_id, member)?;
    let suspended = job.is_some_and(|job| job.suspended.is_some());
    Ok(AppliedJob { outcome, job: Some(id), revision, suspended, joined: plan.result.joined })
}

/// Creates the job of a definition. If it continues an ended job, it has only the missing occurrences.
fn create_job(
    change: &mut Change<'_>,
    command: &ApplyJobs,
    (definition, plan): (&JobDefinition, &JobPlan),
    predecessor: Option<&SetMemberRow>,
) -> Result<JobId, BaseError> {
    let spec = &plan.desired;
    let previous = change.find_job(&spec.node_group, &spec.task_id)?;
    let id = match definition.extension.suspended || plan.suspends == Some(true) {
        true => {
            // A declared suspension has no end.
            let until = match &plan.member {
                Some(pruned) if !definition.extension.suspended => pruned.extension.suspended_until,
                Some(_) | None => None,
            };
            submit::create_suspended(change, spec, until, Requester::of(&command.request, &reason(command)))?
        }
        false => crate::lifecycle::start::create_job(change, spec)?,
    };
    if let Some(previous) = previous {
        run_summary::inherit_times(change, (id, spec.as_ref()), previous)?;
    }
    match inherited_position(change, predecessor, spec)? {
        Some(position) => start::position::resume_new_job(change, (id, spec), position)?,
        None => resume_without_position(change, id, plan)?,
    }
    Ok(id)
}

/// Whether a new job would have no occurrence left, now that the stored job has ended.
fn is_used_up(
    change: &Change<'_>,
    plan: &JobPlan,
    predecessor: Option<&SetMemberRow>,
) -> Result<bool, BaseError> {
    let (spec, now) = (&plan.desired, change.now());
    let position = inherited_position(change, predecessor, spec)?
        .or_else(|| estimated_position(plan.stored.as_deref(), plan.used_count, spec, now));
    Ok(position.is_some_and(|position| change.rows_before().is_used_up(spec, position, now)))
}

fn inherited_position(
    change: &Change<'_>,
    predecessor: Option<&SetMemberRow>,
    spec: &JobSpec,
) -> Result<Option<SchedulePosition>, BaseError> {
    let Some(member) = predecessor else { return Ok(None) };
    Ok(position::inherited(member, change.run_summary(member.job)?.as_deref(), spec))
}

/// Continues a job that has left no position, such as one that ended below feature level 18.
fn resume_without_position(change: &mut Change<'_>, id: JobId, plan: &JobPlan) -> Result<(), BaseError> {
    let spec = &plan.desired;
    let is_extended = Rule::NewBoundsKeepInterval.applies_at(change.feature_level())
        && plan.stored.as_ref().is_some_and(|earlier| moves_end(&earlier.spec, spec));
    if let (Some(used), Schedule::Repeat(repeat)) =
        (plan.used_count.or(is_extended.then_some(0)), &spec.schedule)
        && let Some(mut row) = change.periodic(id)?.map(Arc::unwrap_or_clone)
        && let Recurrence::Grid { next, remaining, .. } = &mut row.recurrence
    {
        *remaining = remaining.map(|left| left.saturating_sub(used));
        if let Some(earlier) = &plan.stored {
            let ended = earlier.end_marker.as_ref().map_or(change.now(), |(_, at)| *at);
            let has_fixed_times =
                repeat.first.or(spec.extension.start).is_some() && !spec.extension.fixed_delay;
            *next = match has_fixed_times {
                true => repeat.advance_to(*next, ended + Millis::new(1)),
                false => (*next).max(ended + repeat.interval),
            };
        }
        if let Some(position) = row.extension.allocated_mut().and_then(|it| it.position.as_mut()) {
            position.used = used;
        }
        end::store_or_end_recurrence(change, id, row)?;
    }
    Ok(())
}

/// Gives an active or ended job another task id. That is a revision of its own, which changes nothing else.
fn rename(
    change: &mut Change<'_>,
    command: &ApplyJobs,
    (id, old): (JobId, &JobRow),
    task: &TaskId,
) -> Result<(), BaseError> {
    let spec = Arc::new(JobSpec { task_id: task.clone(), ..JobSpec::clone(&old.spec) });
    record(change, command, (id, old), &spec)?;
    change.put_task_key(&spec, id)?;
    update::revise(change, id, old, &spec)
}

/// Writes the job's next revision to the job log and the revision history.
fn record(
    change: &mut Change<'_>,
    command: &ApplyJobs,
    (id, old): (JobId, &JobRow),
    spec: &JobSpec,
) -> Result<(), BaseError> {
    change.log_job(
        id,
        LoggedOperation::Updated(old.revision + 1),
        Requester::of(&command.request, &reason(command)),
    )?;
    revision_history::record(change, (id, old), spec, &command.reason, Some(&command.set))
}

fn reason(command: &ApplyJobs) -> String {
    match command.reason.as_str() {
        "" => format!("applied from job set {}", command.set),
        reason => format!("applied from job set {}: {reason}", command.set),
    }
}

/// Starts the schedule of a pruned job again. It reuses the periodic row that counts the job's remaining runs.
fn restart_schedule(change: &mut Change<'_>, id: JobId, previous: &JobSpec) -> Result<(), BaseError> {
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
        return start::start_schedule_after(change, id, (&job.spec, Some(previous)), from);
    }
    let recurrence = Recurrence::Stopped { restart: true };
    change.put_periodic(id, start::new_periodic_row(now, &job.spec, recurrence, from))
}
