//! Passes a store from a finished run to the manual retry that continues its work.

use raftsman_domain::{RunId, StepName};

use super::{Checked, store};
use crate::ReadRows;
use crate::lifecycle::workflow::retry::needless_retry;
use crate::schema::checkpoint::{StoreId, StoreRow};
use crate::schema::row::{ActiveRun, HistoryRow};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// What the retry of a run without steps continues.
pub(crate) struct Inheritance {
    first_number: u64,
    /// The finished run that owns the store, if there is a store.
    owner: Option<RunId>,
    /// The checkpoints whose calls are to run again.
    rerun: Vec<StepName>,
}

/// Rejects the retry if the run's checkpoints are gone, because it would silently repeat finished work.
pub(crate) fn plan(
    change: &Change<'_>,
    (run, original): (RunId, &HistoryRow),
    rerun: &[StepName],
) -> Checked<Inheritance> {
    let fields = &original.extension;
    let owner = fields.store.map(|_| run).or(fields.store_from.map(|number| RunId { number, ..run }));
    if let Some(owner) = owner
        && change.tree_owned_by(owner)?.is_none()
    {
        let id = change.history_row(owner)?.and_then(|row| row.extension.store);
        return Ok(Err(match id.map(|id| change.store(id)).transpose()?.flatten() {
            Some(row) => {
                let ending =
                    needless_retry(change, row.run)?.unwrap_or("; retry that run, or add `--from-start`");
                format!("run {} has continued the checkpoints of run {run}{ending}", row.run)
            }
            None => format!(
                "the checkpoints of run {run} have expired; add `--from-start` to run it without them"
            ),
        }));
    }
    if let Some(id) = owner.map(|owner| change.tree_owned_by(owner)).transpose()?.flatten() {
        for name in rerun {
            if change.rows_before().checkpoint(StoreId::of_root(id.tree), name.as_str())?.is_none() {
                return Ok(Err(format!(
                    "run {run} has no checkpoint {name}; see `raftsman job checkpoints {run}`"
                )));
            }
        }
    }
    let first_number = fields.first_number.unwrap_or(run.number);
    Ok(Ok(Inheritance { first_number, owner, rerun: rerun.to_vec() }))
}

/// Gives a retry that has just been created what [`plan`] found.
pub(crate) fn pass_on(
    change: &mut Change<'_>,
    retry: RunId,
    inheritance: &Inheritance,
) -> Result<(), BaseError> {
    let Some(live) = change.active_run(retry)? else { return Ok(()) };
    let mut live = ActiveRun::clone(&live);
    live.extension.first_number = Some(inheritance.first_number);
    if let Some(owner) = inheritance.owner
        && let Some(id) = change.take_tree_from(owner)?
    {
        live.extension.store_from = Some(owner.number);
        for name in &inheritance.rerun {
            store::remove_checkpoint(change, StoreId::of_root(id.tree), name.as_str())?;
        }
        attach(change, (retry, &mut live), StoreId::of_root(id.tree))?;
    }
    change.put_active(retry, live)
}

/// Makes a run the user of a store, if that store exists.
pub(crate) fn attach(
    change: &mut Change<'_>,
    (run, live): (RunId, &mut ActiveRun),
    id: StoreId,
) -> Result<(), BaseError> {
    let Some(row) = change.store(id)? else { return Ok(()) };
    (live.extension.store, live.extension.has_checkpoints) = (Some(id), row.names > 0);
    store::put_counters(change, id, StoreRow { run, ..row })
}

/// Returns the store of a retry that ends without having started, because the original run returns to the dead queue.
#[inline]
pub(crate) fn give_back(
    change: &mut Change<'_>,
    retry: RunId,
    live: &mut ActiveRun,
) -> Result<(), BaseError> {
    let (Some(number), Some(id), 0) = (live.extension.store_from, live.extension.store, live.executions)
    else {
        return Ok(());
    };
    let run = RunId { number, ..retry };
    let (Some(_), Some(row)) = (change.history_row(run)?, change.store(id)?) else {
        return Ok(());
    };
    live.extension.store = None;
    store::put_counters(change, id, StoreRow { run, ..row })?;
    change.put_tree_owner(run, id.as_owned_tree())
}
