//! Warns if something else may have made up for an unsuccessful run: a trigger, a resubmission or a person's own repair.
//!
//! `apply` counts these as other work, and only a person knows whether they are.

use raftsman_domain::{Action, JobId, JobSpec, RunId, Timestamp, Warning, WarningCode};

use super::Plan;
use crate::schema::row::{FinalState, HistoryRow};
use crate::{BaseError, LogEvent, Order, Rows, RunState};

/// How many runs may lie between a failed occurrence and a trigger that makes up for it.
const NEARBY_RUNS_MAX: usize = 16;

#[expect(clippy::missing_errors_doc, reason = "every method fails only if the disk cannot be read")]
impl Rows<'_> {
    /// Returns the newer job with the same task id.
    pub fn newer_job(&self, id: JobId, spec: &JobSpec) -> Result<Option<JobId>, BaseError> {
        Ok(self.find_job(&spec.node_group, &spec.task_id)?.filter(|newest| *newest > id))
    }

    /// Returns the result of the run's last execution, if it arrived after the run had ended.
    pub fn late_result(&self, run: RunId, row: &HistoryRow) -> Result<Option<Action>, BaseError> {
        let last = row.attempts.last().map(|attempt| attempt.execution);
        Ok(self.run_log(run)?.into_iter().find_map(|line| match line.event {
            LogEvent::Stale(action) if line.execution == last => Some(action),
            _ => None,
        }))
    }
}

/// Completes the plan of a run that does the work of `original`.
pub(super) fn warn(rows: &Rows<'_>, plan: &mut Plan, original: RunId) -> Result<(), BaseError> {
    let row = rows.finished_run(original)?.filter(|row| row.final_state != FinalState::Succeeded);
    let Some((row, job)) = row.zip(rows.job_row(original.job)?) else { return Ok(()) };
    if let Some(warning) = substitute(rows, (original, &row), &job.spec)? {
        plan.warnings.push(warning);
        plan.doubt_from(0);
    } else if plan.warnings.is_empty() && row.resolution().is_some() {
        let message = match row.extension.retried_by {
            Some(number) => {
                format!("run {original} was already retried as run {}", RunId { number, ..original })
            }
            None => format!("run {original} was dismissed, so its work may be done or no longer wanted"),
        };
        plan.warn(WarningCode::RepeatsSettledRun, message);
    }
    Ok(())
}

fn substitute(
    rows: &Rows<'_>,
    (run, row): (RunId, &HistoryRow),
    spec: &JobSpec,
) -> Result<Option<Warning>, BaseError> {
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
        None
    } else if let Some(later) = trigger_after(rows, run, row)? {
        Some(format!("run {later} was triggered after run {run}, and may have made up for it"))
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

/// Returns a run that was triggered with the same input before the next occurrence, unless it has failed without an effect.
fn trigger_after(rows: &Rows<'_>, run: RunId, row: &HistoryRow) -> Result<Option<RunId>, BaseError> {
    let mut next_occurrence = Timestamp::MAX;
    for later in rows.runs(run.job, Order::Oldest, Some(run.number), NEARBY_RUNS_MAX)?.rows {
        let (is_manual, due, planned, overrides, may_have_effect) = match &later.state {
            RunState::Active(it) => (it.manual, it.due, it.extension.planned, &it.extension.overrides, true),
            RunState::Ended(it) if matches!(it.final_state, FinalState::Skipped { .. }) => continue,
            RunState::Ended(it) => (
                it.manual,
                it.due,
                it.extension.planned,
                &it.extension.overrides,
                it.final_state == FinalState::Succeeded
                    || it.extension.outcome_unknown
                    || rows.has_partial_work(it.extension.workflow, it.extension.store)?,
            ),
        };
        // The retry of a trigger has the trigger's time.
        let time = planned.unwrap_or(due);
        if !is_manual {
            next_occurrence = next_occurrence.min(time);
        } else if may_have_effect
            && (planned.is_none() || time >= row.ended && time != row.planned())
            && time < next_occurrence
            && *overrides == row.extension.overrides
        {
            return Ok(Some(later.id));
        }
    }
    Ok(None)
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
    for earlier in rows.runs(run.job, Order::Newest, Some(run.number), NEARBY_RUNS_MAX)?.rows {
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
