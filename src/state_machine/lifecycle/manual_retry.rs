//! Manual retries from feature level 7 on: the link between a run and its retry, and the queue of a job's retries.
//!
//! A run leaves the dead queue when its retry is accepted, and returns if the retry ends without having
//! started. If a job forbids overlap, its retry is queued until all earlier runs of the job have ended, so
//! the first active run of a job is never a queued one.

use std::sync::Arc;

use raftsman_domain::{JobId, RunId, Timestamp};

use super::{dead_queue, failure_handlers, gates, manual_run, start};
use crate::ReadRows;
use crate::schema::effect::Effect;
use crate::schema::extension::ActiveRunExtension;
use crate::schema::key::Key;
use crate::schema::level::Rule;
use crate::schema::reply::Rejection;
use crate::schema::row::{
    ActiveRun, ActiveState, FinalState, HistoryRow, JobRow, PeriodicRow, Recurrence, Row,
};
use crate::schema::workflow::Resumption;
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// Creates the run that repeats `original`: a retry if `planned` is given, and a trigger otherwise.
pub(crate) fn create(
    change: &mut Change<'_>,
    job: &JobRow,
    (run, original): (RunId, Arc<HistoryRow>),
    planned: Option<Timestamp>,
    resumption: Option<Arc<Resumption>>,
) -> Result<Result<RunId, Rejection>, BaseError> {
    let resolves = change.rows_before().resolution(run)?.is_none().then_some(run.number);
    // A retry repeats the original's input, whereas a trigger brings its own.
    let overrides = original.extension.overrides.clone().filter(|_| planned.is_some());
    let gate = gates::of_successor(run, &original).filter(|_| planned.is_some()).map(Arc::new);
    let extension = ActiveRunExtension {
        planned,
        resolves,
        overrides,
        resumption,
        gate: gate.clone(),
        secret_input: original.extension.secret_input && planned.is_some(),
        earlier_handlers: failure_handlers::inherited_by_retry(change, &original)?,
        ..ActiveRunExtension::default()
    };
    let created = manual_run::create(change, run.job, job, extension)?;
    if let Ok(retry) = created {
        if let Some(gate) = gate {
            gates::on_retry(change, &job.spec.node_group, run, &gate)?;
        }
        let mut row = HistoryRow::clone(&original);
        row.extension.retried_by = Some(retry.number);
        change.update_history(run, original, row)?;
    }
    Ok(created)
}

/// Passes the failure of `original` on to its cancelled retry. The retry holds the progress, so the next one must continue it.
pub(crate) fn inherit_failure(
    change: &Change<'_>,
    original: RunId,
    retry: &mut HistoryRow,
) -> Result<(), BaseError> {
    if retry.final_state == FinalState::Cancelled
        && retry.executions > 0
        && Rule::FailuresStayOpen.applies_at(change.feature_level())
        && let Some(row) = change.history_row(original)?.filter(|row| row.has_failed() || row.is_dropped())
    {
        retry.extension.inherits_failure = true;
        retry.extension.failure_closed = row.extension.failure_closed && !retry.extension.outcome_unknown;
    }
    Ok(())
}

/// Updates the run that `retry` was to resolve, now that `retry` has ended.
pub(crate) fn on_retry_ended(
    change: &mut Change<'_>,
    retry: RunId,
    resolves: u64,
    executions: u32,
) -> Result<(), BaseError> {
    let run = RunId { number: resolves, ..retry };
    let Some(original) = change.history_row(run)? else { return Ok(()) };
    let mut row = HistoryRow::clone(&original);
    if executions > 0 || row.extension.retried_by != Some(retry.number) {
        return dead_queue::release(change, run, original, row);
    }
    (row.extension.retried_by, row.extension.retry_withdrawn) = (None, true);
    change.update_history(run, original, row)
}

/// Makes the job's first active run ready if it is a queued retry.
pub(crate) fn start_next(change: &mut Change<'_>, job: JobId) -> Result<(), BaseError> {
    let (from, to) = (Key::Active(RunId { job, number: 0 }), Key::Active(RunId::of_whole(job)));
    match change.scan(&from, &to, 1)?.pop() {
        Some((Key::Active(run), Row::Active(live))) if live.is_queued() => {
            change.effect(Effect::Ready(live.node_group.clone()));
            let state = ActiveState::Ready { since: change.now() };
            change.put_active(run, ActiveRun { state, ..ActiveRun::clone(&live) })
        }
        Some(_) | None => Ok(()),
    }
}

/// Lets a periodic job whose schedule has ended have several active runs, by recreating the periodic row that
/// counts them.
pub(crate) fn allow_several_runs(change: &mut Change<'_>, id: JobId, job: &JobRow) -> Result<(), BaseError> {
    let mut active_runs = 0;
    for (run, row) in change.active_runs(id)? {
        change.put_active(run, ActiveRun { periodic: true, ..ActiveRun::clone(&row) })?;
        active_runs += 1;
    }
    let (revision, schedule_revision, number) = (job.revision, job.schedule_revision, job.next_number);
    let from = start::StartingPoint { revision, schedule_revision, number, active_runs, suspended: false };
    let row = start::new_periodic_row(change.now(), &job.spec, Recurrence::Stopped { restart: false }, from);
    // All runs of an on-demand job are manual, so the search would read its whole history.
    let last = if job.spec.is_on_demand() { None } else { last_occurrence(change, id)? };
    let settled = last.unwrap_or(row.settled);
    change.put_periodic(id, PeriodicRow { settled, ..row })
}

/// Returns the last scheduled time in the job's retained history.
fn last_occurrence(change: &Change<'_>, job: JobId) -> Result<Option<Timestamp>, BaseError> {
    let (from, to) = (Key::History(RunId { job, number: 0 }), Key::History(RunId::of_whole(job)));
    for row in change.rows_before().scan_back(&from, &to) {
        if let (_, Row::History(row)) = row?
            && !row.manual
        {
            return Ok(Some(if let FinalState::Skipped { last, .. } = row.final_state {
                last
            } else {
                row.due
            }));
        }
    }
    Ok(None)
}

impl ActiveState {
    /// The state of a queued retry, and of a run that awaits a cancelled one. Cluster time never reaches this timestamp, so no
    /// tick ends the wait.
    pub const QUEUED: ActiveState = ActiveState::Waiting { until: Timestamp::MAX };
}

impl ActiveRun {
    /// Whether this is a manual retry that waits for the earlier runs of its job.
    pub fn is_queued(&self) -> bool {
        self.manual
            && self.executions == 0
            && self.state == ActiveState::QUEUED
            && self.extension.awaited_run.is_none()
    }

    /// Whether the end of another run, and not a time, ends the wait of this run.
    pub fn awaits_another_run(&self) -> bool {
        self.is_queued() || self.extension.awaited_run.is_some()
    }

    /// The scheduled time that the run stands for. It differs from the due time only for a manual retry.
    pub fn planned(&self) -> Timestamp {
        self.extension.planned.unwrap_or(self.due)
    }
}

impl HistoryRow {
    /// See [`ActiveRun::planned`].
    pub fn planned(&self) -> Timestamp {
        self.extension.planned.unwrap_or(self.due)
    }
}
