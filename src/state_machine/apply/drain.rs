//! Drains a TaskTracker: it gets no new runs until it is undrained, even after it reconnects or restarts. Its
//! current executions continue. An offline TaskTracker can be drained too, so that it stays idle when it
//! returns, but only an online one can be asked to exit.

use crate::ReadRows;
use crate::lifecycle::routing;
use crate::schema::command::Drain;
use crate::schema::effect::Effect;
use crate::schema::reply::{Rejection, Reply};
use crate::schema::row::{Drained, Hold, TrackerRow};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// A second drain keeps the first operator's name and reason, but can add the request to exit.
pub(super) fn apply(change: &mut Change<'_>, drain: &Drain) -> Result<Reply, BaseError> {
    let (group, identity) = (&drain.node_group, &drain.identity);
    let Some(row) = change.tracker(group, identity)? else {
        return Ok(Reply::Rejected(Rejection::UnknownTracker(group.clone(), identity.clone())));
    };
    if drain.leave && !row.is_online() {
        return Ok(Reply::Rejected(Rejection::TrackerOffline(group.clone(), identity.clone())));
    }
    let fresh = || Hold::new(change.now(), &drain.by, &drain.reason, None);
    let (hold, leave) = match &row.drained {
        Some(drained) if drained.leave || !drain.leave => return Ok(Reply::Changed(false)),
        Some(drained) => (drained.hold.clone(), drain.leave),
        None => (fresh(), drain.leave),
    };
    let drained = Some(Drained { hold, leave });
    change.put_tracker(group, identity, TrackerRow { drained, ..TrackerRow::clone(&row) })?;
    change.effect(Effect::SlotsChanged(row.session));
    routing::on_tracker_changed(change, group);
    Ok(Reply::Changed(true))
}
