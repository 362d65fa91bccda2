//! Decides when to sync the FailStore. A result that the cluster acknowledges within milliseconds need not
//! survive a local power failure, and every sync slows down other users of the disk.

use std::time::Duration;

use tokio::time::Instant;

/// The interval between checks. After two intervals, a result is either acknowledged or synced.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// Tracks the records that are written but may not be on disk.
#[derive(Debug, Default)]
pub(super) struct SyncTimer {
    /// The time of the next check, or `None` if no record is pending.
    next_check: Option<Instant>,
    /// The records written since the last check.
    young: Vec<u64>,
    /// The records written before the last check.
    old: Vec<u64>,
}

impl SyncTimer {
    pub(super) fn next_check(&self) -> Option<Instant> {
        self.next_check
    }

    pub(super) fn record_written(&mut self, numbers: impl IntoIterator<Item = u64>, now: Instant) {
        self.young.extend(numbers);
        self.next_check.get_or_insert(now + CHECK_INTERVAL);
    }

    /// Returns whether the store must be synced now. `is_pending` returns whether a record is still
    /// unacknowledged.
    pub(super) fn is_due(&mut self, now: Instant, is_pending: impl Fn(u64) -> bool) -> bool {
        if self.next_check.is_none_or(|at| now < at) {
            return false;
        }
        let is_due = self.old.drain(..).any(is_pending);
        if is_due {
            self.young.clear();
        }
        std::mem::swap(&mut self.young, &mut self.old);
        self.next_check = (!self.old.is_empty()).then(|| now + CHECK_INTERVAL);
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sync_happens_only_for_late_acknowledgements_and_covers_all_records() {
        let began = Instant::now();
        let at = |checks: u32| began + CHECK_INTERVAL * checks;
        let mut timer = SyncTimer::default();
        assert_eq!(timer.next_check(), None);
        timer.record_written([1, 2], began);
        assert_eq!(timer.next_check(), Some(at(1)));
        assert!(!timer.is_due(began, |_| true), "too soon");
        assert!(!timer.is_due(at(1), |_| true), "the records may still be acknowledged");
        timer.record_written([3], at(1));
        assert!(!timer.is_due(at(2), |number| number == 3), "the first two were acknowledged");
        timer.record_written([4], at(2));
        assert!(timer.is_due(at(3), |number| number >= 3));
        assert_eq!(timer.next_check(), None, "the fourth is synced with the third");
    }
}
