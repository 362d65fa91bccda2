//! Purges the kept runs and logs that no longer qualify, or that exceed the size limits. Each command examines the next rows of
//! the table, so no other command has to notice that a schedule has ended or that a failure is closed.

use raftsman_domain::{JobId, Position, RunId};

use super::super::RunPurge;
use super::{first_latest_of, log_end, steps, update};
use crate::schema::effect::Effect;
use crate::schema::key::Key;
use crate::schema::row::{KeptRow, Row};
use crate::tables::base_store::BaseError;
use crate::tables::job_log;
use crate::tables::transaction::Change;
use crate::threshold::Threshold;

/// The number of rows that an idle cluster examines in one command. It is small in tests so that they need several.
const ROWS_PER_COMMAND: Threshold = Threshold { normal: 256, small: 16 };

/// The parts of a row that must go.
#[derive(Clone, Copy)]
struct Verdict {
    run: RunId,
    row: KeptRow,
    purges_run: bool,
    purges_log: bool,
}

/// Must follow the steps that add rows. Examining twice as many as those added keeps the table within twice its needed size.
pub(crate) fn purge(change: &mut Change<'_>) -> Result<(), BaseError> {
    let totals = *change.meta_extension();
    if totals.kept_rows == 0 {
        return Ok(());
    }
    let added = totals.kept_rows.saturating_sub(change.tables_before().meta().extension.kept_rows);
    let limit = ROWS_PER_COMMAND.get() + 2 * usize::try_from(added).unwrap_or_default();
    let from = Key::Kept(totals.kept_swept.unwrap_or_default());
    let mut rows: Vec<(RunId, KeptRow)> = Vec::new();
    for row in change.scan(&from, &Key::kept_runs().1, limit + 1)? {
        if let (Key::Kept(run), Row::Kept(row)) = row {
            rows.push((run, row));
        }
    }
    let mut next = if rows.len() > limit { rows.pop().map(|(run, _)| run) } else { None };
    let mut verdicts = evaluate(change, &rows)?;
    let is_too_large = enforce_size_limits(change, &mut verdicts);
    verdicts.retain(|verdict| verdict.purges_run || verdict.purges_log);
    if is_too_large || verdicts.len() > rows.len() / 2 {
        change.effect(Effect::MoreToExpire);
    }
    let (mut purge, mut runs) = (RunPurge::new(), Vec::new());
    for verdict in verdicts {
        if !carry_out(change, &mut purge, verdict)? {
            next = Some(verdict.run);
            change.effect(Effect::MoreToExpire);
            break;
        }
        runs.extend(verdict.purges_run.then_some(verdict.run));
    }
    change.meta_extension().kept_swept = next;
    purge.purge_individually(change, runs, |_| true)
}

fn evaluate(change: &Change<'_>, rows: &[(RunId, KeptRow)]) -> Result<Vec<Verdict>, BaseError> {
    let mut verdicts = Vec::new();
    for of_job in rows.chunk_by(|(one, _), (other, _)| one.job == other.job) {
        let first_latest = first_latest_of(change, of_job[0].0.job)?;
        for &(run, row) in of_job {
            let is_displaced = match first_latest {
                Some(first) => run.number < first,
                None => !steps::is_of_latest_run(change, run)?,
            };
            let purges_run = is_displaced && row.run_bytes > 0;
            let purges_log = purges_run || is_displaced && !log_end::is_kept_failure(change, run)?;
            verdicts.push(Verdict { run, row, purges_run, purges_log });
        }
    }
    Ok(verdicts)
}

/// Returns whether the table exceeds its share of a size limit.
fn enforce_size_limits(change: &mut Change<'_>, verdicts: &mut [Verdict]) -> bool {
    let (limits, totals) = (*change.limits(), *change.meta_extension());
    let excess_runs = match limits.extension.finished_bytes_max {
        0 => 0,
        bytes_max => totals.kept_run_bytes.saturating_sub(share_of(bytes_max)),
    };
    let excess_logs = totals.kept_log_bytes.saturating_sub(share_of(limits.job_log_bytes_max));
    let run_bytes = |verdict: &Verdict| (verdict.row.run_bytes, verdict.purges_run);
    for index in oldest_of_largest_jobs(verdicts, excess_runs, run_bytes) {
        (verdicts[index].purges_run, verdicts[index].purges_log) = (true, true);
    }
    let log_bytes = |verdict: &Verdict| (verdict.row.log_bytes, verdict.purges_log);
    for index in oldest_of_largest_jobs(verdicts, excess_logs, log_bytes) {
        verdicts[index].purges_log = true;
    }
    excess_runs > 0 || excess_logs > 0
}

/// A tenth of each size limit stays free, or the newest runs and lines would be purged as soon as they are written.
fn share_of(bytes_max: u64) -> u64 {
    bytes_max - bytes_max / 10
}

/// Chooses the oldest row of each job that is at least half as large as the largest, until `excess` bytes are freed. One large
/// schedule therefore cannot displace the small ones. `size` returns the size of a row, and whether it goes anyway.
fn oldest_of_largest_jobs(
    verdicts: &[Verdict],
    mut excess: u64,
    size: impl Fn(&Verdict) -> (u64, bool),
) -> Vec<usize> {
    // Each job with the index of its oldest row and the size of all its rows.
    let mut jobs: Vec<(JobId, usize, u64)> = Vec::new();
    for (index, verdict) in verdicts.iter().enumerate() {
        match (size(verdict), jobs.last_mut()) {
            ((0, _), _) => {}
            ((bytes, true), _) => excess = excess.saturating_sub(bytes),
            ((bytes, false), Some((job, _, total))) if *job == verdict.run.job => *total += bytes,
            ((bytes, false), _) => jobs.push((verdict.run.job, index, bytes)),
        }
    }
    jobs.sort_by_key(|(_, _, total)| std::cmp::Reverse(*total));
    let largest = jobs.first().map_or(0, |(_, _, total)| *total);
    let mut chosen = Vec::new();
    for (_, oldest, total) in jobs {
        if excess == 0 || total < largest / 2 {
            break;
        }
        excess = excess.saturating_sub(size(&verdicts[oldest]).0);
        chosen.push(oldest);
    }
    chosen
}

/// Purges the lines and the row, but not the run itself. Returns false if the budget is used up first.
fn carry_out(change: &mut Change<'_>, purge: &mut RunPurge, verdict: Verdict) -> Result<bool, BaseError> {
    let Verdict { run, row, purges_run, .. } = verdict;
    let end = if purges_run { Position::MAX } else { row.log_end };
    purge.budget -= job_log::purge(change, run, Position::MIN, end, purge.budget)?;
    if purge.budget == 0 {
        return Ok(false);
    }
    purge.budget -= 1;
    let run_bytes = if purges_run { 0 } else { row.run_bytes };
    update(change, run, |row| *row = KeptRow { run_bytes, ..KeptRow::default() })?;
    Ok(true)
}
