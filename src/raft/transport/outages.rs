//! Decides when failed calls to a peer are logged: once when they begin, rarely while they continue, and once when they end. Pure.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use raftsman_storage::NodeId;

/// A single late response is not worth a line.
const LOG_AFTER: Duration = Duration::from_secs(1);
const REMINDER_INTERVAL: Duration = Duration::from_secs(300);
/// An outage ends only after this long without a failure, because one kind of call may fail while others succeed.
const RECOVERY_AFTER: Duration = Duration::from_secs(5);

/// The peers to which calls have failed recently.
#[derive(Debug, Default)]
pub(super) struct Outages(BTreeMap<NodeId, Outage>);

#[derive(Debug)]
struct Outage {
    began: Instant,
    last_failure: Instant,
    logged: Option<Instant>,
}

impl Outages {
    /// Returns the duration of the outage so far, if this failure should be logged.
    pub(super) fn record_failure(&mut self, peer: NodeId, now: Instant) -> Option<Duration> {
        let outage = self.0.entry(peer).or_insert(Outage { began: now, last_failure: now, logged: None });
        outage.last_failure = now;
        let due = outage.logged.map_or(outage.began + LOG_AFTER, |logged| logged + REMINDER_INTERVAL);
        if now < due {
            return None;
        }
        outage.logged = Some(now);
        Some(now - outage.began)
    }

    /// Returns whether this success ends an outage that was logged.
    pub(super) fn record_success(&mut self, peer: NodeId, now: Instant) -> bool {
        let has_ended = self.0.get(&peer).is_some_and(|outage| now >= outage.last_failure + RECOVERY_AFTER);
        has_ended && self.0.remove(&peer).is_some_and(|outage| outage.logged.is_some())
    }

    pub(super) fn retain(&mut self, is_member: impl Fn(&NodeId) -> bool) {
        self.0.retain(|peer, _| is_member(peer));
    }
}

#[cfg(test)]
mod tests {
    use raftsman_domain::{Clock, SystemClock};

    use super::*;

    #[test]
    fn outage_is_logged_at_its_start_every_five_minutes_and_at_its_end() {
        let (mut outages, start) = (Outages::default(), SystemClock.monotonic());
        let at = |seconds| start + Duration::from_secs(seconds);
        let failures: Vec<u64> =
            (0..=700).filter(|second| outages.record_failure(2, at(*second)).is_some()).collect();
        let recoveries: Vec<u64> =
            (700..800).filter(|second| outages.record_success(2, at(*second))).collect();
        assert_eq!((failures, recoveries), (vec![1, 301, 601], vec![705]));
        assert_eq!((outages.record_failure(2, at(900)), outages.record_success(2, at(990))), (None, false));
    }
}
