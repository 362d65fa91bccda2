//! Tracks the last contact from the leader and the commit index that it reported.
//!
//! Local Raft state shows neither whether the leader can reach this node nor how far behind the node is: the
//! stored leader may predate a restart, and the local commit index never exceeds the local log. Only incoming
//! messages provide that information.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// The last contact from the leader, and this node's progress towards the leader's commit index.
#[derive(Debug, Default)]
pub(super) struct LeaderContact(Mutex<Option<LastContact>>);

#[derive(Clone, Copy, Debug)]
struct LastContact {
    last: Instant,
    /// The term of the leader that sent the last message.
    term: u64,
    /// The term of the leader before that one, and the time of its last message.
    previous: Option<(u64, Instant)>,
    /// The commit index that this node is catching up to, and when it was received. It is replaced only after
    /// it has been applied.
    target: (u64, Instant),
}

impl LeaderContact {
    /// Records a message from the leader of `term` with commit index `committed`. `applied` is this node's applied
    /// index.
    pub(super) fn record(&self, term: u64, committed: u64, applied: u64, now: Instant) {
        let mut contact = self.0.lock();
        let pending = contact.map(|contact| contact.target).filter(|(target, _)| applied < *target);
        let previous = match *contact {
            // A deposed leader's messages are rejected, so they show nothing about the current one.
            Some(known) if term < known.term => return,
            Some(known) if term > known.term => Some((known.term, known.last)),
            known => known.and_then(|known| known.previous),
        };
        *contact =
            Some(LastContact { last: now, term, previous, target: pending.unwrap_or((committed, now)) });
    }

    /// Returns the time since the last message from the leader of `term`, if that is the current or the previous leader.
    pub(super) fn silence_of(&self, term: u64, now: Instant) -> Option<Duration> {
        let contact = (*self.0.lock())?;
        let mut known = contact.previous.into_iter().chain([(contact.term, contact.last)]);
        known.find(|(known, _)| *known == term).map(|(_, last)| now.saturating_duration_since(last))
    }

    /// Returns the time since the last message, or `None` if there has been none.
    pub(super) fn time_since_contact(&self, now: Instant) -> Option<Duration> {
        self.0.lock().map(|contact| now.saturating_duration_since(contact.last))
    }

    pub(super) fn entries_behind(&self, applied: u64) -> u64 {
        self.0.lock().map_or(0, |contact| contact.target.0.saturating_sub(applied))
    }

    /// Returns how long this node has been catching up to its target commit index, or zero if it has applied
    /// it.
    pub(super) fn apply_lag(&self, applied: u64, now: Instant) -> Duration {
        let target = self.0.lock().map(|contact| contact.target).filter(|(target, _)| applied < *target);
        target.map_or(Duration::ZERO, |(_, since)| now.saturating_duration_since(since))
    }
}

#[cfg(test)]
mod tests {
    use raftsman_domain::{Clock, SystemClock};

    use super::*;

    #[test]
    fn silence_of_a_leader_is_known_after_its_successor_has_made_contact() {
        let (contact, start) = (LeaderContact::default(), SystemClock.monotonic());
        let at = |seconds| start + Duration::from_secs(seconds);
        for (term, second) in [(1, 0), (2, 1), (3, 4), (3, 5), (2, 6)] {
            contact.record(term, 0, 0, at(second));
        }
        let silences = [1, 2, 3].map(|term| contact.silence_of(term, at(7)).map(|silence| silence.as_secs()));
        assert_eq!(silences, [None, Some(6), Some(2)]);
    }

    #[test]
    fn apply_lag_grows_only_when_follower_stalls() {
        let (contact, start) = (LeaderContact::default(), SystemClock.monotonic());
        let at = |seconds| start + Duration::from_secs(seconds);
        assert_eq!((contact.time_since_contact(at(0)), contact.apply_lag(0, at(9))), (None, Duration::ZERO));
        // The follower is always one second behind, but keeps reaching each reported commit index.
        for second in 1..=20 {
            contact.record(1, second * 100, (second - 1) * 100, at(second));
            assert!(contact.apply_lag((second - 1) * 100, at(second)) <= Duration::from_secs(1));
        }
        contact.record(1, 2_100, 2_000, at(21));
        contact.record(1, 9_000, 2_000, at(60));
        assert_eq!(contact.apply_lag(2_000, at(61)), Duration::from_secs(40));
        assert_eq!(contact.time_since_contact(at(61)), Some(Duration::from_secs(1)));
        assert_eq!(contact.apply_lag(2_100, at(61)), Duration::ZERO);
    }
}
