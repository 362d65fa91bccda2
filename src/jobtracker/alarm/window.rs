//! A sliding window over the counters of finished runs. Followers take samples too, so that a new leader
//! already has the history.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use raftsman_domain::NodeGroup;

use super::readings::FinishedCounts;

/// The approximate number of samples that cover the longest window.
const SAMPLES_MAX: u32 = 60;

/// Periodic samples of the counters of all node groups.
#[derive(Debug)]
pub(super) struct SlidingWindow {
    longest: Duration,
    samples: VecDeque<(Instant, BTreeMap<NodeGroup, FinishedCounts>)>,
}

impl SlidingWindow {
    pub(super) fn new(longest: Duration) -> SlidingWindow {
        SlidingWindow { longest, samples: VecDeque::new() }
    }

    /// Adds a sample, and drops samples that are too old or too close together.
    pub(super) fn sample(&mut self, now: Instant, groups: BTreeMap<NodeGroup, FinishedCounts>) {
        let age = |at: Instant| now.saturating_duration_since(at);
        while self.samples.len() > 1 && age(self.samples[1].0) >= self.longest {
            self.samples.pop_front();
        }
        let min_spacing = self.longest / SAMPLES_MAX;
        let newest = self.samples.iter().rev().map(|(at, _)| *at);
        if let Some((last, before)) = newest.clone().zip(newest.skip(1)).next()
            && last.saturating_duration_since(before) < min_spacing
        {
            self.samples.pop_back();
        }
        self.samples.push_back((now, groups));
    }

    /// Returns how many runs finished in each group during the last `duration`, or since the first sample if
    /// that is more recent.
    pub(super) fn within(&self, duration: Duration) -> BTreeMap<NodeGroup, FinishedCounts> {
        let Some((now, newest)) = self.samples.back() else { return BTreeMap::new() };
        let old = self.samples.iter().rev().find(|(at, _)| now.saturating_duration_since(*at) >= duration);
        let (_, oldest) = old.or_else(|| self.samples.front()).expect("there is at least one sample");
        let since = |(group, now): (&NodeGroup, &FinishedCounts)| {
            let before = oldest.get(group).copied().unwrap_or_default();
            let finished = FinishedCounts {
                succeeded: now.succeeded.saturating_sub(before.succeeded),
                failed: now.failed.saturating_sub(before.failed),
                dead: now.dead.saturating_sub(before.dead),
            };
            (group.clone(), finished)
        };
        newest.iter().map(since).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn group() -> NodeGroup {
        NodeGroup::new("trade").unwrap()
    }

    fn dead(count: u64) -> BTreeMap<NodeGroup, FinishedCounts> {
        BTreeMap::from([(group(), FinishedCounts { dead: count, ..FinishedCounts::default() })])
    }

    #[test]
    fn only_runs_within_the_window_count() {
        #[expect(clippy::disallowed_methods, reason = "the test only needs an arbitrary starting point")]
        let start = Instant::now();
        let mut window = SlidingWindow::new(Duration::from_secs(600));
        let seconds = Duration::from_secs;
        let count = |window: &SlidingWindow, duration| window.within(seconds(duration))[&group()].dead;
        for (second, total) in (0..=1200).step_by(5).map(|second| (second, second / 100)) {
            window.sample(start + seconds(second), dead(total));
        }
        assert_eq!(count(&window, 600), 6);
        assert_eq!(count(&window, 100), 1);
        assert!(window.samples.len() <= SAMPLES_MAX as usize + 2, "{} samples", window.samples.len());
    }

    #[test]
    fn new_group_starts_from_zero() {
        #[expect(clippy::disallowed_methods, reason = "the test only needs an arbitrary starting point")]
        let start = Instant::now();
        let mut window = SlidingWindow::new(Duration::from_secs(600));
        assert!(window.within(Duration::from_secs(600)).is_empty());
        window.sample(start, BTreeMap::new());
        window.sample(start + Duration::from_secs(5), dead(3));
        assert_eq!(window.within(Duration::from_secs(600))[&group()].dead, 3);
    }
}
