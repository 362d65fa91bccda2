//! Ends runs and jobs. A run's final state is written to the run history and, if the job requests it, to the
//! feedback for its JobClients. A job ends with its last run.

use std::sync::Arc;

use bytes::Bytes;
use raftsman_domain::{Action, ErrorOrigin, JobId, RunId};

use super::checkpoints::{at_most_once, inheritance, signal_reports, waits};
use super::job_alarms::Intent;
use super::revision::applied_work;
use super::start::{overlap, resubmission};
use super::{
    dead_queue, failure_handlers, feedback, gates, history_size, job_alarms, manual_retry, revision, start,
    workflow,
};
use crate::ReadRows;
use crate::lifecycle::workflow::failed_children;
use crate::schema::effect::Effect;
use crate::schema::extension::{ActiveRunExtension, HistoryExtension};
use crate::schema::finished_index::FinishedBatch;
use crate::schema::key::Key;
use crate::schema::level::{EXTENSIONS, HEALTH, JOB_SETS, Rule, SECRET_PAYLOADS};
use crate::schema::row::{
    ActiveRun, FinalState, GroupRow, HistoryRow, JobRow, PeriodicRow, Recurrence, SkipReason,
};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// How a run ended.
#[derive(Clone, Debug)]
pub(crate) struct RunEnd {
    pub(crate) final_state: FinalState,
    pub(crate) result: Bytes,
    pub(crate) error: String,
    pub(crate) error_origin: Option<Arc<ErrorOrigin>>,
    /// The action that the runner returned, if an execution result ended the run.
    pub(crate) runner_action: Option<Action>,
    /// Whether the execution's result has dismissed its failure.
    pub(crate) is_dismissed: bool,
    pub(crate) initiator: Initiator,
}

/// What has ended a run, in the cases in which neither the run nor its final state shows that.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Initiator {
    Other,
    /// The termination of a run that waits between two executions.
    Termination,
    Restore,
}

impl RunEnd {
    /// Describes the end of a run that has no execution result.
    pub(crate) fn without_result(final_state: FinalState, error: impl Into<String>) -> RunEnd {
        RunEnd {
            final_state,
            result: Bytes::new(),
            error: error.into(),
            error_origin: None,
            runner_action: None,
            is_dismissed: false,
            initiator: Initiator::Other,
        }
    }
}

/// Moves an active run to the run history.
pub(crate) fn end_run(
    change: &mut Change<'_>,
    run: RunId,
    mut live: ActiveRun,
    mut end: RunEnd,
) -> Result<(), BaseError> {
    at_most_once::derive_outcome(change, (run, &mut live), &mut end)?;
    change.delete(Key::Active(run))?;
    waits::clear(change, run, &mut live)?;
    inheritance::give_back(change, run, &mut live)?;
    signal_reports::on_run_ended(change, run, &live)?;
    // A schedule change or the next occurrence can cut a run's retries short. No later occurrence makes up
    // for a manual retry, so such a run returns to the dead queue.
    let is_cut_short = end.final_state == FinalState::Failed
        && live.stop.is_none()
        && end.runner_action != Some(Action::ExecuteFailed);
    let final_state =
        if is_cut_short && live.extension.planned.is_some() { FinalState::Dead } else { end.final_state };
    let is_child = live.extension.child.is_some();
    let is_dismissed =
        end.is_dismissed && final_state == FinalState::Failed && !live.extension.outcome_unknown;
    let gate = gates::on_run_ended(change, (run, &live), (final_state, is_dismissed))?;
    // A retry continues the items and returned steps of this run, whichever revision the job has by then.
    let has_secret_steps = live.extension.workflow.is_some()
        && change.feature_level() >= SECRET_PAYLOADS
        && revision::effective_spec(change, run, &live)?.extension.secret_payload;
    let steps_started =
        live.parent_state().filter(|_| change.feature_level() >= HEALTH).map(|state| state.since);
    let newest = change.job(run.job)?;
    let pending = match newest.as_deref() {
        Some(job) if applied_work::is_pending(change, (run.job, job), &live, final_state)? => Some(job),
        Some(_) | None => None,
    };
    let intent =
        if is_dismissed { Intent::Deliberate } else { Intent::of(change, (run, &live), final_state)? };
    let mut history = HistoryRow {
        revision: live.revision,
        schedule_revision: live.schedule_revision,
        manual: live.manual,
        due: live.due,
        ended: change.now(),
        final_state,
        retries: live.retries,
        reclaims: live.reclaims,
        executions: live.executions,
        attempts: std::mem::take(&mut live.attempts),
        result: end.result,
        error: end.error,
        extension: live
            .extension
            .allocated()
            .map(|fields| {
                HistoryExtension { gate, steps_started, ..history_extension(fields, final_state) }.into()
            })
            .unwrap_or_default(),
    };
    if end.error_origin.is_some()
        && final_state != FinalState::Succeeded
        && Rule::FailuresGroupByOrigin.applies_at(change.feature_level())
    {
        history.extension.error_origin = end.error_origin;
    }
    if has_secret_steps {
        history.extension.secret_input = true;
    }
    if is_dismissed {
        history.extension.dismissed = true;
    }
    if intent == Intent::Deliberate {
        history.extension.failure_closed = true;
    }
    if let Some(number) = live.extension.resolves {
        manual_retry::inherit_failure(change, RunId { number, ..run }, &mut history)?;
    }
    failure_handlers::on_run_ended(change, (run, &live), &mut history, (end.runner_action, end.initiator))?;
    if let Some(client_group) = &live.feedback_to {
        feedback::write(change, client_group, run, &history)?;
    }
    workflow::ending::on_run_ended(change, run, &live.extension, &history)?;
    // The alarm of the root names the step that failed.
    if let Some(job) = newest.as_ref().filter(|_| change.feature_level() >= JOB_SETS && !is_child) {
        job_alarms::on_run_ended(change, run, &job.spec, &history, (live.stop, intent))?;
        job_alarms::run_reports::on_run_ended(change, (run, &job.spec), &history)?;
    }
    let is_open_failure = history.may_be_open_failure()
        && !is_child
        && Rule::OpenFailuresAreProtected.applies_at(change.feature_level())
        && newest.as_ref().is_some_and(|job| history.is_failure_of(&job.spec));
    let bytes = history_size::of_run(change, run, &history, newest.as_deref())?;
    change.put_history(run, history)?;
    let is_kept = failed_children::on_run_ended(change, run, &live.extension, (final_state, live.created))?;
    if is_kept
        || is_open_failure
        || final_state == FinalState::Dead && change.feature_level() >= EXTENSIONS && !is_child
    {
        dead_queue::protect(change, &live.node_group, run);
    } else {
        change.put_finished(&live.node_group, run, bytes)?;
    }
    if let Some((links, job)) = live.extension.allocated().zip(newest.as_ref()) {
        super::backfill::on_run_ended(change, (run, &job.spec), links, final_state)?;
    }
    if let Some(original) = live.extension.resolves {
        manual_retry::on_retry_ended(change, run, original, live.executions)?;
    }
    // A backfill may have done the run's work already.
    if let Some(job) = newest.as_ref().filter(|_| final_state != FinalState::Succeeded) {
        job_alarms::on_failure_closed(change, (run.job, &job.spec))?;
    }
    let is_tolerated = intent != Intent::Unintended
        || workflow::ending::is_tolerated_failure(change, &live.extension, final_state)?;
    change.count(&live.node_group, |group| {
        group.retained += 1;
        match final_state {
            FinalState::Failed if is_tolerated => group.extension.tolerated_failed += 1,
            FinalState::Dead if is_tolerated => group.extension.tolerated_dead += 1,
            _ => {}
        }
        if let Some(action) = end.runner_action {
            group.count_execution(action);
        }
        count_final_state(group, final_state);
    })?;
    change.effect(Effect::Finished(run));
    overlap::end_turn(change, run)?;
    if let Some(key) = &live.extension.yielded_key {
        resubmission::on_run_ended(change, key)?;
    }
    if let Some(kept) = live.extension.input_revision {
        revision::release_spec(change, run.job, kept)?;
    }
    if newest.as_ref().is_some_and(|newest| newest.revision != live.revision) {
        revision::release_spec(change, run.job, live.revision)?;
    }
    if live.periodic {
        periodic_run_ended(change, run.job)
    } else if let Some(job) = pending {
        start_applied_work(change, run.job, job)
    } else {
        end_job(change, run.job, newest.as_deref())
    }
}

fn history_extension(live: &ActiveRunExtension, final_state: FinalState) -> HistoryExtension {
    HistoryExtension {
        planned: live.planned,
        overrides: live.overrides.clone(),
        secret_input: live.secret_input,
        dismissed: live.child.is_some() && final_state == FinalState::Dead,
        workflow: live.workflow,
        resumes: live.resumption.as_ref().map(|resumption| resumption.from),
        store: live.store,
        store_from: live.store_from,
        first_number: live.first_number,
        free_retries: live.free_retries,
        parks: live.parks,
        input_revision: live.input_revision,
        outcome_unknown: live.outcome_unknown,
        ..HistoryExtension::default()
    }
}

/// Skips a ready run that was not started before its deadline.
pub(crate) fn skip_after_deadline(
    change: &mut Change<'_>,
    id: RunId,
    live: ActiveRun,
) -> Result<(), BaseError> {
    let final_state = FinalState::Skipped { reason: SkipReason::DeadlinePassed, last: live.due, count: 1 };
    end_run(change, id, live, RunEnd::without_result(final_state, "could not start before its deadline"))
}

/// Adds a final state to the group's counters.
pub(crate) fn count_final_state(group: &mut GroupRow, final_state: FinalState) {
    match final_state {
        FinalState::Succeeded => group.succeeded += 1,
        FinalState::Failed => group.failed += 1,
        FinalState::Dead => group.dead += 1,
        FinalState::Cancelled => group.cancelled += 1,
        FinalState::Skipped { count, .. } => group.skipped += count,
    }
}

fn periodic_run_ended(change: &mut Change<'_>, id: JobId) -> Result<(), BaseError> {
    let Some(row) = change.periodic(id)? else { return Ok(()) };
    let mut row = PeriodicRow::clone(&row);
    row.active_runs = row.active_runs.saturating_sub(1);
    super::fixed_delay::on_run_ended(change.now(), &mut row);
    if row.active_runs > 0 && change.feature_level() >= EXTENSIONS {
        manual_retry::start_next(change, id)?;
    }
    store_or_end_recurrence(change, id, row)
}

/// Stores a periodic row, or ends the recurrence if it has no active run and no further occurrence.
pub(crate) fn store_or_end_recurrence(
    change: &mut Change<'_>,
    id: JobId,
    row: PeriodicRow,
) -> Result<(), BaseError> {
    if row.active_runs > 0 || !row.is_exhausted() {
        return change.put_periodic(id, row);
    }
    change.delete(Key::Periodic(id))?;
    let Some(newest) = change.job(id)? else { return Ok(()) };
    change.put_job(id, JobRow { next_number: row.next_number, ..JobRow::clone(&newest) })?;
    match row.recurrence {
        Recurrence::Stopped { restart: true } => start_pending_revision(change, id, &newest, row.next_number),
        Recurrence::Stopped { restart: false } | Recurrence::Planned { .. } | Recurrence::Grid { .. } => {
            job_alarms::on_schedule_ended(change, (id, &newest.spec), &row)?;
            start::position::store_final(change, (id, &newest.spec), &row)?;
            mark_end(change, id)?;
            let newest = change.job(id)?;
            end_job(change, id, newest.as_deref())
        }
    }
}

/// Writes an end marker for the job. A periodic job can end without any retained run, and retention cleanup
/// needs an index entry to find it.
fn mark_end(change: &mut Change<'_>, id: JobId) -> Result<(), BaseError> {
    let Some(row) = change.job(id)? else { return Ok(()) };
    unmark_end(change, id, &row)?;
    let mark = (row.spec.node_group.clone(), change.now());
    // Retention visits only node groups that have counters. A job that was moved may be the first in its group.
    if change.feature_level() >= JOB_SETS && !change.has(&Key::Group(mark.0.clone()))? {
        change.count(&mark.0, |_| ())?;
    }
    let end = RunId::of_whole(id);
    change.effect(Effect::Finished(end));
    change.put_finished_alone(&mark.0, mark.1, end, history_size::of_job(change, &row))?;
    change.put_job(id, JobRow { end_marker: Some(mark), ..JobRow::clone(&row) })
}

/// Removes the job's end marker, because the job has ended again or is being removed.
pub(crate) fn unmark_end(change: &mut Change<'_>, id: JobId, row: &JobRow) -> Result<(), BaseError> {
    let Some((group, at)) = &row.end_marker else { return Ok(()) };
    change.rewrite_finished(
        group,
        FinishedBatch { at: *at, first: RunId::of_whole(id), runs: Vec::new(), bytes: 0 },
    )
}

/// Starts the work that was applied to a one-shot job during its run, which has just ended.
pub(crate) fn start_applied_work(change: &mut Change<'_>, id: JobId, job: &JobRow) -> Result<(), BaseError> {
    // The new run is not a second occurrence of the old schedule.
    let job = JobRow { schedule_revision: job.revision, ..job.clone() };
    start_pending_revision(change, id, &job, job.next_number)
}

/// Starts a one-shot revision that had to wait for the executing runs of older revisions.
fn start_pending_revision(
    change: &mut Change<'_>,
    id: JobId,
    newest: &JobRow,
    number: u64,
) -> Result<(), BaseError> {
    change.put_job(id, JobRow { next_number: number + 1, ..newest.clone() })?;
    let (revision, schedule_revision) = (newest.revision, newest.schedule_revision);
    let suspended = newest.suspended.is_some();
    let from = start::StartingPoint { revision, schedule_revision, number, active_runs: 0, suspended };
    start::start_schedule(change, id, &newest.spec, from)
}

/// Ends a job. Its task key needs no write: the key is free because the job is inactive, and still resolves
/// to the job for lookups.
fn end_job(change: &mut Change<'_>, id: JobId, row: Option<&JobRow>) -> Result<(), BaseError> {
    match row {
        // Clear the suspension, so that it does not block a later manual run.
        Some(row) if row.suspended.is_some() => {
            super::suspension::delete_details(change, id)?;
            change.put_job(id, JobRow { suspended: None, ..row.clone() })
        }
        Some(_) | None => Ok(()),
    }
}
