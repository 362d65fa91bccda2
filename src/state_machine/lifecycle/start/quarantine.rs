//! Records when a suspected poison job begins to hold back the other node groups of its process.
//!
//! Suspects that start during a hold share it instead of extending it. Otherwise a series of short suspects could keep the other
//! node groups waiting for much longer than the limit.

use raftsman_domain::{Millis, SessionId};

use crate::schema::row::TrackerRow;
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// The time between two holds of a process. The leader needs one commit to dispatch the runs that were held back.
const PAUSE_BETWEEN_HOLDS: Millis = Millis::from_secs(1);

pub(crate) fn on_suspect_dispatched(change: &mut Change<'_>, session: SessionId) -> Result<(), BaseError> {
    let Some((group, identity, row)) = change.online(session)? else { return Ok(()) };
    if row.extension.process == 0 {
        return Ok(());
    }
    let (indexes, now) = (change.indexes(), change.now());
    let sessions = indexes.neighbours(session).chain([session]);
    let latest = sessions.filter_map(|session| indexes.tracker_of(session)?.extension.holds_since).max();
    let shared =
        latest.filter(|since| now < *since + change.limits().process_hold_max() + PAUSE_BETWEEN_HOLDS);
    let mut row = TrackerRow::clone(&row);
    row.extension.holds_since = shared.or(Some(now));
    change.put_tracker(&group, &identity, row)
}
