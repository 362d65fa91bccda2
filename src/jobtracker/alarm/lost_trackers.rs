//! Finds the TaskTrackers that went silent and have not been replaced.
//!
//! Most restarted processes have new identities, so a replacement is recognized only by the size of the node group.

use raftsman_domain::{Identity, Millis, NodeGroup, Timestamp};
use raftsman_state_machine::schema::command::OfflineReason;
use raftsman_state_machine::schema::row::{TrackerRow, TrackerState};

/// How long the leader may take to record that a lease has ended.
const DETECTION_DELAY: Millis = Millis::new(250);

/// A TaskTracker that went offline because its heartbeats stopped.
#[derive(Clone, Debug)]
pub(super) struct LostTracker {
    pub(super) group: NodeGroup,
    pub(super) identity: Identity,
    pub(super) since: Timestamp,
    /// The number of its process, or 0. It is secret.
    pub(super) process: u64,
}

/// The time during which a TaskTracker was working.
#[derive(Clone, Copy, Debug)]
pub(super) struct Presence {
    joined: Timestamp,
    ended: Option<Timestamp>,
}

impl Presence {
    /// `lease` is the time for which a silent TaskTracker still counts as online. Its replacement often arrives within it.
    pub(super) fn of(row: &TrackerRow, lease: Millis) -> Presence {
        let ended = match row.state {
            TrackerState::Online | TrackerState::Stopping => None,
            TrackerState::Offline(OfflineReason::Silent) => Some(row.since - lease - DETECTION_DELAY),
            TrackerState::Offline(_) => Some(row.since),
        };
        Presence { joined: row.joined(), ended: ended.map(|ended| ended.max(row.joined())) }
    }
}

/// Returns the positions of those TaskTrackers of one node group after whose end the group has never regained its size.
pub(super) fn unreplaced(group: &[Presence]) -> Vec<usize> {
    let arrivals = group.iter().map(|it| (it.joined, None));
    let ends = group.iter().enumerate().filter_map(|(position, it)| Some((it.ended?, Some(position))));
    let mut events = Vec::from_iter(arrivals.chain(ends));
    events.sort_unstable();
    // Each arrival makes up for the latest end that none has made up for yet.
    let mut missing = Vec::new();
    for (_, ended) in events {
        match ended {
            Some(position) => missing.push(position),
            None => _ = missing.pop(),
        }
    }
    missing
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tasktracker_is_replaced_once_its_group_has_regained_its_size() {
        type Seconds = (u64, Option<u64>);
        let cases: &[(&str, &[Seconds], &[usize])] = &[
            ("no replacement", &[(0, Some(5)), (1, None)], &[0]),
            ("a replacement", &[(0, Some(5)), (1, None), (6, None)], &[]),
            ("one replacement for two", &[(0, Some(5)), (0, Some(6)), (7, None)], &[0]),
            ("a crash loop", &[(0, Some(5)), (6, Some(6)), (7, Some(8)), (9, None)], &[]),
            ("a replacement that is lost too", &[(0, Some(5)), (6, Some(7))], &[1]),
            ("a later restart of another one", &[(0, Some(5)), (0, Some(8)), (9, None)], &[0]),
        ];
        let time = |seconds| Timestamp::ZERO + Millis::from_secs(seconds);
        for (name, group, expected) in cases {
            let presence =
                |(joined, ended): &Seconds| Presence { joined: time(*joined), ended: ended.map(time) };
            assert_eq!(unreplaced(&Vec::from_iter(group.iter().map(presence))), *expected, "{name}");
        }
    }
}
