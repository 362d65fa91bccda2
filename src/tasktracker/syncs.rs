//! Decides when to sync the FailStore. A result that the cluster acknowledges within milliseconds need not
//! survive a local power failure, and every sync slows down other users of the disk.

use std::time::Duration;

use tokio::time::Instant;

/// The interval between checks. After two intervals, a result is either acknowledged or synced.
const LOOK_EVERY: Duration = Duration::from_millis(50);

/// Tracks the records that are written but may not be on disk.
#[derive(Debug, Default)]
pub(super) struct Syncs {
    /// The time of the next check, or `None` if no record is pending.
    look_at: Option<Instant>,
    /// The records written since the last check.
    young: Vec<u64>,
    /// The records written before the last check.
    old: Vec<u64>,
}

impl Syncs {
    pub(super) fn look_at(&self) -> Option<Instant> {
        self.look_at
    }

    pub(super) fn kept(&mut self, numbers: impl IntoIterator<Item = u64>, now: Instant) {
        self.young.extend(numbers);
        self.look_at.get_or_insert(now + LOOK_EVERY);
    }

    /// Returns whether the store must be synced now. `is_pending` returns whether a record is still
    /// unacknowledged.
    pub(super) fn is_due(&mut self, now: Instant, waits: impl Fn(u64) -> bool) -> bool {
        if self.look_at.is_none_or(|at| now < at) {
            return false;
        }
        let is_due = self.old.drain(..).any(waits);
        if is_due {
            self.young.clear();
        }
        std::mem::swap(&mut self.young, &mut self.old);
        self.look_at = (!self.old.is_empty()).then(|| now + LOOK_EVERY);
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_is_not_acknowledged_soon_is_synced_and_then_with_all_that_was_kept_by_then() {
        let began = Instant::now();
        let at = |looks: u32| began + LOOK_EVERY * looks;
        let mut syncs = Syncs::default();
        assert_eq!(syncs.look_at(), None);
        syncs.kept([1, 2], began);
        assert_eq!(syncs.look_at(), Some(at(1)));
        assert!(!syncs.is_due(began, |_| true), "too soon");
        assert!(!syncs.is_due(at(1), |_| true), "the records may still be acknowledged");
        syncs.kept([3], at(1));
        assert!(!syncs.is_due(at(2), |number| number == 3), "the first two were acknowledged");
        syncs.kept([4], at(2));
        assert!(syncs.is_due(at(3), |number| number >= 3));
        assert_eq!(syncs.look_at(), None, "the fourth is synced with the third");
    }
}
