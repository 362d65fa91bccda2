//! With how much haste a layer is written.
//!
//! A large one takes a tenth of a second of a processor, on all replicas at the same moment, and has time until two more are full. So
//! it gets what others leave. Where they leave too little, entries would wait for room, so the next layers are written at once.

/// So many layers are written at once after one that took longer than the next one took to fill.
const LAYERS_AT_ONCE: u32 = 16;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Haste {
    AtOnce,
    /// By a thread of a lower priority, which takes no lock on the tables.
    Unhurried,
}

/// How many layers are still to be written at once.
#[derive(Debug, Default)]
pub(super) struct Hurry(u32);

impl Hurry {
    /// A small layer is not worth a thread.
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
