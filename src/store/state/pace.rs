//! Records when recent entries were synced, committed and applied on this node, to diagnose slow requests.

use std::collections::VecDeque;

use parking_lot::Mutex;
use tokio::time::Instant;

/// The number of entries retained. It is far more than a leader has in flight.
const KEPT: usize = 64;

/// The times at which an applied entry passed each stage.
#[derive(Clone, Copy, Debug)]
pub struct Pace {
    /// When the entry became durable in this node's log. `None` if it was committed before that.
    pub synced: Option<Instant>,
    /// When the entry was known to be committed and the previous entry had been applied.
    pub committed: Instant,
    /// When the write buffers had space for the entry's changes.
    pub had_room: Instant,
    pub applied: Instant,
}

/// The timings of recent entries, oldest first.
#[derive(Debug, Default)]
pub(super) struct Paces(Mutex<VecDeque<(u64, Pace)>>);

impl Paces {
    pub(super) fn note(&self, index: u64, pace: Pace) {
        let mut paces = self.0.lock();
        if paces.len() == KEPT {
            paces.pop_front();
        }
        paces.push_back((index, pace));
    }

    pub(super) fn of(&self, index: u64) -> Option<Pace> {
        self.0.lock().iter().rev().find(|(known, _)| *known == index).map(|(_, pace)| *pace)
    }
}
