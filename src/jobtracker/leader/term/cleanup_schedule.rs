//! Schedules retention cleanup. It purges old rows in bounded batches, about as often as a batch's worth of
//! rows expires.
//!
//! In a node group that is at its retention limit, one run is purged for each run that starts. Batches have
//! about a thousand runs: larger ones would block all other commands for longer, and smaller ones would have
//! fewer adjacent rows, which are cheap to delete. Cleanup is postponed while a backlog is being processed.
//!
//! Another thread [searches](raftsman_state_machine::find_purge) for old runs. Only one search runs at a time,
//! because a second one would find the same runs.

use std::time::{Duration, Instant};

/// The cleanup interval when there is little to purge.
const INTERVAL_MAX: Duration = Duration::from_secs(10);
/// The shortest cleanup interval, which leaves most of the log for new work.
const INTERVAL_MIN: Duration = Duration::from_millis(20);
/// The batch size for node groups that are at their retention limit.
const BATCH_RUNS: usize = 1_024;
/// How long searches are suspended after one that was useless.
const SEARCH_AGAIN_AFTER: Duration = Duration::from_secs(1);
/// A node group with more ready runs than this has a backlog.
pub(super) const BACKLOG_RUNS: usize = 10_000;
/// Each run that starts from a backlog postpones cleanup by this much, so cleanup pauses at 1,000 starts per
/// second.
const POSTPONE_PER_START: Duration = Duration::from_millis(1);
const POSTPONE_MAX: Duration = Duration::from_secs(1);
/// Cleanup is no longer postponed once a node group retains this multiple of its limit.
pub(super) const RETENTION_OVERSHOOT_MAX: u64 = 10;

/// Decides when the next cleanup is due.
#[derive(Debug)]
pub(super) struct CleanupSchedule {
    at: Instant,
    interval: Duration,
    has_more: bool,
    /// When cleanup was last due.
    last: Instant,
    /// The runs that have started since then in groups at their retention limit. Each makes one old run
    /// purgeable.
    excess_runs: usize,
    search: SearchState,
    no_search_until: Instant,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SearchState {
    None,
    Wanted,
    /// A search is running, or its result has not been applied yet.
    InFlight,
}

impl CleanupSchedule {
    pub(super) fn new(now: Instant) -> CleanupSchedule {
        let (search, no_search_until) = (SearchState::None, now);
        CleanupSchedule {
            at: now + INTERVAL_MAX,
            interval: INTERVAL_MAX,
            has_more: false,
            last: now,
            excess_runs: 0,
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
        if self.search != SearchState::None {
            self.at = now + INTERVAL_MIN;
            return false;
        }
        // Assume that less is left than last time, until the result shows otherwise.
        self.interval = (self.interval * 2).min(INTERVAL_MAX);
        self.at = now + self.interval;
        (self.has_more, self.last, self.excess_runs) = (false, now, 0);
        true
    }

    /// Requests a search for old runs. Returns false if searches are suspended, in which case cleanup
    /// proceeds without one.
    pub(super) fn want_search(&mut self, now: Instant) -> bool {
        if now >= self.no_search_until {
            self.search = SearchState::Wanted;
        }
        self.search == SearchState::Wanted
    }

    /// Starts the requested search, and returns whether there was one.
    pub(super) fn begin_search(&mut self) -> bool {
        let begins = self.search == SearchState::Wanted;
        if begins {
            self.search = SearchState::InFlight;
        }
        begins
    }

    pub(super) fn end_search(&mut self) {
        self.search = SearchState::None;
    }

    pub(super) fn suspend_searches(&mut self, now: Instant) {
        self.no_search_until = now + SEARCH_AGAIN_AFTER;
    }

    /// Shortens the interval, because the last cleanup left rows to purge.
    pub(super) fn speed_up(&mut self, now: Instant) {
        if !std::mem::replace(&mut self.has_more, true) {
            self.interval = (self.interval / 4).max(INTERVAL_MIN);
            // Never move the deadline later: deleting a job can request a cleanup at any time.
            self.at = self.at.min(now + self.interval);
        }
    }

    /// Records runs that started in a node group that is at its retention limit.
    pub(super) fn add_excess(&mut self, started: usize) {
        self.excess_runs += started;
        if self.excess_runs >= BATCH_RUNS {
            self.at = self.at.min(self.last + INTERVAL_MIN);
        }
    }

    /// Postpones cleanup, because runs started from a backlog.
    pub(super) fn postpone(&mut self, now: Instant, started: usize) {
        // The cleanup of other node groups is postponed too.
        self.excess_runs = 0;
        let by = POSTPONE_PER_START.saturating_mul(u32::try_from(started).unwrap_or(u32::MAX));
        self.at = self.at.max((self.at.max(now) + by).min(now + POSTPONE_MAX));
    }
}

#[cfg(test)]
mod tests {
    use raftsman_domain::{Clock as _, SystemClock};

    use super::*;

    /// Simulates `per_second` expiring rows. Returns the peak number of unpurged rows and the number of
    /// cleanups.
    fn simulate(per_second: u64, batch_size: u64) -> (u64, u64) {
        let begin = SystemClock.monotonic();
        let mut cleanup = CleanupSchedule::new(begin);
        let (mut left, mut most, mut times) = (0, 0, 0);
        for ms in 0..120_000_u64 {
            let now = begin + Duration::from_millis(ms);
            left += per_second * (ms + 1) / 1000 - per_second * ms / 1000;
            if cleanup.is_due(now) {
                times += 1;
                left -= left.min(batch_size);
                if left > 0 {
                    cleanup.speed_up(now);
                }
            }
            if ms > 60_000 {
                most = most.max(left);
            }
        }
        (most, times)
    }

    #[test]
    fn cleanup_keeps_up_with_steady_expiry() {
        let (left, _) = simulate(20_000, 1_024);
        assert!(left < 8 * 1_024, "{left} are left");
        let (left, times) = simulate(10, 1_024);
        assert!(left <= 100 && times < 15, "{left} are left, {times} times");
    }

    #[test]
    fn batches_stay_small_at_the_retention_limit() {
        let most_at_a_time = |per_second: usize| {
            let begin = SystemClock.monotonic();
            let mut cleanup = CleanupSchedule::new(begin);
            let (mut old, mut most, mut times) = (0, 0, 0);
            for ms in 0..30_000 {
                let started = per_second * (ms + 1) / 1000 - per_second * ms / 1000;
                cleanup.add_excess(started);
                old += started;
                if cleanup.is_due(begin + Duration::from_millis(ms as u64)) {
                    most = most.max(std::mem::take(&mut old));
                    times += 1;
                }
            }
            (most, times)
        };
        let (most, times) = most_at_a_time(10_000);
        assert!(most <= BATCH_RUNS + 10 && times < 300, "{most} at a time, {times} times");
        let (most, times) = most_at_a_time(20);
        assert!(most <= BATCH_RUNS && times <= 4, "{most} at a time, {times} times");
    }

    #[test]
    fn cleanup_pauses_only_while_a_backlog_drains_quickly() {
        let times = |starts_every_ms: u64| {
            let begin = SystemClock.monotonic();
            let mut cleanup = CleanupSchedule::new(begin);
            let due = |ms| {
                let now = begin + Duration::from_millis(ms);
                if ms % starts_every_ms == 0 {
                    cleanup.postpone(now, 20);
                }
                let is_due = cleanup.is_due(now);
                if is_due {
                    cleanup.speed_up(now);
                }
                is_due
            };
            (0..60_000).map(due).filter(|is_due| *is_due).count()
        };
        assert_eq!(times(10), 0, "2,000 a second");
        assert!(times(1_000) > 1_000, "20 a second");
    }

    #[test]
    fn backlog_postpones_cleanup_of_other_groups() {
        let begin = SystemClock.monotonic();
        let mut cleanup = CleanupSchedule::new(begin);
        for ms in 0..60_000 {
            let now = begin + Duration::from_millis(ms);
            cleanup.postpone(now, 20);
            cleanup.add_excess(10);
            assert!(!cleanup.is_due(now), "after {ms} ms");
        }
    }
}
