//! Tracks the last entry whose effects on the state survive a power cut. The log may be purged up to that
//! entry.

use std::sync::atomic::{AtomicU64, Ordering};

/// The index of the last entry whose effects are durable. It starts at `None` and only increases.
#[derive(Debug, Default)]
pub struct DurableIndex {
    /// The index plus one. Zero represents `None`.
    next: AtomicU64,
}

impl DurableIndex {
    /// Returns an index that covers every entry, for a log that is used without a state.
    pub fn everything() -> DurableIndex {
        DurableIndex { next: AtomicU64::new(u64::MAX) }
    }

    pub fn get(&self) -> Option<u64> {
        self.next.load(Ordering::Acquire).checked_sub(1)
    }

    /// Resets the index to `None`, when a damaged state is replaced before the node starts.
    #[cfg(feature = "server")]
    pub(in super::super) fn reset(&self) {
        self.next.store(0, Ordering::Release);
    }

    pub(super) fn raise(&self, index: u64) {
        self.next.fetch_max(index.saturating_add(1), Ordering::AcqRel);
    }
}
