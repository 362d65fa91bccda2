//! Tracks heartbeats and decides when a partitioned TaskTracker must stop working, like LTS's
//! StopWorkingMonitor. It does no I/O; times are milliseconds of a monotonic clock.
//!
//! The timeout counts from when the last acknowledged heartbeat was *sent*, so a one-way partition also
//! triggers it.

use std::collections::VecDeque;

use raftsman_domain::Millis;

/// The maximum number of tracked unacknowledged heartbeats. Dropping older ones is safe, because it can only
/// make the timeout expire earlier.
const UNACKNOWLEDGED_MAX: usize = 64;

#[derive(Debug)]
pub(super) struct Heartbeats {
    pub(super) interval: Millis,
    pub(super) stop_working_after: Millis,
    sequence: u64,
    next_at: Millis,
    /// The sequence number and send time of each unacknowledged heartbeat on this stream.
    unacknowledged: VecDeque<(u64, Millis)>,
    /// When the last acknowledged heartbeat was sent. `None` before the first acknowledgement.
    last_acknowledged: Option<Millis>,
}

impl Heartbeats {
    pub(super) fn new(interval: Millis, stop_working_after: Millis) -> Heartbeats {
        let unacknowledged = VecDeque::new();
        Heartbeats {
            interval,
            stop_working_after,
            sequence: 0,
            next_at: Millis::ZERO,
            unacknowledged,
            last_acknowledged: None,
        }
    }

    /// Resets for a new stream: sequence numbers restart at 1, and the first heartbeat is due immediately.
    pub(super) fn restart(&mut self) {
        self.sequence = 0;
        self.next_at = Millis::ZERO;
        self.unacknowledged.clear();
    }

    /// Counts the first welcome as an acknowledgement, because the session was committed after its hello was
    /// sent.
    pub(super) fn first_session(&mut self, hello_sent_at: Millis) {
        self.last_acknowledged.get_or_insert(hello_sent_at);
    }

    /// Returns when the next heartbeat is due.
    pub(super) fn due_at(&self) -> Millis {
        self.next_at
    }

    /// Records a heartbeat as sent now, and returns its sequence number.
    pub(super) fn send(&mut self, now: Millis) -> u64 {
        self.sequence += 1;
        self.next_at = plus(now, self.interval);
        self.unacknowledged.push_back((self.sequence, now));
        if self.unacknowledged.len() > UNACKNOWLEDGED_MAX {
            self.unacknowledged.pop_front();
        }
        self.sequence
    }

    /// Acknowledges all heartbeats up to and including `sequence`.
    pub(super) fn acknowledge(&mut self, sequence: u64) {
        while let Some((_, sent_at)) =
            self.unacknowledged.front().copied().filter(|(sent, _)| *sent <= sequence)
        {
            self.unacknowledged.pop_front();
            self.renew(sent_at);
        }
    }

    pub(super) fn renew(&mut self, sent_at: Millis) {
        self.last_acknowledged = self.last_acknowledged.max(Some(sent_at));
    }

    pub(super) fn awaits_acknowledgement(&self) -> bool {
        !self.unacknowledged.is_empty()
    }

    /// Returns when to stop working, unless another acknowledgement arrives first.
    pub(super) fn stop_working_at(&self) -> Option<Millis> {
        self.last_acknowledged.map(|sent_at| plus(sent_at, self.stop_working_after))
    }
}

pub(super) fn plus(at: Millis, duration: Millis) -> Millis {
    Millis::new(at.get().saturating_add(duration.get()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(ms: u64) -> Millis {
        Millis::new(ms)
    }

    #[test]
    fn timeout_counts_from_when_the_last_acknowledged_heartbeat_was_sent() {
        let mut beats = Heartbeats::new(ms(1000), ms(7000));
        assert_eq!(beats.stop_working_at(), None);
        let first = beats.send(ms(100));
        beats.send(ms(1100));
        beats.acknowledge(first);
        assert_eq!(beats.stop_working_at(), Some(ms(7100)), "the second heartbeat is not acknowledged");
        beats.acknowledge(99);
        assert_eq!(beats.stop_working_at(), Some(ms(8100)));
        assert_eq!(beats.due_at(), ms(2100));
    }

    #[test]
    fn acknowledgement_on_a_new_stream_does_not_cover_the_old_one() {
        let mut beats = Heartbeats::new(ms(1000), ms(7000));
        beats.first_session(ms(50));
        beats.send(ms(3000));
        beats.restart();
        assert_eq!(beats.due_at(), Millis::ZERO);
        beats.acknowledge(1);
        assert_eq!(beats.stop_working_at(), Some(ms(7050)));
        assert_eq!(beats.send(ms(9000)), 1);
        beats.acknowledge(1);
        assert_eq!(beats.stop_working_at(), Some(ms(16000)));
    }

    #[test]
    fn unacknowledged_heartbeats_are_bounded() {
        let mut beats = Heartbeats::new(ms(1), ms(7000));
        (0..1000).for_each(|at| assert_eq!(beats.send(ms(at)), at + 1));
        assert_eq!(beats.unacknowledged.len(), UNACKNOWLEDGED_MAX);
    }
}
