//! Selects the workflows that a restore stops. A tree survives if its root is suspended or none of its runs is overdue.

use std::collections::BTreeSet;
use std::iter;

use raftsman_domain::{RunId, Timestamp};

use crate::ReadRows;
use crate::tables::base_store::BaseError;
use crate::tables::state::Tables;
use crate::views::overdue::SnapshotState;

/// Returns the workflows that are ready to start, and all parents in the trees that do not survive.
pub(super) fn to_stop(tables: &Tables, now: Timestamp) -> Result<Vec<RunId>, BaseError> {
    let indexes = tables.indexes();
    let (mut parents, mut stopped_roots) = (Vec::new(), BTreeSet::new());
    for &parent in indexes.workflows().parents().values().flatten() {
        let Some(active) = tables.active_run(parent)? else { continue };
        let root = active.extension.child.as_ref().map_or(parent, |link| link.root);
        parents.push((parent, root));
        if !stopped_roots.contains(&root)
            && !is_suspended(tables, root)?
            && has_overdue_work(tables, parent, now)?
        {
            stopped_roots.insert(root);
        }
    }
    let stopped =
        parents.into_iter().filter(|(_, root)| stopped_roots.contains(root)).map(|(parent, _)| parent);
    let ready = indexes.workflows().ready().chain(indexes.gates().ready_workflows());
    Ok(ready.chain(awaiting_other_runs(tables)?).chain(stopped).collect())
}

/// Returns the workflows that become ready when the restore ends the run that they wait for.
fn awaiting_other_runs(tables: &Tables) -> Result<BTreeSet<RunId>, BaseError> {
    let mut found = BTreeSet::new();
    for run in tables.indexes().turns().waiting() {
        if tables.active_run(run)?.is_some_and(|live| live.extension.is_workflow) {
            found.insert(run);
        }
    }
    Ok(found)
}

fn is_suspended(tables: &Tables, root: RunId) -> Result<bool, BaseError> {
    let (Some(active), Some(job)) = (tables.active_run(root)?, tables.job(root.job)?) else {
        return Ok(false);
    };
    Ok(job.suspended.is_some() && !active.despite_suspend && active.stop.is_none())
}

/// Whether a parent or one of its direct children is overdue.
fn has_overdue_work(tables: &Tables, parent: RunId, now: Timestamp) -> Result<bool, BaseError> {
    for run in iter::once(parent).chain(tables.indexes().workflows().children_after(parent, RunId::default()))
    {
        if tables.active_run(run)?.is_some_and(|active| SnapshotState::of_overdue(&active, now).is_some()) {
            return Ok(true);
        }
    }
    Ok(false)
}
