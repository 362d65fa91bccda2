//! Creates the failure handler of a run in the command that ends the run, so that no failure can be lost with a leader.
//!
//! A run passes its waiting handlers on to its manual retries, and the first success among those cancels them.

use std::sync::Arc;

use raftsman_domain::{Action, JobId, JobSpec, RunFailure, RunFailureCause, RunId};

use super::end::Initiator;
use super::{active, revision, start, stop};
use crate::ReadRows;
use crate::schema::command::ReclaimReason;
use crate::schema::level::Rule;
use crate::schema::row::{
    ActiveRun, AttemptEnd, FinalState, HistoryRow, LoggedOperation, Requester, SkipReason, StopReason,
};
use crate::schema::workflow::Halt;
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// How many handlers a run inherits from the runs that it retries. It bounds the row if no TaskTracker takes them.
const INHERITED_MAX: usize = 32;

const LATER_SUCCESS: &str = "the failed run has succeeded since";

/// Creates or cancels handlers for a run that is ending, and records in its history those that a retry inherits.
#[inline]
pub(super) fn on_run_ended(
    change: &mut Change<'_>,
    (run, live): (RunId, &ActiveRun),
    history: &mut HistoryRow,
    (action, initiator): (Option<Action>, Initiator),
) -> Result<(), BaseError> {
    let inherited = &live.extension.earlier_handlers;
    if history.final_state == FinalState::Succeeded {
        return inherited.iter().try_for_each(|handler| cancel(change, *handler));
    }
    if !inherited.is_empty() {
        history.extension.earlier_handlers.clone_from(inherited);
    }
    if !Rule::FailuresHaveHandlers.applies_at(change.feature_level())
        || history.final_state == FinalState::Cancelled && initiator != Initiator::Termination
        || live.extension.child.is_some()
        || change.job(run.job)?.is_none()
        || change.spec_of(run.job, live.revision)?.extension.failure_handler.is_none()
    {
        return Ok(());
    }
    let spec = revision::effective_spec(change, run, live)?;
    let halt = match live.parent_state().and(live.extension.workflow) {
        Some(id) => change.required_workflow(id)?.halt.clone(),
        None => None,
    };
    let is_restore =
        initiator == Initiator::Restore || halt == Some(Halt::Restore) || change.tables_before().is_restoring;
    if is_restore || live.stop == Some(StopReason::Cancel) || is_ended_by_replacement(live, &spec, action) {
        return Ok(());
    }
    let cause = match history.final_state {
        FinalState::Skipped { reason: SkipReason::DeadlinePassed, .. } => RunFailureCause::StartDeadline,
        FinalState::Skipped { .. } => return Ok(()),
        _ if live.stop.is_some() || initiator == Initiator::Termination => RunFailureCause::Terminated,
        _ if halt == Some(Halt::Timeout) => RunFailureCause::TimedOut,
        _ if live.parent_state().is_some() => RunFailureCause::StepFailed,
        _ => cause_of_last_attempt(history, &spec),
    };
    let failure = RunFailure {
        run,
        task_id: spec.task_id.clone(),
        kind: spec.kind.clone(),
        planned: live.planned(),
        cause,
        error: history.error.clone(),
        outcome_unknown: live.extension.outcome_unknown,
    };
    history.extension.handler = create(change, (live, &spec), &failure)?;
    Ok(())
}

/// Returns the handlers that the manual retry of a run cancels if it succeeds.
pub(super) fn inherited_by_retry(
    change: &Change<'_>,
    original: &HistoryRow,
) -> Result<Vec<JobId>, BaseError> {
    let mut waiting = Vec::new();
    for handler in handlers_of(original) {
        if active::is_active(change, handler)? {
            waiting.push(handler);
        }
    }
    Ok(waiting.split_off(waiting.len().saturating_sub(INHERITED_MAX)))
}

/// Cancels the handlers of a dead at-most-once run whose lost execution has reported a success after all.
pub(crate) fn on_late_success(change: &mut Change<'_>, run: RunId) -> Result<(), BaseError> {
    let Some(row) = change.history_row(run)? else { return Ok(()) };
    handlers_of(&row).try_for_each(|handler| cancel(change, handler))
}

fn handlers_of(row: &HistoryRow) -> impl Iterator<Item = JobId> {
    row.extension.earlier_handlers.iter().copied().chain(row.extension.handler)
}

/// Whether the run would have continued if its job had not been replaced.
fn is_ended_by_replacement(live: &ActiveRun, spec: &JobSpec, action: Option<Action>) -> bool {
    let has_failed_anyway = match action {
        Some(Action::ExecuteLater | Action::ExecuteException) => live.retries >= spec.retry.retries_max,
        Some(Action::ExecuteFailed | Action::ExecuteSuccess) => true,
        None => false,
    };
    live.superseded && live.stop.is_none() && !live.extension.outcome_unknown && !has_failed_anyway
}

fn cause_of_last_attempt(history: &HistoryRow, spec: &JobSpec) -> RunFailureCause {
    let Some(attempt) = history.attempts.last() else { return RunFailureCause::Failed };
    match attempt.end {
        AttemptEnd::Completed(Action::ExecuteFailed | Action::ExecuteSuccess) => RunFailureCause::Failed,
        // A TaskTracker reports a timeout like any other exception.
        AttemptEnd::Completed(Action::ExecuteException)
            if spec.run_timeout.is_some_and(|timeout| attempt.ended.since(attempt.started) >= timeout) =>
        {
            RunFailureCause::TimedOut
        }
        AttemptEnd::Completed(Action::ExecuteLater | Action::ExecuteException) => {
            RunFailureCause::RetriesExhausted
        }
        AttemptEnd::Reclaimed(ReclaimReason::TimedOut) => RunFailureCause::TimedOut,
        AttemptEnd::Reclaimed(_) | AttemptEnd::Interrupted => RunFailureCause::WorkerLost,
    }
}

fn create(
    change: &mut Change<'_>,
    (live, spec): (&ActiveRun, &JobSpec),
    failure: &RunFailure,
) -> Result<Option<JobId>, BaseError> {
    let Some(mut handler) = spec.handler_for(failure.clone()) else { return Ok(None) };
    // An update can hide the payload of an execution, and the input of a trigger stays secret after an update.
    handler.extension.secret_payload |= live.extension.secret_input
        || change.job(failure.run.job)?.is_some_and(|newest| newest.spec.extension.secret_payload);
    // A submit can take any task id, so the loop passes at most the active jobs of the node group.
    let mut collisions = 0;
    while active::task_key_holder(change, &handler.node_group, &handler.task_id)?.is_some() {
        collisions += 1;
        handler.task_id = failure.handler_task_id(collisions);
    }
    start::create_job(change, &Arc::new(handler)).map(Some)
}

/// An executing handler is left alone, because stopping it could leave its work half done.
fn cancel(change: &mut Change<'_>, handler: JobId) -> Result<(), BaseError> {
    // A submit may have replaced the handler with other work.
    if change.job(handler)?.is_none_or(|job| job.spec.extension.failure.is_none()) {
        return Ok(());
    }
    for (run, live) in change.active_runs(handler)? {
        if !live.is_in_flight() {
            let requester = Requester { by: None, reason: LATER_SUCCESS.to_owned() };
            change.log_operation(run, LoggedOperation::Cancelled, requester)?;
            stop::cancel_run(change, run, &live)?;
        }
    }
    Ok(())
}
