//! Keeps a retry or a backfill from running a scheduled time that another run or backfill has taken over.

use std::ops::Range;

use raftsman_domain::{JobId, JobSpec, Millis, RunId, Timestamp};

use super::repair::source_of;
use crate::ReadRows;
use crate::rules::backfills::{missing_times, named_source, shares_scope};
use crate::schema::key::Key;
use crate::schema::level::Rule;
use crate::schema::row::{FinalState, HistoryRow, JobRow, Row};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// The newest finished runs of a job that the retry of its backfill examines.
const RUNS_MAX: usize = 4096;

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
    change.rows_before().visit_backfills((id, spec), range, |backfill, job, times| {
        let succeeded = times.succeeded.into_iter().filter(|_| job.created > since);
        found.extend(times.in_progress.into_iter().chain(succeeded).map(|time| (time, backfill)));
    })?;
    Ok(found)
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
