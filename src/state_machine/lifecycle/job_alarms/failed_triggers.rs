//! Tracks the failed runs of an on-demand job in its summary, so that a success closes only the failures of its own input.

use raftsman_domain::{JobSpec, RunId};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::ReadRows;
use crate::lifecycle::run_summary::RunResult;
use crate::rules::failures::{self, FailureState};
use crate::schema::level::Rule;
use crate::schema::row::HistoryRow;
use crate::schema::run_summary::RunSummaryRow;
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// The summary is rewritten with every run, so it lists only the oldest and the newest failures.
const TRACKED_MAX: usize = 64;

/// Does nothing for a job with a schedule.
pub(super) fn record(
    change: &mut Change<'_>,
    (run, spec): (RunId, &JobSpec),
    history: &HistoryRow,
    result: RunResult<'_>,
) -> Result<(), BaseError> {
    if !spec.is_on_demand() || !Rule::FailuresStayOpen.applies_at(change.feature_level()) {
        return Ok(());
    }
    let old = change.run_summary(run.job)?.unwrap_or_default();
    let mut tracked = old.extension.failed_triggers.clone();
    match result {
        _ if (history.has_failed() || history.is_dropped_trigger(spec))
            && !history.extension.failure_closed =>
        {
            if tracked.len() == TRACKED_MAX {
                tracked.remove(TRACKED_MAX / 2);
            }
            tracked.push((run.number, input_hash(history)));
        }
        RunResult::Success if !tracked.is_empty() => {
            let input = input_hash(history);
            for &(number, _) in tracked.iter().filter(|(_, hash)| *hash == input) {
                close(change, RunId { number, ..run })?;
            }
            while let Some(&(number, _)) = tracked.last()
                && is_closed(change, RunId { number, ..run }, spec)?
            {
                tracked.pop();
            }
        }
        RunResult::Failure(_) | RunResult::Success | RunResult::Cancelled => return Ok(()),
    }
    let mut summary = RunSummaryRow::clone(&old);
    summary.extension.failed_triggers = tracked;
    change.put_run_summary(run.job, summary)
}

fn close(change: &mut Change<'_>, run: RunId) -> Result<(), BaseError> {
    let Some(old) = change.history_row(run)? else { return Ok(()) };
    if old.resolution().is_some() || old.extension.failure_closed || old.extension.outcome_unknown {
        return Ok(());
    }
    let mut row = HistoryRow::clone(&old);
    row.extension.failure_closed = true;
    change.update_history(run, old, row)
}

fn is_closed(change: &Change<'_>, run: RunId, spec: &JobSpec) -> Result<bool, BaseError> {
    let Some(row) = change.history_row(run)? else { return Ok(true) };
    Ok(failures::state(change, run, &row, spec)? == FailureState::Closed)
}

fn input_hash(history: &HistoryRow) -> u64 {
    let Some(input) = &history.extension.overrides else { return 0 };
    let params = input.params.iter().flat_map(|(name, value)| [name.as_bytes(), value.as_bytes()]);
    params.chain(input.payload.as_deref()).fold(0, |hash, part| xxh3_64_with_seed(part, hash))
}
