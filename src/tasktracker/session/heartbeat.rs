//! Tracks heartbeats and decides when a partitioned TaskTracker must stop working, like LTS's
//! StopWorkingMonitor. It does no I/O; times are milliseconds of a monotonic clock.
//!
//! The timeout counts from when the last acknowledged heartbeat was *sent*, so a one-way partition also
//! triggers it.

use std::collections::VecDeque;

use crate::domain::Millis;
use crate::planted::{self, Bug};

/// The maximum number of tracked unacknowledged heartbeats. Dropping older ones is safe, because it can only
/// make the timeout expire earlier.
const UNANSWERED_MAX: usize = 64;

#[derive(Debug)]
pub(super) struct Heartbeats {
    pub(super) interval: Millis,
    pub(super) stop_working_after: Millis,
    sequence: u64,
    next_at: Millis,
    /// The sequence number and send time of each unacknowledged heartbeat on this stream.
    unanswered: VecDeque<(u64, Millis)>,
    /// When the last acknowledged heartbeat was sent. `None` before the first acknowledgement.
    heard: Option<Millis>,
}

impl Heartbeats {
    pub(super) fn new(interval: Millis, stop_working_after: Millis) -> Heartbeats {
        let unanswered = VecDeque::new();
        Heartbeats {
            interval,
            stop_working_after,
            sequence: 0,
            next_at: Millis::ZERO,
            unanswered,
            heard: None,
        }
    }

    /// Resets for a new stream: sequence numbers restart at 1, and the first heartbeat is due immediately.
    pub(super) fn restart(&mut self) {
        self.sequence = 0;
        self.next_at = Millis::ZERO;
        self.unanswered.clear();
    }

    /// Counts the first welcome as an acknowledgement, because the session was committed after its hello was
    /// sent.
    pub(super) fn first_session(&mut self, hello_sent_at: Millis) {
        self.heard.get_or_insert(hello_sent_at);
    }

    /// Returns when the next heartbeat is due.
    pub(super) fn due_at(&self) -> Millis {
        self.next_at
    }

    /// Records a heartbeat as sent now, and returns its sequence number.
    pub(super) fn send(&mut self, now: Millis) -> u64 {
        self.sequence += 1;
        self.next_at = plus(now, self.interval);
        self.unanswered.push_back((self.sequence, now));
        if self.unanswered.len() > UNANSWERED_MAX {
            self.unanswered.pop_front();
        }
        self.sequence
    }

    /// Acknowledges all heartbeats up to and including `sequence`.
    pub(super) fn answered(&mut self, sequence: u64) {
        while let Some((_, sent_at)) = self.unanswered.front().copied().filter(|(sent, _)| *sent <= sequence)
        {
            self.unanswered.pop_front();
            self.heard = self.heard.max(Some(sent_at));
        }
    }

    /// Returns when to stop working, unless another acknowledgement arrives first.
    pub(super) fn stop_working_at(&self) -> Option<Millis> {
        let heard = self.heard.filter(|_| !planted::is(Bug::StopWorkingNever));
        heard.map(|heard| plus(heard, self.stop_working_after))
    }
}

pub(super) fn plus(at: Millis, span: Millis) -> Millis {
    Millis::new(at.get().saturating_add(span.get()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(ms: u64) -> Millis {
        Millis::new(ms)
    }

    #[test]
    fn silence_counts_from_the_sending_of_the_last_answered_one() {
        let mut beats = Heartbeats::new(ms(1000), ms(7000));
        assert_eq!(beats.stop_working_at(), None);
        let first = beats.send(ms(100));
        beats.send(ms(1100));
        beats.answered(first);
        assert_eq!(beats.stop_working_at(), Some(ms(7100)), "the second heartbeat is not acknowledged");
        beats.answered(99);
        assert_eq!(beats.stop_working_at(), Some(ms(8100)));
        assert_eq!(beats.due_at(), ms(2100));
    }

    #[test]
    fn an_answer_on_a_new_stream_says_nothing_about_the_old_one() {
        let mut beats = Heartbeats::new(ms(1000), ms(7000));
        beats.first_session(ms(50));
        beats.send(ms(3000));
        beats.restart();
        assert_eq!(beats.due_at(), Millis::ZERO);
        beats.answered(1);
        assert_eq!(beats.stop_working_at(), Some(ms(7050)));
        assert_eq!(beats.send(ms(9000)), 1);
        beats.answered(1);
        assert_eq!(beats.stop_working_at(), Some(ms(16000)));
    }

    #[test]
    fn what_waits_for_an_answer_is_bounded() {
        let mut beats = Heartbeats::new(ms(1), ms(7000));
        (0..1000).for_each(|at| assert_eq!(beats.send(ms(at)), at + 1));
        assert_eq!(beats.unanswered.len(), UNANSWERED_MAX);
    }
}
