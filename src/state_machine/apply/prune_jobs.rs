//! Removes jobs from a job set and ends their schedules. Unlike a cancellation, it lets every run finish that is due,
//! executing or waiting for a retry. It ends only jobs that the set applied.

use raftsman_domain::{JobId, NodeGroup, TaskId};

use super::cancel;
use super::common::idempotency;
use crate::ReadRows;
use crate::lifecycle::stop::cancel_run;
use crate::lifecycle::workflow::halt;
use crate::lifecycle::{end, occurrences, revision_history, suspension};
use crate::rules::job_set::applied_job;
use crate::rules::job_set::held_runs::{is_held_at_gate, is_held_workflow};
use crate::schema::job_set::{PruneJobs, SetMemberRow};
use crate::schema::key::Key;
use crate::schema::level::{CHECKPOINTS, COMPOSITION, Rule};
use crate::schema::reply::Reply;
use crate::schema::row::{
    ActiveRun, ActiveState, JobRow, LoggedOperation, PeriodicRow, Recurrence, Requester, StoredReply,
};
use crate::schema::workflow::Halt;
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

pub(super) fn apply(change: &mut Change<'_>, command: &PruneJobs) -> Result<Reply, BaseError> {
    idempotency::deduplicate(change, &command.request, |change| {
        let pruned = command.tasks.iter().map(|(group, task)| prune(change, command, group, task));
        pruned.collect::<Result<Vec<bool>, BaseError>>().map(StoredReply::Pruned)
    })
}

/// Returns whether the key belonged to the set.
fn prune(
    change: &mut Change<'_>,
    command: &PruneJobs,
    group: &NodeGroup,
    task: &TaskId,
) -> Result<bool, BaseError> {
    let member = change.set_member(group, task)?;
    let Some(mut member) = member.filter(|member| member.set.as_ref() == Some(&command.set)) else {
        return Ok(false);
    };
    let mut is_remembered = false;
    if let Some(job) = applied_job(change.rows_before(), group, task)? {
        member.extension.pruned_while_suspended = change.feature_level() >= COMPOSITION
            && job.row.suspended.is_some()
            && !member.extension.declared_suspended;
        member.extension.suspended_until = suspension::end_to_remember(change, job.id)?;
        let is_stopped = end_schedule(change, command, &member)?;
        if job.row.suspended.is_some() && !job.row.is_held() {
            stop_held_runs(change, job.id, &member)?;
        }
        // Retention finds the row by the job's current key. A one-shot job that gets its run needs no row: if it
        // returns to the files, it is an ended job like any other.
        is_remembered = job.row.spec.node_group == *group && (is_stopped || job.row.spec.is_periodic());
    }
    if is_remembered {
        change.put_set_member(group, task, SetMemberRow { set: None, ..*member })?;
    } else {
        change.delete(Key::SetMember(group.clone(), task.clone()))?;
    }
    Ok(true)
}

/// No file would resume these runs, so they would keep their permits and never clean up. A run without steps that an operator has
/// suspended can still be resumed, unless it has started at a gate.
fn stop_held_runs(change: &mut Change<'_>, id: JobId, member: &SetMemberRow) -> Result<(), BaseError> {
    let is_declared = member.extension.declared_suspended;
    let rule = if is_declared { Rule::PruneStopsHeldWorkflows } else { Rule::PruneStopsSuspendedWorkflows };
    if !rule.applies_at(change.feature_level()) {
        return Ok(());
    }
    for (run, live) in change.active_runs(id)? {
        if is_held_workflow(&live) {
            halt::begin(
                change,
                run,
                ActiveRun { despite_suspend: true, ..ActiveRun::clone(&live) },
                Halt::Requested,
            )?;
        } else if is_held_at_gate(&live) || is_declared && matches!(live.state, ActiveState::Suspended { .. })
        {
            cancel_run(change, run, &live)?;
        }
    }
    Ok(())
}

/// Returns whether the job had a schedule left to end.
fn end_schedule(
    change: &mut Change<'_>,
    command: &PruneJobs,
    member: &SetMemberRow,
) -> Result<bool, BaseError> {
    let id = member.job;
    occurrences::settle_all_due(change, id)?;
    let Some(row) = change.periodic(id)? else { return cancel_unless_due(change, command, member) };
    // A due one-shot revision that waits for the runs of older revisions counts as a due run.
    let now = change.now();
    let is_due = change.job(id)?.is_some_and(|job| job.spec.one_shot_due(now) == Some(now));
    if is_due || row.recurrence == (Recurrence::Stopped { restart: false }) {
        return Ok(false);
    }
    stop_recurrence(change, id, &row, Requester::of(&command.request, &reason(command)))?;
    Ok(true)
}

/// Ends the schedule of a job whose due occurrences are settled.
pub(super) fn stop_recurrence(
    change: &mut Change<'_>,
    id: JobId,
    row: &PeriodicRow,
    requester: Requester,
) -> Result<(), BaseError> {
    change.log_job(id, LoggedOperation::Cancelled, requester)?;
    let recurrence = Recurrence::Stopped { restart: false };
    end::store_or_end_recurrence(change, id, PeriodicRow { recurrence, ..row.clone() })?;
    // Nothing would resume the held runs of the job, and they would be stale if it returned.
    if row.suspended && change.feature_level() >= CHECKPOINTS
        || change.job(id)?.is_some_and(|job| job.spec.is_on_demand())
    {
        for (run, live) in change.active_runs(id)? {
            if matches!(live.state, ActiveState::Suspended { .. }) {
                cancel_run(change, run, &live)?;
            }
        }
    }
    Ok(())
}

/// Cancels a one-shot job whose time has not come. Returns whether it did.
fn cancel_unless_due(
    change: &mut Change<'_>,
    command: &PruneJobs,
    member: &SetMemberRow,
) -> Result<bool, BaseError> {
    let id = member.job;
    let now = change.now();
    // No file would ever resume a run that the files had suspended.
    let is_held_back = |run: &ActiveRun| {
        member.extension.declared_suspended && matches!(run.state, ActiveState::Suspended { .. })
    };
    if !change
        .active_runs(id)?
        .iter()
        .any(|(_, run)| run.executions == 0 && (run.due > now || is_held_back(run)))
    {
        return Ok(false);
    }
    let reason = reason(command);
    change.log_job(id, LoggedOperation::Cancelled, Requester::of(&command.request, &reason))?;
    cancel::stop(change, id)?;
    // Retention purges a one-shot job at its first revision without looking for other rows. A second revision makes
    // it remove the membership row too.
    if let Some(job) = change.job(id)?.filter(|job| !job.may_have_details()) {
        revision_history::record(change, (id, job.as_ref()), &job.spec, &reason, Some(&command.set))?;
        change.put_job(id, JobRow { revision: job.revision + 1, updated: now, ..JobRow::clone(&job) })?;
    }
    Ok(true)
}

fn reason(command: &PruneJobs) -> String {
    match command.reason.as_str() {
        "" => format!("pruned from job set {}", command.set),
        reason => format!("pruned from job set {}: {reason}", command.set),
    }
}
