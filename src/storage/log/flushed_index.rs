//! Tracks the highest durable log index, and lets other threads wait for it.
//!
//! The state's flusher waits here, because a write buffer may be written only after its log entries are
//! durable. The index never covers an unsynced entry, even when the log is truncated and indexes are reused.
//! Each truncation starts a new epoch, and a sync from an older epoch counts only up to the lowest truncation
//! point since then.

use std::collections::VecDeque;
use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use tokio::time::Instant;

/// The number of recent syncs whose completion times are retained.
const RECENT_SYNCS_MAX: usize = 64;

/// The index up to which all log entries are durable. It is initially `None`.
#[derive(Debug, Default)]
pub struct FlushedIndex {
    state: Mutex<State>,
    advanced: Condvar,
}

#[derive(Debug, Default)]
struct State {
    index: Option<u64>,
    epoch: u64,
    /// The truncations that may affect in-flight entries: the epoch that each one started, and the last index
    /// that it kept.
    truncations: Vec<(u64, Option<u64>)>,
    /// The last index and the completion time of each recent sync.
    syncs: VecDeque<(u64, Instant)>,
}

impl FlushedIndex {
    /// Returns an index that covers every entry, for a state that is used without a log.
    pub fn everything() -> FlushedIndex {
        let flushed = FlushedIndex::default();
        flushed.raise(u64::MAX);
        flushed
    }

    pub fn get(&self) -> Option<u64> {
        self.state.lock().index
    }

    pub fn covers(&self, index: u64) -> bool {
        self.get() >= Some(index)
    }

    /// Returns the time at which an entry was synced, if that happened recently.
    pub fn synced_at(&self, index: u64) -> Option<Instant> {
        self.state.lock().syncs.iter().find(|(last, _)| *last >= index).map(|(_, completed_at)| *completed_at)
    }

    /// Waits until `index` is durable or the timeout expires. Returns whether it is durable.
    pub fn wait(&self, index: u64, timeout: Duration) -> bool {
        let mut state = self.state.lock();
        self.advanced.wait_while_for(&mut state, |state| state.index < Some(index), timeout);
        state.index >= Some(index)
    }

    /// Returns the current epoch. Pass it to [`FlushedIndex::record_sync`] once the entries written in it are
    /// durable.
    pub(super) fn epoch(&self) -> u64 {
        self.state.lock().epoch
    }

    /// Records that the entries up to `index`, written in `epoch`, and all earlier writes are durable.
    pub(super) fn record_sync(&self, index: u64, epoch: u64) {
        let mut state = self.state.lock();
        state.truncations.retain(|(opened, _)| *opened > epoch);
        let left = state.truncations.iter().map(|(_, last)| *last).min();
        let valid = left.map_or(Some(index), |left| left.min(Some(index)));
        state.index = state.index.max(valid);
        if state.syncs.len() == RECENT_SYNCS_MAX {
            state.syncs.pop_front();
        }
        state.syncs.push_back((index, Instant::now()));
        self.advanced.notify_all();
    }

    /// Records that the entries up to `index` are durable, or are no longer needed because they were purged.
    pub(in super::super) fn raise(&self, index: u64) {
        let mut state = self.state.lock();
        state.index = state.index.max(Some(index));
        self.advanced.notify_all();
    }

    /// Records that the entries after `last` were truncated. New entries may reuse their indexes.
    pub(super) fn record_truncation(&self, last: Option<u64>) {
        let mut state = self.state.lock();
        state.index = state.index.min(last);
        state.syncs.clear();
        state.epoch += 1;
        let opened = state.epoch;
        state.truncations.push((opened, last));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sync_from_before_truncation_counts_only_up_to_truncation() {
        let flushed = FlushedIndex::default();
        let before = flushed.epoch();
        flushed.record_sync(1, before);
        flushed.record_truncation(Some(7));
        flushed.record_truncation(Some(3));
        flushed.record_truncation(Some(5));
        flushed.record_sync(9, before);
        assert_eq!(flushed.get(), Some(3), "entries 4 and 5 may have been replaced");
        flushed.record_sync(4, flushed.epoch());
        assert_eq!(flushed.get(), Some(4));
        flushed.record_truncation(Some(2));
        assert_eq!(flushed.get(), Some(2));
    }

    #[test]
    fn a_waiter_is_woken_by_the_sync_it_waits_for() {
        let flushed = FlushedIndex::default();
        std::thread::scope(|threads| {
            threads.spawn(|| flushed.raise(7));
            assert!(flushed.wait(7, Duration::from_secs(60)));
        });
        assert!(!flushed.wait(8, Duration::from_millis(1)));
    }
}
