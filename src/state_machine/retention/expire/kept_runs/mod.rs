//! Keeps the latest runs of each active schedule, and the end of their logs and of the logs of open failures, beyond the other
//! retention limits. `schedule_runs_min` is their number, and 0 turns all of this off.
//!
//! Nothing is decided when a run ends. A run or a log is examined only when cleanup is about to purge it, and then moves to the
//! table of kept runs instead. The `sweep` purges it from there once it no longer qualifies.

pub(super) mod log_end;
mod steps;
pub(super) mod sweep;

use raftsman_domain::{JobId, RunId};

use crate::ReadRows;
use crate::lifecycle::history_size;
use crate::schema::effect::Effect;
use crate::schema::key::Key;
use crate::schema::level::Rule;
use crate::schema::row::{KeptRow, PeriodicRow, Row};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// Removes the latest runs of active schedules and their steps from the sorted `runs`, and returns them. It changes no row.
pub(super) fn take_latest(change: &Change<'_>, runs: &mut Vec<RunId>) -> Result<Vec<RunId>, BaseError> {
    let (count, mut latest) = (runs_to_keep(change), Vec::new());
    let Some(end) = runs.last().filter(|_| count > 0).map(|last| Key::Periodic(last.job.next())) else {
        return Ok(latest);
    };
    // No job before this one is a schedule. Most runs belong to one-shot jobs, and a single scan skips all of those.
    let mut next_schedule = JobId::default();
    for of_job in runs.chunk_by(|one, other| one.job == other.job) {
        let job = of_job[0].job;
        if job > next_schedule && of_job[0].number == 0 {
            let Some((Key::Periodic(found), _)) = change.scan(&Key::Periodic(job), &end, 1)?.pop() else {
                break;
            };
            next_schedule = found;
        }
        if job >= next_schedule
            && let Some(schedule) = change.periodic(job)?
        {
            let first = first_latest_number(&schedule, count);
            latest.extend(of_job.iter().filter(|run| run.number >= first && !run.is_whole()));
        }
    }
    latest.extend(steps::of_latest_runs(change, runs)?);
    latest.sort_unstable();
    runs.retain(|run| latest.binary_search(run).is_err());
    Ok(latest)
}

/// Keeps runs that have just left the index of finished runs.
pub(super) fn keep(change: &mut Change<'_>, runs: &[RunId]) -> Result<(), BaseError> {
    for run in runs {
        let Some(history) = change.history_row(*run)? else { continue };
        let run_bytes = history_size::of_run(change, *run, &history, None)?;
        update(change, *run, |row| row.run_bytes = run_bytes)?;
    }
    // These runs have freed nothing, so others must take their place.
    if !runs.is_empty() && change.tables_before().excess_history_bytes() > 0 {
        change.effect(Effect::MoreToExpire);
    }
    Ok(())
}

/// Removes the row of a run that is being purged with its job. Returns whether the run had left the index of finished runs.
pub(super) fn remove(change: &mut Change<'_>, run: RunId) -> Result<bool, BaseError> {
    if change.meta_extension().kept_rows == 0 {
        return Ok(false);
    }
    Ok(update(change, run, |row| *row = KeptRow::default())?.run_bytes > 0)
}

fn runs_to_keep(change: &Change<'_>) -> u64 {
    if Rule::SchedulesKeepLatestRuns.applies_at(change.feature_level()) {
        change.limits().schedule_runs_min()
    } else {
        0
    }
}

/// Returns the number from which on the runs of a job are its latest ones, or `None` unless it is an active schedule.
fn first_latest_of(change: &Change<'_>, job: JobId) -> Result<Option<u64>, BaseError> {
    match runs_to_keep(change) {
        0 => Ok(None),
        count => Ok(change.periodic(job)?.map(|schedule| first_latest_number(&schedule, count))),
    }
}

/// Active runs do not displace finished ones.
fn first_latest_number(schedule: &PeriodicRow, count: u64) -> u64 {
    schedule.next_number.saturating_sub(schedule.active_runs.into()).saturating_sub(count)
}

/// Changes the row of a run and the totals of the table. Returns the previous row.
fn update(
    change: &mut Change<'_>,
    run: RunId,
    edit: impl FnOnce(&mut KeptRow),
) -> Result<KeptRow, BaseError> {
    let old = change.kept_row(run)?.unwrap_or_default();
    let mut new = old;
    edit(&mut new);
    if new == old {
        return Ok(old);
    }
    let totals = change.meta_extension();
    totals.kept_rows = totals.kept_rows + u64::from(!new.is_empty()) - u64::from(!old.is_empty());
    totals.kept_run_bytes = totals.kept_run_bytes + new.run_bytes - old.run_bytes;
    totals.kept_log_bytes = totals.kept_log_bytes + new.log_bytes - old.log_bytes;
    if new.is_empty() {
        change.delete(Key::Kept(run))?;
    } else {
        change.put_untyped(Key::Kept(run), Row::Kept(new))?;
    }
    Ok(old)
}
