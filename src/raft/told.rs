//! Tracks the last contact from the leader and the commit index that it reported.
//!
//! Local Raft state shows neither whether the leader can reach this node nor how far behind the node is: the
//! stored leader may predate a restart, and the local commit index never exceeds the local log. Only incoming
//! messages provide that information.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// The last contact from the leader, and this node's progress towards the leader's commit index.
#[derive(Debug, Default)]
pub(super) struct Told(Mutex<Option<Heard>>);

#[derive(Clone, Copy, Debug)]
struct Heard {
    last: Instant,
    /// The commit index that this node is catching up to, and when it was received. It is replaced only after
    /// it has been applied.
    goal: (u64, Instant),
}

impl Told {
    /// Records a message from the leader with commit index `committed`. `applied` is this node's applied
    /// index.
    pub(super) fn hear(&self, committed: u64, applied: u64, now: Instant) {
        let mut heard = self.0.lock();
        let on_its_way = heard.map(|heard| heard.goal).filter(|(goal, _)| applied < *goal);
        *heard = Some(Heard { last: now, goal: on_its_way.unwrap_or((committed, now)) });
    }

    /// Returns the time since the last message, or `None` if there has been none.
    pub(super) fn silence(&self, now: Instant) -> Option<Duration> {
        self.0.lock().map(|heard| now.saturating_duration_since(heard.last))
    }

    /// Returns how long this node has been catching up to its target commit index, or zero if it has applied
    /// it.
    pub(super) fn behind_for(&self, applied: u64, now: Instant) -> Duration {
        let goal = self.0.lock().map(|heard| heard.goal).filter(|(goal, _)| applied < *goal);
        goal.map_or(Duration::ZERO, |(_, since)| now.saturating_duration_since(since))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::domain::{Clock, SystemClock};

    #[test]
    fn who_follows_closely_is_never_behind_and_who_stands_still_is() {
        let (told, start) = (Told::default(), SystemClock.monotonic());
        let at = |seconds| start + Duration::from_secs(seconds);
        assert_eq!((told.silence(at(0)), told.behind_for(0, at(9))), (None, Duration::ZERO));
        // The follower is always one second behind, but keeps reaching each reported commit index.
        for second in 1..=20 {
            told.hear(second * 100, (second - 1) * 100, at(second));
            assert!(told.behind_for((second - 1) * 100, at(second)) <= Duration::from_secs(1));
        }
        told.hear(2_100, 2_000, at(21));
        told.hear(9_000, 2_000, at(60));
        assert_eq!(told.behind_for(2_000, at(61)), Duration::from_secs(40));
        assert_eq!(told.silence(at(61)), Some(Duration::from_secs(1)));
        assert_eq!(told.behind_for(2_100, at(61)), Duration::ZERO);
    }
}
