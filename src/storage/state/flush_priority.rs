//! Chooses the thread priority for flushing a write buffer.
//!
//! Flushing a large buffer takes about 100 ms of CPU time, on all replicas at the same moment, and need not
//! finish until two more buffers are full. It therefore runs at low priority to protect request latency. If
//! flushing falls behind, applying entries would stall, so the following buffers use the flusher's normal
//! priority.

/// The number of buffers flushed at normal priority after a flush took longer than the next buffer took to
/// fill.
const CATCH_UP_FLUSHES: u32 = 16;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FlushPriority {
    Normal,
    /// Flushes on a separate low-priority thread, which does not lock the tables.
    Low,
}

/// Counts the write buffers that remain to be flushed at normal priority.
#[derive(Debug, Default)]
pub(super) struct PriorityChooser(u32);

impl PriorityChooser {
    /// Returns the priority of the next flush. A small buffer is not worth a separate thread.
    pub(super) fn choose(&self, is_large: bool) -> FlushPriority {
        if is_large && self.0 == 0 { FlushPriority::Low } else { FlushPriority::Normal }
    }

    pub(super) fn record_flush(&mut self, is_next_full: bool) {
        self.0 = if is_next_full { CATCH_UP_FLUSHES } else { self.0.saturating_sub(1) };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_buffers_use_low_priority_while_flusher_keeps_up() {
        let mut chooser = PriorityChooser::default();
        assert_eq!(
            (chooser.choose(true), chooser.choose(false)),
            (FlushPriority::Low, FlushPriority::Normal)
        );
        chooser.record_flush(true);
        for _ in 0..CATCH_UP_FLUSHES {
            assert_eq!(chooser.choose(true), FlushPriority::Normal);
            chooser.record_flush(false);
        }
        assert_eq!(chooser.choose(true), FlushPriority::Low);
    }
}
