//! Finds out whether something else may have made up for an unsuccessful run: a trigger, a resubmission or a person's own repair.
//!
//! `apply` counts these as other work, and only a person knows whether they are.

use std::ops::Range;

use raftsman_domain::{Action, JobId, JobSpec, Millis, RunId, Timestamp, Warning, WarningCode};

use super::RUNS_MAX;
use crate::rules::backfills::{named_source, shares_scope};
use crate::schema::row::{FinalState, HistoryRow, JobRow};
use crate::{BaseError, LogEvent, Order, ReadRows, Rows, RunState, RunView};

/// How many runs are read first. They usually include the neighbouring occurrence.
const NEARBY_RUNS_MIN: usize = 16;

#[expect(clippy::missing_errors_doc, reason = "every method fails only if the disk cannot be read")]
impl Rows<'_> {
    /// Returns the newer job with the same task id.
    pub fn newer_job(&self, id: JobId, spec: &JobSpec) -> Result<Option<JobId>, BaseError> {
        Ok(self.find_job(&spec.node_group, &spec.task_id)?.filter(|newest| *newest > id))
    }

    /// Returns the result of the run's last execution, if it arrived after the run had ended.
    pub fn late_result(&self, run: RunId, row: &HistoryRow) -> Result<Option<Action>, BaseError> {
        // The job log may not last as long as the run.
        if row.extension.succeeded_late {
            return Ok(Some(Action::ExecuteSuccess));
        }
        let last = row.attempts.last().map(|attempt| attempt.execution);
        let mut earliest = None;
        for line in self.stored_lines(run, Order::Newest, None) {
            let line = line?;
            match line.event {
                LogEvent::Stale(action) if line.execution == last => earliest = Some(action),
                // No output follows the end of the last execution.
                LogEvent::Biz(..) => break,
                _ => {}
            }
        }
        Ok(earliest)
    }
}

/// Returns a warning about whatever may have made up for the run.
pub(crate) fn substitute(
    rows: &Rows<'_>,
    (run, row): (RunId, &HistoryRow),
    job: &JobRow,
) -> Result<Option<Warning>, BaseError> {
    let spec = &job.spec;
    if rows.late_result(run, row)? == Some(Action::ExecuteSuccess) {
        let message = format!("the last execution of run {run} reported a success after the run had ended");
        return Ok(Some(Warning::new(WarningCode::RepeatsSuccess, message)));
    }
    // The task key is removed with the newest job that had it.
    if rows.newer_job(run.job, spec)?.is_some() || rows.find_job(&spec.node_group, &spec.task_id)?.is_none() {
        let message = format!(
            "a newer job with the task id {} may have taken over the work of run {run}",
            spec.task_id
        );
        return Ok(Some(Warning::new(WarningCode::RepeatsNewerJob, message)));
    }
    let message = if spec.is_on_demand() {
        is_requested_again(rows, run, row)?
            .then(|| format!("another trigger with the input of run {run} is active or may have succeeded"))
    } else if !spec.is_periodic() {
        trigger_beside_backfill(rows, job)?.map(|later| {
            format!(
                "run {later} was triggered after this backfill, and may have made up for one of its times"
            )
        })
    } else if let Some(later) = run_in_same_period(rows, run, row)? {
        Some(format!("run {later} was triggered or retried, and may have made up for run {run}"))
    } else {
        failed_occurrence_before(rows, run, row)?.map(|earlier| {
            format!("run {run} was triggered after run {earlier} failed, and may stand for the same work")
        })
    };
    Ok(message.map(|message| Warning::new(WarningCode::RepeatsTrigger, message)))
}

/// Whether another run of an on-demand job has closed the failure, or is going to close it by succeeding.
fn is_requested_again(rows: &Rows<'_>, run: RunId, row: &HistoryRow) -> Result<bool, BaseError> {
    let has_succeeded = rows.run_summary(run.job)?.is_some_and(|it| it.last_success >= Some(row.ended));
    Ok(row.extension.failure_closed && has_succeeded
        || rows.active_rows(run.job)?.iter().any(|(_, live)| {
            live.extension.overrides == row.extension.overrides && live.extension.resolves != Some(run.number)
        }))
}

/// Returns another manual run with the same input whose time lies between the same two occurrences, if it may have had an
/// effect since this work became due. A retry has the time of its original, so run numbers do not show the order.
fn run_in_same_period(rows: &Rows<'_>, run: RunId, row: &HistoryRow) -> Result<Option<RunId>, BaseError> {
    let mut nearby = nearby_runs(rows, run, Order::Oldest)?;
    nearby.extend(nearby_runs(rows, run, Order::Newest)?);
    let (nearby, time) = (Vec::from_iter(nearby.iter().filter_map(OtherRun::of)), row.planned());
    let occurrences =
        || nearby.iter().filter(|it| !it.is_manual).map(OtherRun::time).chain((!row.manual).then_some(time));
    let start = occurrences().filter(|at| *at <= time).max();
    let end = occurrences().filter(|at| *at > time).min().unwrap_or(Timestamp::MAX);
    for other in &nearby {
        let has_same_input = match &other.view.state {
            RunState::Active(it) => it.extension.overrides == row.extension.overrides,
            RunState::Ended(it) => it.extension.overrides == row.extension.overrides,
        };
        // `apply` itself compares a run with its original and with the other retries of that.
        let is_related = other.time() == time && (other.planned.is_some() || other.view.id < run);
        if other.is_manual
            && has_same_input
            && !is_related
            && (start..Some(end)).contains(&Some(other.time()))
            && other.may_have_effect_since(rows, time)?
        {
            return Ok(Some(other.view.id));
        }
    }
    Ok(None)
}

/// Returns the range from the occurrence before `time` up to and including the one after it. A side without one is open.
pub(super) fn neighbouring_times(
    rows: &Rows<'_>,
    run: RunId,
    time: Timestamp,
) -> Result<Range<Timestamp>, BaseError> {
    let mut nearby = nearby_runs(rows, run, Order::Oldest)?;
    nearby.extend(nearby_runs(rows, run, Order::Newest)?);
    let occurrences =
        || nearby.iter().filter_map(OtherRun::of).filter(|it| !it.is_manual).map(|it| it.time());
    let before = occurrences().filter(|at| *at < time).max().unwrap_or(Timestamp::ZERO);
    let after = occurrences().filter(|at| *at > time).min().unwrap_or(Timestamp::MAX);
    Ok(before..after + Millis::new(1))
}

/// Returns the runs on one side of `run`. Within the limit, they reach at least to the neighbouring occurrence.
fn nearby_runs(rows: &Rows<'_>, run: RunId, order: Order) -> Result<Vec<RunView>, BaseError> {
    let page = rows.runs(run.job, order, Some(run.number), NEARBY_RUNS_MIN)?;
    if page.next.is_none() || page.rows.iter().filter_map(OtherRun::of).any(|it| !it.is_manual) {
        return Ok(page.rows);
    }
    Ok(rows.runs(run.job, order, Some(run.number), RUNS_MAX)?.rows)
}

/// Returns a run of a backfill's periodic job that was triggered after the backfill was created, and may have had an effect.
fn trigger_beside_backfill(rows: &Rows<'_>, backfill: &JobRow) -> Result<Option<RunId>, BaseError> {
    let Some(source) = named_source(&backfill.spec) else { return Ok(None) };
    if !rows.job(source)?.is_some_and(|job| shares_scope(&backfill.spec, &job.spec)) {
        return Ok(None);
    }
    for other in rows.runs(source, Order::Newest, None, RUNS_MAX)?.rows.iter().filter_map(OtherRun::of) {
        if other.is_manual
            && other.time() >= backfill.created
            && other.may_have_effect_since(rows, backfill.created)?
        {
            return Ok(Some(other.view.id));
        }
    }
    Ok(None)
}

/// An active or finished run that was not skipped.
struct OtherRun<'a> {
    view: &'a RunView,
    is_manual: bool,
    due: Timestamp,
    planned: Option<Timestamp>,
}

impl OtherRun<'_> {
    fn of(view: &RunView) -> Option<OtherRun<'_>> {
        let (is_manual, due, planned) = match &view.state {
            RunState::Active(it) => (it.manual, it.due, it.extension.planned),
            RunState::Ended(it) if matches!(it.final_state, FinalState::Skipped { .. }) => return None,
            RunState::Ended(it) => (it.manual, it.due, it.extension.planned),
        };
        Some(OtherRun { view, is_manual, due, planned })
    }

    fn time(&self) -> Timestamp {
        self.planned.unwrap_or(self.due)
    }

    fn may_have_effect_since(&self, rows: &Rows<'_>, since: Timestamp) -> Result<bool, BaseError> {
        let RunState::Ended(it) = &self.view.state else { return Ok(true) };
        Ok(it.ended >= since
            && (it.final_state == FinalState::Succeeded
                || it.extension.outcome_unknown
                || rows.has_partial_work(it.extension.workflow, it.extension.store)?))
    }
}

/// Returns the failed occurrence that a triggered run may have been meant to make up for. Retrying both would repeat the work.
fn failed_occurrence_before(
    rows: &Rows<'_>,
    run: RunId,
    row: &HistoryRow,
) -> Result<Option<RunId>, BaseError> {
    if !row.manual {
        return Ok(None);
    }
    for earlier in nearby_runs(rows, run, Order::Newest)? {
        let RunState::Ended(occurrence) = &earlier.state else { continue };
        if occurrence.manual || matches!(occurrence.final_state, FinalState::Skipped { .. }) {
            continue;
        }
        // The retry of an occurrence is manual too, but it has that occurrence's time.
        let is_substitute = occurrence.final_state != FinalState::Succeeded
            && row.extension.planned.is_none_or(|time| time > occurrence.planned())
            && row.extension.overrides == occurrence.extension.overrides;
        return Ok(is_substitute.then_some(earlier.id));
    }
    Ok(None)
}
