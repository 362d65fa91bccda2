//! Queues the report of a run for each target that asks for it, in the command that ends the run. No report can therefore be
//! lost with a leader.
//!
//! Each target has its own queue, apart from the alarms, so reports displace no alarm and a target that is down costs the
//! others nothing. A full queue drops an old report, counts it, and never rejects a command.

use std::sync::Arc;

use raftsman_domain::{AlarmTarget, JobSpec, Position, ReportOn, RunId};

use crate::ReadRows;
use crate::schema::job_alarm::AlarmJob;
use crate::schema::key::Key;
use crate::schema::level::Rule;
use crate::schema::row::{FinalState, HistoryRow, JobLogKind, Row};
use crate::schema::target::{REPORTS_MAX, REPORTS_PER_SOURCE_MAX, ReportsRow, RunReport};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// How many of a run's first log rows are searched for output. The others record operations, of which a run has few.
const LOG_ROWS_MAX: usize = 32;

/// Reads and writes nothing unless the job asks for reports. `spec` is the job's newest revision.
pub(crate) fn on_run_ended(
    change: &mut Change<'_>,
    (run, spec): (RunId, &JobSpec),
    history: &HistoryRow,
) -> Result<(), BaseError> {
    let Some(report_on) = spec.extension.report_on else { return Ok(()) };
    if !Rule::RunsCanBeReported.applies_at(change.feature_level()) {
        return Ok(());
    }
    let has_output = has_output(change, run)?;
    let is_reported = match report_on {
        ReportOn::Success => history.final_state == FinalState::Succeeded,
        ReportOn::Output => has_output,
    };
    if !is_reported {
        return Ok(());
    }
    let report = RunReport {
        run,
        job: AlarmJob::new(run.job, spec, Some(run)),
        is_periodic: spec.is_periodic(),
        final_state: history.final_state,
        ended: history.ended,
        has_output,
        dropped: 0,
    };
    for (name, target) in change.targets()? {
        if target.route.extension.reports && target.route.has_job(&report.job) {
            push(change, name, report.clone())?;
        }
    }
    Ok(())
}

/// Removes the reports that a target no longer needs.
pub(crate) fn remove(
    change: &mut Change<'_>,
    target: &AlarmTarget,
    is_done: impl Fn(&RunReport) -> bool,
) -> Result<(), BaseError> {
    let Some(mut row) = change.reports(target)? else { return Ok(()) };
    Arc::make_mut(&mut row).reports.retain(|report| !is_done(report));
    let key = Key::Reports(target.clone());
    if row.reports.is_empty() { change.delete(key) } else { change.put_untyped(key, Row::Reports(row)) }
}

fn has_output(change: &Change<'_>, run: RunId) -> Result<bool, BaseError> {
    let (from, to) = (Key::JobLog(run, Position::MIN), Key::JobLog(run, Position::MAX));
    Ok(change.scan(&from, &to, LOG_ROWS_MAX)?.iter().any(|(_, row)| {
        matches!(row, Row::JobLog(line) if matches!(line.kind, JobLogKind::Biz { .. } | JobLogKind::BizDropped { .. }))
    }))
}

fn push(change: &mut Change<'_>, target: AlarmTarget, mut report: RunReport) -> Result<(), BaseError> {
    let ReportsRow { mut reports } = Arc::unwrap_or_clone(change.reports(&target)?.unwrap_or_default());
    let own = Vec::from_iter((0..reports.len()).filter(|at| has_same_source(&reports[*at], &report)));
    if own.len() >= REPORTS_PER_SOURCE_MAX || reports.len() >= REPORTS_MAX {
        let oldest = own.first().copied().unwrap_or_default();
        report.dropped = reports.remove(oldest).dropped.saturating_add(1);
    }
    reports.push(Arc::new(report));
    change.put_untyped(Key::Reports(target), Row::Reports(Arc::new(ReportsRow { reports })))
}

fn has_same_source(one: &RunReport, other: &RunReport) -> bool {
    if one.is_periodic || other.is_periodic {
        one.run.job == other.run.job
    } else {
        one.job.node_group == other.job.node_group && one.job.kind == other.job.kind
    }
}
