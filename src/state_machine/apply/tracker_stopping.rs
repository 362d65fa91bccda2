//! Records that a TaskTracker accepts no new runs because it is shutting down. Like a drained one, it gives up its
//! sticky keys and is left out of broadcasts. Unlike a drain, this ends with the session.

use crate::lifecycle::routing;
use crate::schema::command::TrackerStopping;
use crate::schema::level::COMPOSITION;
use crate::schema::reply::Reply;
use crate::schema::row::{TrackerRow, TrackerState};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// Does nothing if the session has ended.
pub(super) fn apply(change: &mut Change<'_>, command: &TrackerStopping) -> Result<Reply, BaseError> {
    let state = if command.stopping { TrackerState::Stopping } else { TrackerState::Online };
    if change.feature_level() >= COMPOSITION
        && let Some((group, identity, row)) = change.online(command.session)?
        && row.state != state
    {
        change.put_tracker(&group, &identity, TrackerRow { state, ..TrackerRow::clone(&row) })?;
        routing::on_tracker_changed(change, &group);
    }
    Ok(Reply::Done)
}
