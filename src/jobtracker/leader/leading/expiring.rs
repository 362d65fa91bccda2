//! Schedules retention cleanup. It purges old rows in bounded batches, about as often as a batch's worth of
//! rows expires.
//!
//! In a node group that is at its retention limit, one run is purged for each run that starts. Batches have
//! about a thousand runs: larger ones would block all other commands for longer, and smaller ones would have
//! fewer adjacent rows, which are cheap to delete. Cleanup is postponed while a backlog is being processed.
//!
//! Another thread [searches](crate::machine::search) for old runs. Only one search runs at a time, because a
//! second one would find the same runs.

use std::time::{Duration, Instant};

/// The cleanup interval when there is little to purge.
const EVERY: Duration = Duration::from_secs(10);
/// The shortest cleanup interval, which leaves most of the log for new work.
const MORE_AFTER: Duration = Duration::from_millis(20);
/// The batch size for node groups that are at their retention limit.
const RUNS: usize = 1_024;
/// How long searches are suspended after one that was useless.
const SEARCH_AGAIN_AFTER: Duration = Duration::from_secs(1);
/// A node group with more ready runs than this has a backlog.
pub(super) const BACKLOG_RUNS: usize = 10_000;
/// Each run that starts from a backlog postpones cleanup by this much, so cleanup pauses at 1,000 starts per
/// second.
const START: Duration = Duration::from_millis(1);
const PUT_OFF_MAX: Duration = Duration::from_secs(1);
/// Cleanup is no longer postponed once a node group retains this multiple of its limit.
pub(super) const KEPT_TIMES_MAX: u64 = 10;

/// Decides when the next cleanup is due.
#[derive(Debug)]
pub(super) struct Expiring {
    at: Instant,
    pause: Duration,
    has_more: bool,
    /// When cleanup was last due.
    last: Instant,
    /// The runs that have started since then in groups at their retention limit. Each makes one old run
    /// purgeable.
    outgrown: usize,
    search: Search,
    no_search_until: Instant,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Search {
    None,
    Wanted,
    /// A search is running, or its result has not been applied yet.
    UnderWay,
}

impl Expiring {
    pub(super) fn new(now: Instant) -> Expiring {
        let (search, no_search_until) = (Search::None, now);
        Expiring {
            at: now + EVERY,
            pause: EVERY,
            has_more: false,
            last: now,
            outgrown: 0,
            search,
            no_search_until,
        }
    }

    pub(super) fn next(&self) -> Instant {
        self.at
    }

    /// Returns whether a cleanup is due, and if so schedules the next one.
    pub(super) fn is_due(&mut self, now: Instant) -> bool {
        if now < self.at {
            return false;
        }
        if self.search != Search::None {
            self.at = now + MORE_AFTER;
            return false;
        }
        // Assume that less is left than last time, until the result shows otherwise.
        self.pause = (self.pause * 2).min(EVERY);
        self.at = now + self.pause;
        (self.has_more, self.last, self.outgrown) = (false, now, 0);
        true
    }

    /// Requests a search for old runs. Returns false if searches are suspended, in which case cleanup
    /// proceeds without one.
    pub(super) fn want_search(&mut self, now: Instant) -> bool {
        if now >= self.no_search_until {
            self.search = Search::Wanted;
        }
        self.search == Search::Wanted
    }

    /// Starts the requested search, and returns whether there was one.
    pub(super) fn begin_search(&mut self) -> bool {
        let begins = self.search == Search::Wanted;
        if begins {
            self.search = Search::UnderWay;
        }
        begins
    }

    pub(super) fn end_search(&mut self) {
        self.search = Search::None;
    }

    pub(super) fn searched_in_vain(&mut self, now: Instant) {
        self.no_search_until = now + SEARCH_AGAIN_AFTER;
    }

    /// Shortens the interval, because the last cleanup left rows to purge.
    pub(super) fn more(&mut self, now: Instant) {
        if !std::mem::replace(&mut self.has_more, true) {
            self.pause = (self.pause / 4).max(MORE_AFTER);
            // Never move the deadline later: deleting a job can request a cleanup at any time.
            self.at = self.at.min(now + self.pause);
        }
    }

    /// Records runs that started in a node group that is at its retention limit.
    pub(super) fn outgrow(&mut self, started: usize) {
        self.outgrown += started;
        if self.outgrown >= RUNS {
            self.at = self.at.min(self.last + MORE_AFTER);
        }
    }

    /// Postpones cleanup, because runs started from a backlog.
    pub(super) fn put_off(&mut self, now: Instant, started: usize) {
        // The cleanup of other node groups is postponed too.
        self.outgrown = 0;
        let by = START.saturating_mul(u32::try_from(started).unwrap_or(u32::MAX));
        self.at = self.at.max((self.at.max(now) + by).min(now + PUT_OFF_MAX));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::domain::{Clock as _, SystemClock};

    /// Simulates `per_second` expiring rows. Returns the peak number of unpurged rows and the number of
    /// cleanups.
    fn left_at_most(per_second: u64, one_time: u64) -> (u64, u64) {
        let begin = SystemClock.monotonic();
        let mut expiring = Expiring::new(begin);
        let (mut left, mut most, mut times) = (0, 0, 0);
        for ms in 0..120_000_u64 {
            let now = begin + Duration::from_millis(ms);
            left += per_second * (ms + 1) / 1000 - per_second * ms / 1000;
            if expiring.is_due(now) {
                times += 1;
                left -= left.min(one_time);
                if left > 0 {
                    expiring.more(now);
                }
            }
            if ms > 60_000 {
                most = most.max(left);
            }
        }
        (most, times)
    }

    #[test]
    fn what_grows_old_steadily_is_forgotten_steadily() {
        let (left, _) = left_at_most(20_000, 1_024);
        assert!(left < 8 * 1_024, "{left} are left");
        let (left, times) = left_at_most(10, 1_024);
        assert!(left <= 100 && times < 15, "{left} are left, {times} times");
    }

    #[test]
    fn where_one_goes_for_each_that_starts_few_go_at_a_time() {
        let most_at_a_time = |per_second: usize| {
            let begin = SystemClock.monotonic();
            let mut expiring = Expiring::new(begin);
            let (mut old, mut most, mut times) = (0, 0, 0);
            for ms in 0..30_000 {
                let started = per_second * (ms + 1) / 1000 - per_second * ms / 1000;
                expiring.outgrow(started);
                old += started;
                if expiring.is_due(begin + Duration::from_millis(ms as u64)) {
                    most = most.max(std::mem::take(&mut old));
                    times += 1;
                }
            }
            (most, times)
        };
        let (most, times) = most_at_a_time(10_000);
        assert!(most <= RUNS + 10 && times < 300, "{most} at a time, {times} times");
        let (most, times) = most_at_a_time(20);
        assert!(most <= RUNS && times <= 4, "{most} at a time, {times} times");
    }

    #[test]
    fn it_waits_while_many_start_from_a_backlog_and_not_where_few_do() {
        let times = |starts_every_ms: u64| {
            let begin = SystemClock.monotonic();
            let mut expiring = Expiring::new(begin);
            let due = |ms| {
                let now = begin + Duration::from_millis(ms);
                if ms % starts_every_ms == 0 {
                    expiring.put_off(now, 20);
                }
                let is_due = expiring.is_due(now);
                if is_due {
                    expiring.more(now);
                }
                is_due
            };
            (0..60_000).map(due).filter(|is_due| *is_due).count()
        };
        assert_eq!(times(10), 0, "2,000 a second");
        assert!(times(1_000) > 1_000, "20 a second");
    }

    #[test]
    fn a_backlog_holds_back_what_other_node_groups_outgrow() {
        let begin = SystemClock.monotonic();
        let mut expiring = Expiring::new(begin);
        for ms in 0..60_000 {
            let now = begin + Duration::from_millis(ms);
            expiring.put_off(now, 20);
            expiring.outgrow(10);
            assert!(!expiring.is_due(now), "after {ms} ms");
        }
    }
}
