//! Overrides a TaskTracker's concurrency. Lowering it does not reclaim any execution; the new value takes
//! effect as executions end.

use crate::state_machine::schema::command::SetSlots;
use crate::state_machine::schema::effect::Effect;
use crate::state_machine::schema::limits::CAPACITY_MAX;
use crate::state_machine::schema::reply::{Rejection, Reply};
use crate::state_machine::schema::row::TrackerRow;
use crate::state_machine::tables::base_store::BaseError;
use crate::state_machine::tables::transaction::Change;

/// The API validates the value. A value that is out of range nevertheless is clamped.
pub(super) fn apply(change: &mut Change<'_>, set: &SetSlots) -> Result<Reply, BaseError> {
    let (group, identity) = (&set.node_group, &set.identity);
    let Some(row) = change.tracker(group, identity)? else {
        return Ok(Reply::Rejected(Rejection::UnknownTracker(group.clone(), identity.clone())));
    };
    let slots = set.slots.map(|slots| slots.clamp(1, CAPACITY_MAX));
    if row.slots == slots {
        return Ok(Reply::Changed(false));
    }
    change.put_tracker(group, identity, TrackerRow { slots, ..TrackerRow::clone(&row) })?;
    change.effect(Effect::SlotsChanged(row.session));
    change.effect(Effect::Ready(group.clone()));
    Ok(Reply::Changed(true))
}
