//! Tracks how long this node has known each member, so that a new member is not blamed for the time before it joined.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use raftsman_storage::NodeId;

/// When this node first saw each current member. Followers track this too, so an election does not delay an alarm.
#[derive(Debug, Default)]
pub(super) struct MemberAges {
    first_seen: BTreeMap<NodeId, Instant>,
}

impl MemberAges {
    /// Records the current members and forgets the removed ones.
    pub(super) fn observe(&mut self, members: impl IntoIterator<Item = NodeId>, now: Instant) {
        self.first_seen = members.into_iter().map(|id| (id, self.first_seen(id, now))).collect();
    }

    /// Returns how long the leader has been waiting for a member that has never responded to it.
    pub(super) fn awaited_for(&self, id: NodeId, leads_since: Instant, now: Instant) -> Duration {
        now.saturating_duration_since(self.first_seen(id, now).max(leads_since))
    }

    fn first_seen(&self, id: NodeId, now: Instant) -> Instant {
        self.first_seen.get(&id).copied().unwrap_or(now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn silence_starts_at_the_later_of_election_and_joining() {
        #[expect(clippy::disallowed_methods, reason = "the test only needs an arbitrary starting point")]
        let start = Instant::now();
        let at = |second| start + Duration::from_secs(second);
        let mut ages = MemberAges::default();
        ages.observe([1, 2], at(0));
        ages.observe([1], at(20));
        ages.observe([1, 2, 3], at(32));
        let silences = [1, 2, 3, 4].map(|id| ages.awaited_for(id, at(10), at(34)).as_secs());
        assert_eq!(silences, [24, 2, 2, 0]);
    }
}
