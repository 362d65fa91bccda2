//! What a replacement means for a workflow that has started. Like a plain execution it may finish, but it gets no second
//! chance: its steps neither retry nor wait, except for cleanup, and its approvals are withdrawn.

use raftsman_domain::{RunId, When};

use super::control;
use crate::ReadRows;
use crate::schema::level::COMPOSITION;
use crate::schema::row::ActiveRun;
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// The error of a child that ends because of a replacement.
pub(super) const REPLACED: &str = "a newer revision replaced its workflow";

/// Stores a run in flight that has just been superseded, and notifies its children.
pub(crate) fn store(change: &mut Change<'_>, run: RunId, live: ActiveRun) -> Result<(), BaseError> {
    if change.feature_level() >= COMPOSITION {
        control::store(change, run, live)
    } else {
        change.put_active(run, live)
    }
}

/// Whether the root of the run's tree was superseded.
pub(super) fn is_replaced(change: &Change<'_>, live: &ActiveRun) -> Result<bool, BaseError> {
    Ok(change.feature_level() >= COMPOSITION
        && match &live.extension.child {
            Some(link) => change.active_run(link.root)?.is_some_and(|root| root.superseded),
            None => live.superseded,
        })
}

/// Whether the run is a child that waits to continue, but must not because its workflow was replaced.
pub(crate) fn ends_wait(change: &Change<'_>, live: &ActiveRun) -> Result<bool, BaseError> {
    let would_continue = live.retries > 0 || live.extension.wait.is_some();
    Ok(would_continue && !live.is_in_flight() && forbids_retry(change, live)?)
}

/// Whether the run is a child of a replaced workflow, and belongs to no cleanup step.
pub(crate) fn forbids_retry(change: &Change<'_>, live: &ActiveRun) -> Result<bool, BaseError> {
    let mut next = live.extension.child.clone();
    if next.is_none() || !is_replaced(change, live)? {
        return Ok(false);
    }
    while let Some(link) = next {
        if control::step_matches(change, &link, |step| step.when != When::Success)? {
            return Ok(false);
        }
        next = change.active_run(link.parent)?.and_then(|parent| parent.extension.child.clone());
    }
    Ok(true)
}
