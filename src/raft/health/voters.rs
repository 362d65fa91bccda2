//! Keeps the results of polling the other voters, and computes how long a majority of them takes to respond. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use raftsman_storage::NodeId;

use super::disk::HUNG_AFTER;
use crate::pb;
use crate::removal::POLL_INTERVAL;

/// Voters poll each other at the same rate. A voter that answers more polls than this without sending one cannot call this node.
const UNRETURNED_POLLS_MAX: u32 = 3;

/// The voters, and what their last polls showed.
#[derive(Debug, Default)]
pub(crate) struct Voters {
    /// There are two sets during a membership change.
    sets: Vec<BTreeSet<NodeId>>,
    responding: BTreeMap<NodeId, PollResult>,
}

#[derive(Debug, Default)]
struct PollResult {
    log_pending: Duration,
    unreturned_polls: u32,
}

impl PollResult {
    fn one_way_for(&self) -> Duration {
        POLL_INTERVAL * self.unreturned_polls.saturating_sub(UNRETURNED_POLLS_MAX)
    }
}

impl Voters {
    pub(crate) fn set_members(&mut self, sets: &[BTreeSet<NodeId>]) {
        if self.sets != sets {
            *self = Voters { sets: sets.to_vec(), responding: BTreeMap::new() };
        }
    }

    /// Records the result of this node's poll of `voter`.
    pub(crate) fn record_poll(&mut self, voter: NodeId, response: Option<&pb::StandingResponse>) {
        let Some(response) = response else {
            self.responding.remove(&voter);
            return;
        };
        let result = self.responding.entry(voter).or_default();
        result.log_pending = Duration::from_millis(response.disk.unwrap_or_default().log_pending_ms);
        result.unreturned_polls += 1;
    }

    /// Returns whether `voter` rejects entries because its log hangs.
    pub(crate) fn is_log_hung(&self, voter: NodeId) -> bool {
        self.responding.get(&voter).is_some_and(|result| result.log_pending >= HUNG_AFTER)
    }

    pub(crate) fn record_call_from(&mut self, voter: NodeId) {
        self.responding.entry(voter).and_modify(|result| result.unreturned_polls = 0);
    }

    /// Returns how long a leader has lacked a majority that acknowledges it, syncs its entries and can forward requests to it.
    pub(super) fn time_without_majority(&self, time_since_ack: impl Fn(NodeId) -> Duration) -> Duration {
        majority_delay(&self.sets, |id| {
            let reported =
                self.responding.get(&id).map(|result| result.log_pending.max(result.one_way_for()));
            time_since_ack(id).max(reported.unwrap_or_default())
        })
    }

    /// Returns whether one-way links leave node `me` without a majority that can call it.
    pub(super) fn cannot_call(&self, me: NodeId) -> bool {
        let one_way_for = |id| match self.responding.get(&id) {
            _ if id == me => Duration::ZERO,
            Some(result) => result.one_way_for(),
            None => Duration::MAX,
        };
        let delay = majority_delay(&self.sets, one_way_for);
        !delay.is_zero() && delay != Duration::MAX
    }
}

/// Returns the delay of the slowest member of the quickest majority. Every set of voters needs its own majority.
pub(crate) fn majority_delay(sets: &[BTreeSet<NodeId>], delay_of: impl Fn(NodeId) -> Duration) -> Duration {
    let of_set = |voters: &BTreeSet<NodeId>| {
        let mut delays: Vec<Duration> = voters.iter().copied().map(&delay_of).collect();
        delays.sort_unstable();
        delays.get(delays.len() / 2).copied()
    };
    sets.iter().filter_map(of_set).max().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn three_voters() -> Voters {
        let mut voters = Voters::default();
        voters.set_members(&[[1, 2, 3].into()]);
        voters
    }

    fn response(log_pending_ms: u64) -> pb::StandingResponse {
        let disk = Some(pb::DiskReport { log_pending_ms, ..Default::default() });
        pb::StandingResponse { disk, ..Default::default() }
    }

    #[test]
    fn every_set_of_voters_needs_a_majority() {
        let delay = |sets: &[BTreeSet<NodeId>]| majority_delay(sets, Duration::from_secs).as_secs();
        assert_eq!(delay(&[[1, 2, 9].into()]), 2);
        assert_eq!(delay(&[[1, 2, 8, 9].into()]), 8);
        assert_eq!(delay(&[[1, 2, 9].into(), [1, 7, 9].into()]), 7);
    }

    #[test]
    fn voter_with_a_hanging_log_does_not_count_although_it_acknowledges_heartbeats() {
        let mut voters = three_voters();
        let time_since_ack = |id| Duration::from_secs(if id == 3 { 60 } else { 0 });
        assert_eq!(voters.time_without_majority(time_since_ack), Duration::ZERO);
        voters.record_poll(2, Some(&response(7_000)));
        assert_eq!(voters.time_without_majority(time_since_ack), Duration::from_secs(7));
    }

    #[test]
    fn voter_that_responds_but_never_calls_has_a_one_way_link() {
        let mut voters = three_voters();
        for _ in 0..=UNRETURNED_POLLS_MAX {
            assert!(!voters.cannot_call(1));
            voters.record_poll(2, Some(&response(0)));
        }
        assert!(voters.cannot_call(1));
        voters.record_call_from(2);
        assert!(!voters.cannot_call(1));
    }
}
