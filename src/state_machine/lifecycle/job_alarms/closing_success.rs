//! Lets the success of a scheduled run close the failures of earlier ones, if its job has `close_failures: on_success`.
//!
//! One field of the run summary closes any number of failures. Only a job with that policy gets it, and the policy needs
//! feature level 19.

use raftsman_domain::{JobSpec, RunId};

use crate::ReadRows;
use crate::lifecycle::dead_queue;
use crate::schema::level::Rule;
use crate::schema::row::{FinalState, HistoryRow};
use crate::schema::run_summary::{ClosingSuccess, RunSummaryRow};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// How many earlier runs one success takes out of the dead-run table, so that a command stays short. Older ones are closed
/// too, but leave that table by its own limits.
const RELEASED_MAX: u64 = 256;

pub(super) fn record(
    change: &mut Change<'_>,
    (run, spec): (RunId, &JobSpec),
    history: &HistoryRow,
) -> Result<(), BaseError> {
    if !spec.closes_failures_on_success() || history.manual || history.final_state != FinalState::Succeeded {
        return Ok(());
    }
    let mut summary = change.run_summary(run.job)?.map(|row| RunSummaryRow::clone(&row)).unwrap_or_default();
    let first = summary.extension.closing_success.map_or(0, |previous| previous.number + 1);
    if run.number < first {
        return Ok(());
    }
    let success = ClosingSuccess { number: run.number, ended: history.ended };
    summary.extension.closing_success = Some(success);
    change.put_run_summary(run.job, summary)?;
    let protects_all = Rule::OpenFailuresAreProtected.applies_at(change.feature_level());
    for number in first.max(run.number.saturating_sub(RELEASED_MAX))..run.number {
        let earlier = RunId { number, ..run };
        // The index of dead runs does not know those that have died in this command.
        if let Some(old) = change.history_row(earlier)?
            && (old.final_state == FinalState::Dead
                || protects_all && old.may_be_open_failure() && old.has_failed())
            && old.ended < success.ended
            && old.resolution().is_none()
            && success.closes(earlier, &old)
        {
            let mut row = HistoryRow::clone(&old);
            row.extension.failure_closed = true;
            dead_queue::release(change, earlier, old, row)?;
        }
    }
    Ok(())
}
