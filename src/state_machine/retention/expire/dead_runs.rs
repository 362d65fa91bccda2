//! Ends the protection of dead runs that exceed `dead_retention` or `dead_runs_max`. The limits for finished
//! runs then apply.

use raftsman_domain::RunId;

use crate::lifecycle::dead_queue;
use crate::lifecycle::workflow::failed_children;
use crate::schema::effect::Effect;
use crate::schema::key::Key;
use crate::schema::level::COMPOSITION;
use crate::schema::limits::EXPIRE_MAX;
use crate::schema::row::HistoryRow;
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// Must follow the other steps that remove finished runs: they rely on the dead-run index, which lags within a command.
pub(super) fn release_excess(change: &mut Change<'_>) -> Result<(), BaseError> {
    let limits = change.limits().extension;
    let excess =
        change.indexes().dead_runs().over_limit(change.now() - limits.dead_kept, limits.dead_runs_max);
    let runs: Vec<RunId> = excess.take(EXPIRE_MAX).collect();
    if runs.is_empty() {
        return Ok(());
    }
    change.effect(Effect::MoreToExpire);
    change.prefetch(runs.iter().map(|run| Key::History(*run)))?;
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
