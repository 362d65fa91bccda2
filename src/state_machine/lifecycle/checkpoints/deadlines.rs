//! Stops the deadline of a signal while a restore holds its job, and restarts it afterwards. The caller stores the run.
//!
//! An operator's suspension loses no signal, so it stops no deadline.

use std::sync::Arc;

use raftsman_domain::RunId;

use super::{store, waits};
use crate::ReadRows;
use crate::schema::checkpoint::CheckpointKind;
use crate::schema::level::Rule;
use crate::schema::row::{ActiveRun, ActiveState, Row};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// Whether the run is parked for a signal that a restore may have lost, and nobody has reviewed that.
pub(crate) fn is_in_doubt(change: &Change<'_>, live: &ActiveRun) -> Result<bool, BaseError> {
    let Some(deadline) = live.signal_deadline() else { return Ok(false) };
    let lost_after = match &live.extension.child {
        Some(link) => change.active_run(link.root)?.and_then(|root| root.extension.signals_lost_after),
        None => live.extension.signals_lost_after,
    };
    Ok(lost_after.is_some_and(|at| at <= deadline))
}

/// Stops the deadline of a run that is being suspended, if a hold is the cause.
pub(crate) fn stop_if_held(change: &Change<'_>, run: RunId, live: &mut ActiveRun) -> Result<(), BaseError> {
    let root = live.extension.child.as_ref().map_or(run, |link| link.root);
    if let Some(deadline) = live.signal_deadline().filter(|deadline| *deadline > change.now())
        && Rule::RestoredTimeoutsNeedReview.applies_at(change.feature_level())
        && change.job(root.job)?.is_some_and(|job| job.is_held())
    {
        live.extension.wait_left.get_or_insert(deadline.since(change.now()));
    }
    Ok(())
}

/// Gives a suspended run that is being resumed the time that its wait had left.
pub(crate) fn restart(change: &mut Change<'_>, live: &mut ActiveRun) -> Result<(), BaseError> {
    let Some(left) = live.extension.allocated_mut().and_then(|fields| fields.wait_left.take()) else {
        return Ok(());
    };
    let (Some(id), Some(mut wait)) = (live.extension.store, live.extension.wait.clone()) else {
        return Ok(());
    };
    let until = change.now() + left;
    for (name, _) in live.waits() {
        if let Some(mut row) = store::checkpoint(change, live, name)?
            && let CheckpointKind::Wait { deadline, .. } = &mut Arc::make_mut(&mut row).kind
        {
            *deadline = until + deadline.since(wait.until);
            change.put_untyped(id.checkpoint_key(name), Row::Checkpoint(row))?;
        }
    }
    wait.until = until;
    (live.extension.wait, live.state) = (Some(wait), ActiveState::Suspended { until: Some(until) });
    waits::set_waking_time(change, live, until);
    Ok(())
}
