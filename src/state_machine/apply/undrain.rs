//! Lets a drained TaskTracker receive runs again. A TaskTracker that was asked to exit still exits, because
//! its shutdown may have begun.

use crate::ReadRows;
use crate::schema::command::Undrain;
use crate::schema::effect::Effect;
use crate::schema::reply::{Rejection, Reply};
use crate::schema::row::TrackerRow;
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

pub(super) fn apply(change: &mut Change<'_>, undrain: &Undrain) -> Result<Reply, BaseError> {
    let (group, identity) = (&undrain.node_group, &undrain.identity);
    let Some(row) = change.tracker(group, identity)? else {
        return Ok(Reply::Rejected(Rejection::UnknownTracker(group.clone(), identity.clone())));
    };
    if row.drained.is_none() {
        return Ok(Reply::Changed(false));
    }
    change.put_tracker(group, identity, TrackerRow { drained: None, ..TrackerRow::clone(&row) })?;
    change.effect(Effect::SlotsChanged(row.session));
    change.effect(Effect::Ready(group.clone()));
    Ok(Reply::Changed(true))
}
