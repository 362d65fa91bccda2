//! Applies the start deadline of a sharded or broadcast job to its children.
//!
//! The run has started once any child is dispatched. The others then lose the deadline, because they may be waiting only for
//! that child's slot, and skipping them would leave the work half done.

use raftsman_domain::{JobSpec, RunId, Timestamp};

use crate::ReadRows;
use crate::lifecycle::workflow::control;
use crate::schema::level::Rule;
use crate::schema::row::ActiveRun;
use crate::schema::workflow::WorkflowRow;
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// Returns the deadline for the children of a run that starts its steps.
pub(crate) fn of_children(change: &Change<'_>, spec: &JobSpec, live: &ActiveRun) -> Option<Timestamp> {
    let applies =
        spec.extension.sharding.is_some() && Rule::ShardsObeyStartDeadline.applies_at(change.feature_level());
    live.may_start_by().filter(|_| applies)
}

/// Lifts the deadline when the first child is dispatched. The parent passes that on to its active children.
#[inline]
pub(crate) fn on_dispatch(change: &mut Change<'_>, live: &ActiveRun) -> Result<(), BaseError> {
    let Some(link) = live.start_by.and(live.extension.child.as_ref()) else { return Ok(()) };
    let row = change.required_workflow(link.workflow)?;
    if row.extension.start_by.is_some()
        && let Some(parent) = change.active_run(link.parent)?
    {
        let mut row = WorkflowRow::clone(&row);
        row.extension.start_by = None;
        change.put_workflow(link.workflow, row)?;
        control::store(change, link.parent, ActiveRun::clone(&parent))?;
    }
    Ok(())
}

/// Returns the child without its deadline, if that came from its parent and has been lifted.
pub(crate) fn lifted(
    change: &Change<'_>,
    run: RunId,
    live: &ActiveRun,
) -> Result<Option<ActiveRun>, BaseError> {
    let Some(link) = live.may_start_by().and(live.extension.child.as_ref()) else { return Ok(None) };
    let is_lifted = Rule::ShardsObeyStartDeadline.applies_at(change.feature_level())
        && change.spec_of(run.job, live.revision)?.start_deadline.is_none()
        && change.required_workflow(link.workflow)?.extension.start_by.is_none();
    Ok(is_lifted.then(|| ActiveRun { start_by: None, ..live.clone() }))
}
