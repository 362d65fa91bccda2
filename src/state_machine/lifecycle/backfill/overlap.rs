//! Keeps a retry or a backfill from running a scheduled time that another run or backfill has taken over.

use std::ops::Range;

use raftsman_domain::{JobId, JobSpec, Millis, RunId, Timestamp};

use super::repair::source_of;
use crate::query::backfills::{CoveredTimes, missing_times, named_source, shares_scope};
use crate::schema::key::Key;
use crate::schema::level::Rule;
use crate::schema::row::{FinalState, HistoryRow, JobRow, Row};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// The backfills of a job that one retry examines.
const BACKFILLS_MAX: usize = 1024;
/// The newest finished runs of a job that the retry of its backfill examines.
const RUNS_MAX: usize = 4096;
/// No further backfill is examined once this many rows have been read.
const ROWS_MAX: usize = 100_000;

/// Returns the reason why the unsuccessful run of a periodic job or of a backfill must not be retried. A request that `names_run`
/// may repeat a time that a backfill has completed.
pub(crate) fn retry_conflict(
    change: &Change<'_>,
    (run, original): (RunId, &HistoryRow),
    job: &JobRow,
    names_run: bool,
) -> Result<Option<String>, BaseError> {
    // A run with its own input stands for other work than a backfill does.
    if !Rule::RetriesYieldToBackfills.applies_at(change.feature_level())
        || original.final_state == FinalState::Succeeded
        || original.extension.overrides.is_some()
    {
        return Ok(None);
    }
    if !job.spec.is_periodic() {
        return backfill_conflict(change, (run.job, job), original);
    }
    let (time, since) = (original.planned(), if names_run { Timestamp::MAX } else { Timestamp::ZERO });
    let found = covered_by_backfills(change, (run.job, &job.spec), &(time..time + Millis::new(1)), since)?;
    // A retry of a retry continues what a caller has asked for.
    if found.is_empty()
        && !names_run
        && !original.manual
        && change.rows_before().successful_times(run.job)?.contains(time)
    {
        return Ok(Some(format!(
            "the scheduled time {time} has succeeded since run {run}; to run it twice, use `raftsman job retry {run}`"
        )));
    }
    Ok(found.first().map(|(_, backfill)| {
        format!(
            "backfill {backfill} already covers the scheduled time {time}, so a retry would run it twice; to retry anyway, stop \
             the backfill with `raftsman job cancel {backfill}` unless it has ended, and then use `raftsman job retry {run}`"
        )
    }))
}

/// Returns the reason why a new backfill of missing times must not start: another request has taken one of them.
pub(crate) fn submit_conflict(change: &Change<'_>, backfill: &JobSpec) -> Result<Option<String>, BaseError> {
    let Some((times, id)) = missing_times(backfill).zip(named_source(backfill)) else { return Ok(None) };
    let job = change.job(id)?.filter(|job| shares_scope(backfill, &job.spec));
    let (Some(job), Some(first), Some(last), true) = (
        job,
        times.first(),
        times.last(),
        Rule::MissingTimesAreCheckedAgain.applies_at(change.feature_level()),
    ) else {
        return Ok(None);
    };
    let others =
        covered_by_backfills(change, (id, &job.spec), &(*first..*last + Millis::new(1)), Timestamp::MAX)?;
    let own = change.active_runs(id)?.into_iter().map(|(_, live)| live.planned());
    let active =
        others.into_iter().map(|(time, _)| time).chain(own).find(|time| times.binary_search(time).is_ok());
    let record = change.rows_before().successful_times(id)?;
    Ok(active.or_else(|| times.iter().copied().find(|time| record.contains(*time))).map(|time| {
        format!("another run or backfill has just taken the scheduled time {time}; send a new request for the remaining times")
    }))
}

/// Returns what the job's record and its backfills say about one scheduled time.
pub(crate) fn coverage_of(
    change: &Change<'_>,
    (id, spec): (JobId, &JobSpec),
    time: Timestamp,
) -> Result<CoveredTimes, BaseError> {
    let mut all =
        CoveredTimes { record: change.rows_before().successful_times(id)?, ..CoveredTimes::default() };
    visit_backfills(change, (id, spec), &(time..time + Millis::new(1)), |_, _, times| all.add(times))?;
    Ok(all)
}

/// For the run of a backfill: returns a time that it has not completed, and that has succeeded or was begun elsewhere since.
pub(crate) fn remaining_time_begun_elsewhere(
    change: &Change<'_>,
    id: JobId,
    original: &HistoryRow,
) -> Result<Option<Timestamp>, BaseError> {
    let rows = change.rows_before();
    let (Some((source, job)), Some(backfill), Some(steps)) =
        (source_of(change, id)?, change.job(id)?, original.extension.workflow)
    else {
        return Ok(None);
    };
    let Some(children) = rows.backfill_children(steps)? else { return Ok(None) };
    let mut covered = CoveredTimes { record: rows.successful_times(source)?, ..CoveredTimes::default() };
    let Some((first, last)) = children.times.first().zip(children.times.last()) else { return Ok(None) };
    let range = *first..*last + Millis::new(1);
    visit_backfills(change, (source, &job.spec), &range, |other, _, times| {
        if other > id {
            covered.add(times);
        }
    })?;
    for row in rows.newest_finished_runs(source, RUNS_MAX)? {
        if row.ended > backfill.created && range.contains(&row.planned()) {
            covered.add_run(rows, row.planned(), &row)?;
        }
    }
    for &time in children.times.iter() {
        let is_begun = covered.has_succeeded(time)
            || covered.partly_done.contains(&time)
            || covered.in_doubt.contains(&time);
        if is_begun && !children.has_completed(rows, time)? {
            return Ok(Some(time));
        }
    }
    Ok(None)
}

fn backfill_conflict(
    change: &Change<'_>,
    (id, backfill): (JobId, &JobRow),
    original: &HistoryRow,
) -> Result<Option<String>, BaseError> {
    let rows = change.rows_before();
    let Some(((source, job), steps)) = source_of(change, id)?.zip(original.extension.workflow) else {
        return Ok(None);
    };
    let Some(children) = rows.backfill_children(steps)? else { return Ok(None) };
    let Some((first, last)) = children.times.first().zip(children.times.last()) else { return Ok(None) };
    let range = *first..*last + Millis::new(1);
    // The backfill was asked to repeat what had succeeded before it, so only later work counts.
    let mut covered = covered_by_backfills(change, (source, &job.spec), &range, backfill.created)?;
    covered.retain(|(_, other)| *other != id);
    covered.extend(covered_by_runs(change, source, backfill.created)?.into_iter().map(|time| (time, source)));
    for (time, other) in covered {
        if children.times.binary_search(&time).is_ok() && !children.has_completed(rows, time)? {
            return Ok(Some(format!(
                "job {other} has taken over the scheduled time {time}, so a retry of backfill {id} would run it twice; run \
                 the remaining times with `raftsman job backfill {source} --from {} --to {} --missing`",
                range.start, range.end
            )));
        }
    }
    Ok(None)
}

/// Returns the times that a backfill is working on or, if it was created after `since`, has completed.
fn covered_by_backfills(
    change: &Change<'_>,
    (id, spec): (JobId, &JobSpec),
    range: &Range<Timestamp>,
    since: Timestamp,
) -> Result<Vec<(Timestamp, JobId)>, BaseError> {
    let mut found = Vec::new();
    visit_backfills(change, (id, spec), range, |backfill, job, times| {
        let succeeded = times.succeeded.into_iter().filter(|_| job.created > since);
        found.extend(times.in_progress.into_iter().chain(succeeded).map(|time| (time, backfill)));
    })?;
    Ok(found)
}

fn visit_backfills(
    change: &Change<'_>,
    (id, spec): (JobId, &JobSpec),
    range: &Range<Timestamp>,
    mut visit: impl FnMut(JobId, &JobRow, CoveredTimes),
) -> Result<(), BaseError> {
    let (rows, mut read) = (change.rows_before(), 0);
    // A backfill continues after its job has got another node group or kind.
    let revisions =
        rows.job_row(id)?.map(|job| rows.revisions_since(id, &job, 1)).transpose()?.unwrap_or_default();
    for backfill in rows.backfill_candidates((id, spec), BACKFILLS_MAX)? {
        let Some(job) = change.job(backfill)? else { continue };
        if named_source(&job.spec) != Some(id)
            || !revisions.iter().any(|old| shares_scope(&job.spec, &old.spec))
        {
            continue;
        }
        let mut times = CoveredTimes::default();
        read += rows.read_coverage((backfill, &job), range, &mut times)?;
        visit(backfill, &job, times);
        if read > ROWS_MAX {
            break;
        }
    }
    Ok(())
}

/// Returns the times of the job's own runs that are active, or have succeeded after `since`.
fn covered_by_runs(change: &Change<'_>, job: JobId, since: Timestamp) -> Result<Vec<Timestamp>, BaseError> {
    let active = change.active_runs(job)?.into_iter().filter(|(_, live)| live.extension.overrides.is_none());
    let mut times: Vec<Timestamp> = active.map(|(_, live)| live.planned()).collect();
    let (from, to) = (Key::History(RunId { job, number: 0 }), Key::History(RunId::of_whole(job)));
    for row in change.rows_before().scan_back(&from, &to).take(RUNS_MAX) {
        if let (_, Row::History(row)) = row?
            && row.final_state == FinalState::Succeeded
            && row.ended > since
            && row.extension.overrides.is_none()
        {
            times.push(row.planned());
        }
    }
    Ok(times)
}
