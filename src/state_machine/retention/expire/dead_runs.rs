//! Ends the protection of dead runs that exceed `dead_retention` or `dead_runs_max`. The limits for finished
//! runs then apply. A run whose edit waits for a choice stays, because nothing else records that work.

use raftsman_domain::RunId;

use crate::ReadRows;
use crate::lifecycle::dead_queue;
use crate::lifecycle::workflow::failed_children;
use crate::schema::effect::Effect;
use crate::schema::key::Key;
use crate::schema::level::{COMPOSITION, Rule};
use crate::schema::limits::EXPIRE_MAX;
use crate::schema::row::HistoryRow;
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// The open edits that are kept beyond the limits. Each cleanup reads them again.
const OPEN_EDITS_MAX: usize = 4096;

/// Must follow the other steps that remove finished runs: they rely on the dead-run index, which lags within a command.
pub(super) fn release_excess(change: &mut Change<'_>) -> Result<(), BaseError> {
    let runs = excess(change)?;
    if runs.is_empty() {
        return Ok(());
    }
    change.effect(Effect::MoreToExpire);
    let mut budget = EXPIRE_MAX;
    for run in runs {
        let Some(row) = change.history_row(run)? else { continue };
        // A workflow also releases its failed children.
        if row.extension.workflow.is_some() && change.feature_level() >= COMPOSITION {
            let Some(left) = budget.checked_sub(failed_children::PER_TREE_MAX as usize) else { break };
            budget = left;
        }
        let same = HistoryRow::clone(&row);
        dead_queue::release(change, run, row, same)?;
    }
    Ok(())
}

/// Returns the next runs to release, and prefetches their rows.
fn excess(change: &mut Change<'_>) -> Result<Vec<RunId>, BaseError> {
    let limits = change.limits().extension;
    let mut over_limit =
        change.indexes().dead_runs().over_limit(change.now() - limits.dead_kept, limits.dead_runs_max);
    let (mut runs, mut open_edits) = (Vec::new(), 0);
    loop {
        let batch = Vec::from_iter(over_limit.by_ref().take(EXPIRE_MAX - runs.len()));
        if batch.is_empty() {
            return Ok(runs);
        }
        change.prefetch(batch.iter().map(|run| Key::History(*run)))?;
        for run in batch {
            if open_edits < OPEN_EDITS_MAX && awaits_choice(change, run)? {
                open_edits += 1;
            } else {
                runs.push(run);
            }
        }
    }
}

fn awaits_choice(change: &Change<'_>, run: RunId) -> Result<bool, BaseError> {
    Ok(Rule::OpenEditsAreKept.applies_at(change.feature_level())
        && change.history_row(run)?.is_some_and(|row| row.extension.pending_edit.is_some())
        && change.rows_before().open_edit(run.job)?.is_some_and(|(open, _)| open == run))
}
