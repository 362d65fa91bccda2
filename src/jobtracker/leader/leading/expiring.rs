//! When old rows are forgotten: a bounded number at a time, about as often as that many grow old.
//!
//! Where a node group keeps as many as it may, one goes for each that starts: a thousand at a time, since everybody waits meanwhile,
//! and since fewer lie side by side less often, which is what makes it cheap. All of it waits while a backlog is worked off.
//!
//! Old runs are [searched for](crate::machine::search) on another thread, one search at a time: the next one would find the same.

use std::time::{Duration, Instant};

/// How often where there is little to forget.
const EVERY: Duration = Duration::from_secs(10);
/// How soon again at the soonest: most of the log is for what is new.
const MORE_AFTER: Duration = Duration::from_millis(20);
/// So many runs at a time, where one goes for each that starts.
const RUNS: usize = 1_024;
/// After a search that was of no use, there is none for so long.
const SEARCH_AGAIN_AFTER: Duration = Duration::from_secs(1);
/// More ready runs of a node group than this are a backlog.
pub(super) const BACKLOG_RUNS: usize = 10_000;
/// What each start from a backlog puts it off by, so that it waits where a thousand start in a second.
const START: Duration = Duration::from_millis(1);
const PUT_OFF_MAX: Duration = Duration::from_secs(1);
/// It waits no more when a node group keeps so many times what it may.
pub(super) const KEPT_TIMES_MAX: u64 = 10;

#[derive(Debug)]
pub(super) struct Expiring {
    at: Instant,
    pause: Duration,
    has_more: bool,
    /// When it was time last.
    last: Instant,
    /// Runs that started since, for each of which another one is to go.
    outgrown: usize,
    search: Search,
    no_search_until: Instant,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Search {
    None,
    Wanted,
    /// Until what it found is applied.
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

    /// Whether it is time again.
    pub(super) fn is_due(&mut self, now: Instant) -> bool {
        if now < self.at {
            return false;
        }
        if self.search != Search::None {
            self.at = now + MORE_AFTER;
            return false;
        }
        // Until it is known what there is, there may be less than the last time.
        self.pause = (self.pause * 2).min(EVERY);
        self.at = now + self.pause;
        (self.has_more, self.last, self.outgrown) = (false, now, 0);
        true
    }

    /// It is time, and there are old runs. False if they go without a search.
    pub(super) fn want_search(&mut self, now: Instant) -> bool {
        if now >= self.no_search_until {
            self.search = Search::Wanted;
        }
        self.search == Search::Wanted
    }

    /// Whether a search begins now.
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

    /// The last time did not reach.
    pub(super) fn more(&mut self, now: Instant) {
        if !std::mem::replace(&mut self.has_more, true) {
            self.pause = (self.pause / 4).max(MORE_AFTER);
            // It may have been due sooner, since a deleted job asks for it at any time.
            self.at = self.at.min(now + self.pause);
        }
    }

    /// So many runs started in a node group that keeps as many as it may.
    pub(super) fn outgrow(&mut self, started: usize) {
        self.outgrown += started;
        if self.outgrown >= RUNS {
            self.at = self.at.min(self.last + MORE_AFTER);
        }
    }

    /// So many runs started from a backlog.
    pub(super) fn put_off(&mut self, now: Instant, started: usize) {
        // Other node groups wait with it.
        self.outgrown = 0;
        let by = START.saturating_mul(u32::try_from(started).unwrap_or(u32::MAX));
        self.at = self.at.max((self.at.max(now) + by).min(now + PUT_OFF_MAX));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::domain::{Clock as _, SystemClock};

    /// How many are left at most, and how often it was time, if so many grow old a second.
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
