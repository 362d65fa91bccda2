//! Records when recent entries were synced, committed and applied on this node, to diagnose slow requests.

use std::collections::VecDeque;

use parking_lot::Mutex;
use tokio::time::Instant;

/// The number of entries retained. It is far more than a leader has in flight.
const ENTRIES_MAX: usize = 64;

/// The times at which an applied entry passed each stage.
#[derive(Clone, Copy, Debug)]
pub struct ApplyTimings {
    /// When the entry became durable in this node's log. `None` if it was committed before that.
    pub synced: Option<Instant>,
    /// When the entry was known to be committed and the previous entry had been applied.
    pub committed: Instant,
    /// When the write buffers had space for the entry's changes.
    pub capacity_available: Instant,
    pub applied: Instant,
}

/// The timings of recent entries, oldest first.
#[derive(Debug, Default)]
pub(super) struct RecentTimings(Mutex<VecDeque<(u64, ApplyTimings)>>);

impl RecentTimings {
    pub(super) fn record(&self, index: u64, timings: ApplyTimings) {
        let mut recent = self.0.lock();
        if recent.len() == ENTRIES_MAX {
            recent.pop_front();
        }
        recent.push_back((index, timings));
    }

    pub(super) fn get(&self, index: u64) -> Option<ApplyTimings> {
        self.0.lock().iter().rev().find(|(known, _)| *known == index).map(|(_, timings)| *timings)
    }
}
