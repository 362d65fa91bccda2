//! Chooses the thread priority for flushing a write buffer.
//!
//! Flushing a large buffer takes about 100 ms of CPU time, on all replicas at the same moment, and need not
//! finish until two more buffers are full. It therefore runs at low priority to protect request latency. If
//! flushing falls behind, applying entries would stall, so the following buffers use the flusher's normal
//! priority.

/// The number of buffers flushed at normal priority after a flush took longer than the next buffer took to
/// fill.
const LAYERS_AT_ONCE: u32 = 16;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Haste {
    AtOnce,
    /// Flushes on a separate low-priority thread, which does not lock the tables.
    Unhurried,
}

/// Counts the write buffers that remain to be flushed at normal priority.
#[derive(Debug, Default)]
pub(super) struct Hurry(u32);

impl Hurry {
    /// Returns the priority of the next flush. A small buffer is not worth a separate thread.
    pub(super) fn next(&self, is_large: bool) -> Haste {
        if is_large && self.0 == 0 { Haste::Unhurried } else { Haste::AtOnce }
    }

    pub(super) fn written(&mut self, is_next_full: bool) {
        self.0 = if is_next_full { LAYERS_AT_ONCE } else { self.0.saturating_sub(1) };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_layers_are_unhurried_while_the_writer_keeps_up() {
        let mut hurry = Hurry::default();
        assert_eq!((hurry.next(true), hurry.next(false)), (Haste::Unhurried, Haste::AtOnce));
        hurry.written(true);
        for _ in 0..LAYERS_AT_ONCE {
            assert_eq!(hurry.next(true), Haste::AtOnce);
            hurry.written(false);
        }
        assert_eq!(hurry.next(true), Haste::Unhurried);
    }
}
