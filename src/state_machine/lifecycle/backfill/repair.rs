//! Dismisses the dead runs whose work a backfill has done, and the dead backfills whose work other runs have done, so that a
//! bulk retry does not repeat it.
//!
//! No index finds a run by its scheduled time. Each successful child therefore examines only the first runs that died after
//! its time, which usually include its own. The end of the backfill examines the rest.

use std::collections::BTreeSet;
use std::sync::Arc;

use raftsman_domain::{JobId, JobSpec, Millis, RunId, Timestamp};

use crate::ReadRows;
use crate::lifecycle::{dead_queue, job_alarms, run_summary};
use crate::rules::backfills::{
    BackfillChildren, has_backfill_name, missing_times, named_source, shares_scope,
};
use crate::schema::extension::ActiveRunExtension;
use crate::schema::level::{COMPOSITION, Rule};
use crate::schema::row::{FinalState, HistoryRow, JobRow, LoggedOperation, Requester};
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;
use crate::tables::transaction::Change;

/// The entries of the in-memory index of dead runs that one child examines.
const ENTRIES_PER_CHILD_MAX: usize = 1024;
/// The dead runs that one child reads.
const READS_PER_CHILD_MAX: usize = 8;
/// The dead runs, and the times of earlier backfills, that the end of a backfill reads within its log entry.
const READS_AT_END_MAX: usize = 4096;
/// The other backfills that the end of a backfill examines.
const BACKFILLS_MAX: usize = 256;

/// Does nothing unless the run is a backfill, one of its children, or the successful retry of a scheduled time.
pub(crate) fn on_run_ended(
    change: &mut Change<'_>,
    (run, spec): (RunId, &JobSpec),
    links: &ActiveRunExtension,
    final_state: FinalState,
) -> Result<(), BaseError> {
    if let Some(time) = links.planned
        && final_state == FinalState::Succeeded
        && spec.is_periodic()
        && !spec.is_on_demand()
        && links.overrides.is_none()
    {
        return close_repaired_backfills(change, (run.job, spec), (run, Some(time)));
    }
    if change.feature_level() < COMPOSITION || !has_backfill_name(spec) {
        return Ok(());
    }
    match (&links.child, links.planned, links.workflow) {
        (Some(link), Some(time), _) if link.depth == 1 && final_state == FinalState::Succeeded => {
            on_time_completed(change, link.root, time)
        }
        (None, _, Some(workflow)) => match change.rows_before().backfill_children(workflow)? {
            Some(children) => on_backfill_ended(change, run, &children),
            None => Ok(()),
        },
        _ => Ok(()),
    }
}

fn on_time_completed(change: &mut Change<'_>, backfill: RunId, time: Timestamp) -> Result<(), BaseError> {
    let Some((id, job)) = source_of(change, backfill.job)? else { return Ok(()) };
    run_summary::record_backfilled(change, (id, &job.spec), time)?;
    let dead =
        change.indexes().dead_runs().oldest_since(&job.spec.node_group, time).take(ENTRIES_PER_CHILD_MAX);
    for run in dead.filter(|run| run.job == id).take(READS_PER_CHILD_MAX) {
        if let Some(row) = repairable(change, run)?.filter(|row| row.planned() == time) {
            dismiss(change, (run, row), backfill)?;
        }
    }
    job_alarms::on_failure_closed(change, (id, &job.spec))
}

fn on_backfill_ended(
    change: &mut Change<'_>,
    backfill: RunId,
    children: &BackfillChildren,
) -> Result<(), BaseError> {
    let Some(((id, job), first)) = source_of(change, backfill.job)?.zip(children.times.first()) else {
        return Ok(());
    };
    // A run stays in the dead queue of the node group in which it died.
    let revisions = change.rows_before().revisions_since(id, &job, 1)?;
    let groups = BTreeSet::from_iter(revisions.iter().map(|old| &old.spec.node_group));
    let index = change.indexes().dead_runs();
    let dead = groups.into_iter().flat_map(|group| index.oldest_since(group, *first));
    for run in dead.filter(|run| run.job == id).take(READS_AT_END_MAX) {
        if let Some(row) = repairable(change, run)?
            && children.has_completed(change.rows_before(), row.planned())?
        {
            dismiss(change, (run, row), backfill)?;
        }
    }
    job_alarms::on_failure_closed(change, (id, &job.spec))?;
    dismiss_earlier_backfills(change, (id, &job.spec), backfill, children)?;
    close_repaired_backfills(change, (id, &job.spec), (backfill, None))
}

/// Dismisses each dead backfill of the job whose remaining times have all succeeded since it was created, in any number of
/// retries and backfills. `cause` is the run that has just ended, and `time` is the one that it has completed.
fn close_repaired_backfills(
    change: &mut Change<'_>,
    (id, spec): (JobId, &JobSpec),
    (cause, time): (RunId, Option<Timestamp>),
) -> Result<(), BaseError> {
    if !Rule::RepairedBackfillsAreClosed.applies_at(change.feature_level()) {
        return Ok(());
    }
    let (rows, mut reads_left) = (change.rows_before(), READS_AT_END_MAX);
    for other in rows.backfill_candidates((id, spec), BACKFILLS_MAX)? {
        let job = change.job(other)?;
        let Some(job) =
            job.filter(|job| named_source(&job.spec) == Some(id) && shares_scope(&job.spec, spec))
        else {
            continue;
        };
        let run = RunId { job: other, number: job.next_number.saturating_sub(1) };
        let Some(row) = repairable_backfill(change, run)? else { continue };
        let children =
            row.extension.workflow.map(|steps| rows.backfill_children(steps)).transpose()?.flatten();
        let Some(children) = children.filter(|it| it.times.len() <= reads_left) else { continue };
        reads_left -= children.times.len();
        let mut remaining = BTreeSet::new();
        for &planned in children.times.iter() {
            if Some(planned) != time && !children.has_completed(rows, planned)? {
                remaining.insert(planned);
            }
        }
        if !have_succeeded_since(rows, (id, spec), &job, remaining)? {
            continue;
        }
        close(change, (run, row), format!("run {cause} has completed its last remaining time"))?;
        job_alarms::on_failure_closed(change, (other, &job.spec))?;
    }
    Ok(())
}

/// Whether all these times of the job have succeeded after `backfill` was created.
fn have_succeeded_since(
    rows: &Rows<'_>,
    (id, spec): (JobId, &JobSpec),
    backfill: &JobRow,
    mut times: BTreeSet<Timestamp>,
) -> Result<bool, BaseError> {
    let Some((&first, &last)) = times.first().zip(times.last()) else { return Ok(true) };
    let record = rows.successful_times(id)?;
    let are_recorded = times.iter().all(|time| record.contains(*time));
    // The record does not say when a time has succeeded, and only a backfill of missing times began without any success.
    if !are_recorded || missing_times(&backfill.spec).is_some() {
        return Ok(are_recorded);
    }
    rows.visit_backfills((id, spec), &(first..last + Millis::new(1)), |_, other, covered| {
        if other.created > backfill.created {
            times.retain(|time| !covered.succeeded.contains(time));
        }
    })?;
    for row in rows.newest_finished_runs(id, READS_AT_END_MAX)? {
        if row.final_state == FinalState::Succeeded
            && row.ended > backfill.created
            && row.extension.overrides.is_none()
        {
            times.remove(&row.planned());
        }
    }
    Ok(times.is_empty())
}

/// Dismisses each dead backfill of the job whose remaining times this one has all completed.
fn dismiss_earlier_backfills(
    change: &mut Change<'_>,
    (id, spec): (JobId, &JobSpec),
    backfill: RunId,
    children: &BackfillChildren,
) -> Result<(), BaseError> {
    let mut reads_left = READS_AT_END_MAX;
    let candidates = change.rows_before().backfill_candidates((id, spec), BACKFILLS_MAX)?;
    'backfills: for other in candidates.into_iter().filter(|other| *other != backfill.job) {
        let Some(job) = change.job(other)?.filter(|job| named_source(&job.spec) == Some(id)) else {
            continue;
        };
        let run = RunId { job: other, number: job.next_number.saturating_sub(1) };
        let Some(row) = repairable_backfill(change, run)? else { continue };
        let rows = change.rows_before();
        let earlier =
            row.extension.workflow.map(|steps| rows.backfill_children(steps)).transpose()?.flatten();
        let Some(earlier) = earlier.filter(|earlier| earlier.times.len() <= reads_left) else { continue };
        for time in earlier.times.iter() {
            reads_left -= 1;
            if !earlier.has_completed(rows, *time)? && !children.has_completed(rows, *time)? {
                continue 'backfills;
            }
        }
        dismiss(change, (run, row), backfill)?;
    }
    Ok(())
}

/// Returns the periodic job whose dead runs the backfill may dismiss.
pub(super) fn source_of(
    change: &Change<'_>,
    backfill: JobId,
) -> Result<Option<(JobId, Arc<JobRow>)>, BaseError> {
    let Some(backfill) = change.job(backfill)? else { return Ok(None) };
    let Some(id) = named_source(&backfill.spec) else { return Ok(None) };
    Ok(change.job(id)?.filter(|job| shares_scope(&backfill.spec, &job.spec)).map(|job| (id, job)))
}

/// Returns the row of an unresolved dead run. A run with its own input stands for other work than a backfill does.
fn repairable(change: &Change<'_>, run: RunId) -> Result<Option<Arc<HistoryRow>>, BaseError> {
    Ok(change.history_row(run)?.filter(|row| {
        row.final_state == FinalState::Dead && row.resolution().is_none() && row.extension.overrides.is_none()
    }))
}

/// Like [`repairable`], but omits a backfill that has died in this command. The index of dead runs does not know it yet, so it
/// could not be released from the dead-run table.
fn repairable_backfill(change: &Change<'_>, run: RunId) -> Result<Option<Arc<HistoryRow>>, BaseError> {
    let is_new = Rule::RepairedBackfillsAreClosed.applies_at(change.feature_level())
        && change.rows_before().history_row(run)?.is_none();
    if is_new { Ok(None) } else { repairable(change, run) }
}

fn dismiss(
    change: &mut Change<'_>,
    dead: (RunId, Arc<HistoryRow>),
    backfill: RunId,
) -> Result<(), BaseError> {
    close(change, dead, format!("backfill {backfill} has done its work"))
}

fn close(
    change: &mut Change<'_>,
    (run, old): (RunId, Arc<HistoryRow>),
    reason: String,
) -> Result<(), BaseError> {
    let mut row = HistoryRow::clone(&old);
    row.extension.dismissed = true;
    dead_queue::release(change, run, old, row)?;
    change.log_operation(run, LoggedOperation::Dismissed, Requester { by: None, reason })
}
