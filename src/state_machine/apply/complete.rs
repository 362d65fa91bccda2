//! Applies the results of executions (LTS log type FINISHED).
//!
//! A result is accepted if it belongs to the run's current execution. A result that is resent because its
//! acknowledgement was lost gets the same reply again. Any other result is stale: it is acknowledged and
//! recorded in the job log, but does not change the run. Only the late success of an at-most-once run dismisses it.

use std::sync::Arc;

use raftsman_domain::{Action, RunId, Timestamp};

use super::dismiss::dismiss_run;
use crate::ReadRows;
use crate::lifecycle::checkpoints::{at_most_once, lost_executions, parking};
use crate::lifecycle::end::{self, RunEnd};
use crate::lifecycle::gates::breakers;
use crate::lifecycle::requeue::end_attempt;
use crate::lifecycle::start::overlap;
use crate::lifecycle::workflow::{output, replacement};
use crate::lifecycle::{failure_handlers, revision, suspension};
use crate::schema::command::{Complete, Completion};
use crate::schema::reply::{CompleteReply, Reply};
use crate::schema::row::{
    ActiveRun, ActiveState, Attempt, AttemptEnd, FinalState, HistoryRow, JobLogKind, JobLogRow, Requester,
    StopReason,
};
use crate::tables::base_store::BaseError;
use crate::tables::job_log;
use crate::tables::transaction::Change;

const LATE_SUCCESS: &str = "its execution succeeded after the cluster had lost contact with the TaskTracker";

pub(super) fn apply(change: &mut Change<'_>, complete: &Complete) -> Result<Reply, BaseError> {
    let indexes = change.indexes();
    let executing = complete.results.iter().filter_map(|result| indexes.execution(result.execution));
    change.prefetch_ending_runs(executing.map(|(run, _)| run))?;
    let replies = complete.results.iter().map(|result| complete_execution(change, result));
    replies.collect::<Result<_, _>>().map(Reply::Completed)
}

fn complete_execution(change: &mut Change<'_>, result: &Completion) -> Result<CompleteReply, BaseError> {
    let current = match change.indexes().execution(result.execution) {
        Some((run, _)) => change.active_run(run)?.map(|live| (run, live)),
        None => None,
    };
    // The index shows the state before this command, so check the row too: a batch may contain the same
    // result twice.
    let current = current.filter(|(_, live)| live.execution().is_some_and(|(id, _)| id == result.execution));
    let Some((run, live)) = current else { return handle_duplicate_or_stale(change, result) };
    let mut live = ActiveRun::clone(&live);
    // Job code that ignores its wait must not be able to skip it, so the reported outcome does not matter.
    if live.extension.wait.is_some() {
        end_attempt(change, &mut live, AttemptEnd::Completed(Action::ExecuteLater), String::new());
        live.extension.parks += 1;
        live.extension.forgiven_reclaims = live.reclaims;
        change.count(&live.node_group, |group| group.count_execution(Action::ExecuteLater))?;
        return parking::park(change, run, live).map(|()| CompleteReply::Accepted);
    }
    let action = result.outcome.action;
    end_attempt(change, &mut live, AttemptEnd::Completed(action), result.outcome.error.clone());
    if let Some(ended) = live.attempts.last_mut() {
        ended.resent = result.resent;
    }
    match action {
        Action::ExecuteSuccess => {
            if let ActiveState::Executing { since, .. } = live.state {
                breakers::on_success(change, &live, since)?;
            }
            output::on_success(change, (run, live), result.execution, run_end(FinalState::Succeeded, result))
        }
        Action::ExecuteFailed => end_with(change, run, live, FinalState::Failed, result),
        Action::ExecuteLater | Action::ExecuteException => retry_or_end(change, run, live, result),
    }?;
    Ok(CompleteReply::Accepted)
}

fn end_with(
    change: &mut Change<'_>,
    run: RunId,
    live: ActiveRun,
    final_state: FinalState,
    result: &Completion,
) -> Result<(), BaseError> {
    end::end_run(change, run, live, run_end(final_state, result))
}

fn run_end(final_state: FinalState, completion: &Completion) -> RunEnd {
    let outcome = &completion.outcome;
    let (result, error) = (outcome.result.clone(), outcome.error.clone());
    let error_origin = completion.extension.error_origin.clone();
    let is_dismissed = completion.extension.dismissed && outcome.action == Action::ExecuteFailed;
    let runner_action = Some(outcome.action);
    RunEnd { result, error_origin, runner_action, is_dismissed, ..RunEnd::without_result(final_state, error) }
}

fn retry_or_end(
    change: &mut Change<'_>,
    run: RunId,
    mut live: ActiveRun,
    result: &Completion,
) -> Result<(), BaseError> {
    let is_free = breakers::on_failure(change, (run, &mut live), &result.outcome.error)?;
    match live.stop {
        Some(StopReason::Cancel) => return end_with(change, run, live, FinalState::Cancelled, result),
        Some(StopReason::Terminate) => return end_with(change, run, live, FinalState::Failed, result),
        // An unknown outcome belongs in the dead queue, even if the job was replaced.
        None if result.outcome.action == Action::ExecuteException
            && at_most_once::applies(change, run, &live)? =>
        {
            return end_with(change, run, live, FinalState::Dead, result);
        }
        None if live.superseded || replacement::forbids_retry(change, &live)? => {
            return end_with(change, run, live, FinalState::Failed, result);
        }
        None => {}
    }
    // The newest revision decides whether and when to retry, even if the job was updated during this
    // execution.
    let Some(job) = change.job(run.job)? else {
        return end_with(change, run, live, FinalState::Dead, result);
    };
    let spec = Arc::clone(&job.spec);
    if live.retries >= spec.retry.retries_max || at_most_once::applies(change, run, &live)? {
        return end_with(change, run, live, FinalState::Dead, result);
    }
    let delay = result.outcome.retry_after.unwrap_or_else(|| spec.retry.delay(run, live.retries + 1));
    let until = change.now() + delay;
    let is_suspended = suspension::is_suspended(change, run.job, &live)?;
    if is_suspended && live.periodic && !spec.is_on_demand() && !live.is_resumable() {
        let mut failed = RunEnd::without_result(FinalState::Failed, "its job was suspended");
        failed.error_origin.clone_from(&result.extension.error_origin);
        return end::end_run(
            change,
            run,
            live,
            RunEnd { runner_action: Some(result.outcome.action), ..failed },
        );
    }
    if spec.rely_on_previous_cycle && next_cycle_comes_first(change, run, &live, until)? {
        return end_with(change, run, live, FinalState::Failed, result);
    }
    if is_free {
        live.extension.free_retries += 1;
    } else {
        live.retries += 1;
    }
    breakers::follow_retries(change, &mut live, &spec);
    let waiting = ActiveState::Waiting { until };
    live.state = if is_suspended { suspension::suspended_state(&waiting) } else { waiting };
    overlap::end_turn(change, run)?;
    live.reset_log();
    change.count(&live.node_group, |group| {
        group.retried += 1;
        group.count_execution(result.outcome.action);
    })?;
    revision::adopt_newest(change, run, &mut live)?;
    change.put_active(run, live)
}

/// Implements LTS's rule that a retry is dropped if the job's next occurrence is due no later than the retry.
fn next_cycle_comes_first(
    change: &Change<'_>,
    run: RunId,
    live: &ActiveRun,
    until: Timestamp,
) -> Result<bool, BaseError> {
    if !live.periodic || live.is_resumable() {
        return Ok(false);
    }
    let next = change.periodic(run.job)?.and_then(|row| row.next_delayed_time());
    Ok(next.is_some_and(|next| next <= until))
}

/// Handles a result that does not belong to a current execution: it is either a duplicate or stale.
fn handle_duplicate_or_stale(
    change: &mut Change<'_>,
    result: &Completion,
) -> Result<CompleteReply, BaseError> {
    if change.job(result.run.job)?.is_none() {
        // The job was purged or deleted, although some of its rows may still exist.
        return Ok(CompleteReply::Stale);
    }
    if let Some(live) = change.active_run(result.run)?
        && let Some(index) = recorded_attempt(&live.attempts, live.extension.parks, result)
    {
        if !live.attempts[index].resent {
            let mut live = ActiveRun::clone(&live);
            live.attempts[index].resent = true;
            change.put_active(result.run, live)?;
        }
        return Ok(CompleteReply::Accepted);
    }
    if let Some(row) = change.history_row(result.run)?
        && let Some(index) = recorded_attempt(&row.attempts, row.extension.parks, result)
    {
        if !row.attempts[index].resent {
            let mut new = HistoryRow::clone(&row);
            new.attempts[index].resent = true;
            change.update_history(result.run, row, new)?;
        }
        return Ok(CompleteReply::Accepted);
    }
    log_stale_result(change, result)?;
    if result.outcome.action == Action::ExecuteSuccess
        && lost_executions::record_late_success(change, result.run, result.execution)?
    {
        // A run that an operator has already retried or dismissed stays as it is.
        dismiss_run(change, result.run, Requester { by: None, reason: LATE_SUCCESS.to_owned() })?;
        failure_handlers::on_late_success(change, result.run)?;
    }
    Ok(CompleteReply::Stale)
}

/// Returns the index of the attempt that an earlier delivery of this result ended.
fn recorded_attempt(attempts: &[Attempt], parks: u32, result: &Completion) -> Option<usize> {
    // An execution that parked its run is recorded as LATER, whatever it reported.
    let fits = |action| action == result.outcome.action || parks > 0 && action == Action::ExecuteLater;
    attempts.iter().position(|attempt| {
        attempt.execution == result.execution
            && matches!(attempt.end, AttemptEnd::Completed(action) if fits(action))
    })
}

/// Logs a stale result, but only for a known run: retention cleanup would never find a line about an unknown
/// run.
fn log_stale_result(change: &mut Change<'_>, result: &Completion) -> Result<(), BaseError> {
    if change.active_run(result.run)?.is_none() && change.history_row(result.run)?.is_none() {
        return Ok(());
    }
    let Some(job) = change.job(result.run.job)? else { return Ok(()) };
    change.count(&job.spec.node_group, |group| group.stale += 1)?;
    let kind = JobLogKind::StaleCompletion { action: result.outcome.action };
    let row = JobLogRow { at: change.now(), execution: Some(result.execution), kind };
    job_log::write(change, result.run, row);
    Ok(())
}
