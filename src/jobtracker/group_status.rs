//! Reads the current status of the node groups, for the monitoring API and for Prometheus.

use std::collections::BTreeMap;
use std::ops::Bound;

use raftsman_domain::NodeGroup;
use raftsman_state_machine::schema::row::{GroupRow, Row};
use raftsman_state_machine::schema::stats::{GroupStats, MINUTE, minute_of};
use raftsman_state_machine::{BaseError, Key, QueueDepth, QueueHeads, Rows};

/// The current status of one node group.
#[derive(Clone, Debug, Default)]
pub struct NodeGroupStatus {
    /// The totals since the cluster was created.
    pub counts: GroupRow,
    pub depth: QueueDepth,
    /// The statistics of the last completed minute, or the defaults if none were recorded.
    pub last_minute: GroupStats,
    /// The slots that the group could use now. Only the metrics fill this in.
    #[cfg_attr(not(feature = "server"), expect(dead_code, reason = "only the metrics read it"))]
    pub(crate) usable_slots: u64,
}

/// Returns the status of every group that ever had a job. `heads` must have been read from the indexes
/// together with `rows`. The cost grows with the number of groups and TaskTrackers, not with the length of
/// the queues.
///
/// # Errors
/// Fails if the disk cannot be read.
pub fn group_statuses(
    rows: &Rows<'_>,
    heads: QueueHeads,
) -> Result<BTreeMap<NodeGroup, NodeGroupStatus>, BaseError> {
    let mut depths = rows.depths_of(heads)?;
    let mut groups = BTreeMap::new();
    let (from, to) = (Key::first_group(), Key::first_client());
    for row in rows.scan(Bound::Included(&from), &to) {
        let (Key::Group(name), Row::Group(counts)) = row? else { continue };
        let depth = depths.remove(&name).unwrap_or_default();
        groups.insert(name, NodeGroupStatus { counts: *counts, depth, ..NodeGroupStatus::default() });
    }
    let this = minute_of(rows.meta().now);
    // A minute's row is written only after the next minute begins. Until then, the minute before it is the
    // latest.
    for minute in [this - MINUTE - MINUTE, this - MINUTE] {
        let (from, to) = (&Key::first_stats(minute)[0], &Key::first_stats(minute + MINUTE)[0]);
        for row in rows.scan(Bound::Included(from), to) {
            let (Key::GroupStats(_, name), Row::GroupStats(last)) = row? else { continue };
            if let Some(group) = groups.get_mut(&name) {
                group.last_minute = *last;
            }
        }
    }
    Ok(groups)
}
