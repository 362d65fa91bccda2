//! Manual retries from feature level 7 on: the link between a run and its retry, and the queue of a job's retries.
//!
//! A run leaves the dead queue when its retry is accepted, and returns if the retry ends without having
//! started. If a job forbids overlap, its retry is queued until all earlier runs of the job have ended, so
//! the first active run of a job is never a queued one.

use std::sync::Arc;

use super::{by_hand, dead, start};
use crate::domain::{JobId, RunId, Timestamp};
use crate::machine::base::BaseError;
use crate::machine::change::Change;
use crate::machine::effect::Effect;
use crate::machine::extension::LiveExtension;
use crate::machine::key::Key;
use crate::machine::reply::Refusal;
use crate::machine::row::{Fate, JobRow, LedgerRow, LiveRun, LiveState, PeriodicRow, Rhythm, Row};

/// Creates the run that repeats `original`: a retry if `planned` is given, and a trigger otherwise.
pub(in crate::machine) fn create(
    change: &mut Change<'_>,
    job: &JobRow,
    (run, original): (RunId, Arc<LedgerRow>),
    planned: Option<Timestamp>,
) -> Result<Result<RunId, Refusal>, BaseError> {
    let resolves = change.rows_before().resolution(run)?.is_none().then_some(run.number);
    let created = by_hand::run(change, run.job, job, LiveExtension { planned, resolves })?;
    if let Ok(retry) = created {
        let mut row = LedgerRow::clone(&original);
        row.extension.retried_by = Some(retry.number);
        change.put_ledger_again(run, original, row)?;
    }
    Ok(created)
}

/// Updates the run that `retry` was to resolve, now that `retry` has ended.
pub(in crate::machine) fn ended(
    change: &mut Change<'_>,
    retry: RunId,
    resolves: u64,
    executions: u32,
) -> Result<(), BaseError> {
    let run = RunId { number: resolves, ..retry };
    let Some(original) = change.ledger(run)? else { return Ok(()) };
    let mut row = LedgerRow::clone(&original);
    if executions > 0 || row.extension.retried_by != Some(retry.number) {
        return dead::release(change, run, original, row);
    }
    (row.extension.retried_by, row.extension.retry_withdrawn) = (None, true);
    change.put_ledger_again(run, original, row)
}

/// Makes the job's first active run ready if it is a queued retry.
pub(in crate::machine) fn start_next(change: &mut Change<'_>, job: JobId) -> Result<(), BaseError> {
    let (from, to) = (Key::Live(RunId { job, number: 0 }), Key::Live(RunId::of_whole(job)));
    match change.scan(&from, &to, 1)?.pop() {
        Some((Key::Live(run), Row::Live(live))) if live.is_queued() => {
            change.effect(Effect::Ready(live.node_group.clone()));
            let state = LiveState::Ready { since: change.now() };
            change.put_live(run, LiveRun { state, ..LiveRun::clone(&live) })
        }
        Some(_) | None => Ok(()),
    }
}

/// Lets a periodic job whose schedule has ended have several active runs, by recreating the periodic row that
/// counts them.
pub(in crate::machine) fn allow_several(
    change: &mut Change<'_>,
    id: JobId,
    job: &JobRow,
) -> Result<(), BaseError> {
    let mut live = 0;
    for (run, row) in change.live_runs(id)? {
        change.put_live(run, LiveRun { periodic: true, ..LiveRun::clone(&row) })?;
        live += 1;
    }
    let (revision, schedule_revision, number) = (job.revision, job.schedule_revision, job.next_number);
    let from = start::From { revision, schedule_revision, number, live, suspended: false };
    let row = start::periodic(change.now(), &job.spec, Rhythm::Stopped { restart: false }, from);
    let settled = last_occurrence(change, id)?.unwrap_or(row.settled);
    change.put_periodic(id, PeriodicRow { settled, ..row })
}

/// Returns the last scheduled time in the job's retained history.
fn last_occurrence(change: &Change<'_>, job: JobId) -> Result<Option<Timestamp>, BaseError> {
    let (from, to) = (Key::Ledger(RunId { job, number: 0 }), Key::Ledger(RunId::of_whole(job)));
    for row in change.rows_before().scan_back(&from, &to) {
        if let (_, Row::Ledger(row)) = row?
            && !row.by_hand
        {
            return Ok(Some(if let Fate::Skipped { last, .. } = row.fate { last } else { row.due }));
        }
    }
    Ok(None)
}

impl LiveState {
    /// The state of a queued retry. Cluster time never reaches this timestamp, so only [`start_next`] ends
    /// the wait.
    pub const QUEUED: LiveState = LiveState::Waiting { until: Timestamp::MAX };
}

impl LiveRun {
    /// Whether this is a manual retry that waits for the earlier runs of its job.
    pub fn is_queued(&self) -> bool {
        self.by_hand && self.executions == 0 && self.state == LiveState::QUEUED
    }

    /// The scheduled time that the run stands for. It differs from the due time only for a manual retry.
    pub fn planned(&self) -> Timestamp {
        self.extension.planned.unwrap_or(self.due)
    }
}

impl LedgerRow {
    /// See [`LiveRun::planned`].
    pub fn planned(&self) -> Timestamp {
        self.extension.planned.unwrap_or(self.due)
    }
}
