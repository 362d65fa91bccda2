//! Overrides a TaskTracker's concurrency. Lowering it does not reclaim any execution; the new value takes
//! effect as executions end.

use crate::ReadRows;
use crate::schema::command::SetSlots;
use crate::schema::effect::Effect;
use crate::schema::limits::CAPACITY_MAX;
use crate::schema::reply::{Rejection, Reply};
use crate::schema::row::TrackerRow;
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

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
