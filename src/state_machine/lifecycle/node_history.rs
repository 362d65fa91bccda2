//! The connection history of nodes: which node connected or disconnected, and when. Each event is written by
//! the command that causes it. Events are retained up to an age and a count.

use raftsman_domain::{Position, Timestamp};

use crate::schema::key::Key;
use crate::schema::row::{NodeEventRow, Row};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

pub(crate) fn write(change: &mut Change<'_>, event: NodeEventRow) {
    let position = change.new_id();
    *change.node_events() += 1;
    change.put_new(Key::NodeEvent(position), Row::NodeEvent(Box::new(event)));
}

/// Purges the oldest events until none is older than `oldest_retained` and at most `events_max` remain.
/// Returns false if it used up `budget` deletions.
pub(crate) fn purge_old(
    change: &mut Change<'_>,
    oldest_retained: Timestamp,
    events_max: u64,
    budget: usize,
) -> Result<bool, BaseError> {
    let (from, to) = (Key::NodeEvent(Position::MIN), Key::NodeEvent(Position::MAX));
    let is_old = |row: &Row| matches!(row, Row::NodeEvent(event) if event.at < oldest_retained);
    // Fast path: this runs many times per second while runs are being purged, and the oldest event usually
    // stays.
    if *change.node_events() <= events_max && !change.scan(&from, &to, 1)?.iter().any(|(_, row)| is_old(row))
    {
        return Ok(true);
    }
    let events = change.scan(&from, &to, budget)?;
    let all = events.len();
    let mut purged = 0;
    for (key, row) in events {
        if !is_old(&row) && *change.node_events() <= events_max {
            return Ok(true);
        }
        *change.node_events() -= 1;
        change.delete(key)?;
        purged += 1;
    }
    Ok(purged < budget || all < budget)
}
