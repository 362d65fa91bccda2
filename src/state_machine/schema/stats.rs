//! The per-minute statistics rows behind the time series, and the histogram of durations.
//!
//! A node group's row holds the increase of its counters since its previous row, however long ago that was.
//! The tables store the counters as of that row, so nothing is lost or counted twice across leader changes,
//! and the rows add up to the counters. Durations are stored as a [`Histogram`] because, unlike percentiles,
//! histograms can be merged across minutes and groups.

use std::collections::BTreeMap;

use raftsman_domain::{Millis, Timestamp};
use serde::{Deserialize, Serialize};

use super::row::GroupRow;

/// The sampling interval.
pub const MINUTE: Millis = Millis::from_secs(60);
/// The maximum number of samples of each kind in one `Stats` command. Further samples are dropped.
pub const SAMPLES_MAX: usize = 512;
/// The number of buckets per power of two. A bucket's upper bound is at most an eighth greater than any value
/// in it.
const BUCKETS_PER_POWER: u64 = 8;
const STEP_BITS: u32 = BUCKETS_PER_POWER.ilog2();
/// The bucket of `u64::MAX`.
const LAST_BUCKET: u16 = 495;

/// The queue depths of one node group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct QueueDepth {
    /// Runs that are not due yet or are waiting for a retry. Future occurrences of cron and repeat jobs are
    /// not runs yet.
    pub waiting: u64,
    pub ready: u64,
    pub executing: u64,
    /// When the oldest of the runs at the head of the queue became ready.
    pub ready_since: Option<Timestamp>,
}

/// Returns the start of the minute that contains `at`.
pub fn minute_of(at: Timestamp) -> Timestamp {
    Timestamp::from_millis(at.as_millis() - at.as_millis() % MINUTE.get())
}

/// A log-linear histogram of durations with a relative error of at most an eighth.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Histogram(BTreeMap<u16, u64>);

impl Histogram {
    pub fn add(&mut self, duration: Millis) {
        let count = self.0.entry(bucket(duration.get())).or_default();
        *count = count.saturating_add(1);
    }

    pub fn merge(&mut self, other: &Histogram) {
        for (bucket, more) in &other.0 {
            let count = self.0.entry(*bucket).or_default();
            *count = count.saturating_add(*more);
        }
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn count(&self) -> u64 {
        self.0.values().fold(0, |sum, count| sum.saturating_add(*count))
    }

    /// Returns the given percentile, rounded up by at most an eighth, or `None` if the histogram is empty.
    pub fn quantile(&self, percent: u64) -> Option<Millis> {
        let count = self.count();
        let rank =
            u64::try_from((u128::from(count) * u128::from(percent.min(100))).div_ceil(100)).ok()?.max(1);
        let mut seen = 0_u64;
        for (bucket, count) in &self.0 {
            seen = seen.saturating_add(*count);
            if seen >= rank {
                return Some(Millis::new(upper_bound(*bucket)));
            }
        }
        None
    }
}

/// Returns the bucket of a duration. Durations below eight milliseconds have one bucket each; above that,
/// each power of two has eight buckets.
fn bucket(ms: u64) -> u16 {
    let power = u64::from(ms.max(1).ilog2().saturating_sub(STEP_BITS));
    let bucket = if ms < BUCKETS_PER_POWER {
        ms
    } else {
        (power + 1) * BUCKETS_PER_POWER + (ms >> power) - BUCKETS_PER_POWER
    };
    u16::try_from(bucket).expect("64 powers of two with 8 buckets each fit in a u16")
}

/// Returns the longest duration in a bucket.
fn upper_bound(bucket: u16) -> u64 {
    let bucket = u64::from(bucket.min(LAST_BUCKET));
    if bucket < BUCKETS_PER_POWER {
        return bucket;
    }
    let (power, step) = (bucket / BUCKETS_PER_POWER - 1, bucket % BUCKETS_PER_POWER + BUCKETS_PER_POWER);
    let next = (u128::from(step) + 1) << power;
    u64::try_from(next - 1).expect("the last bucket ends at u64::MAX")
}

/// The resource usage of a process: CPU time during a minute, and gauges at its end.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ProcessStats {
    pub memory_bytes: u64,
    /// CPU time used during the minute.
    pub cpu: Millis,
    pub threads: u64,
    pub tasks: u64,
    pub open_files: u64,
}

/// The statistics of a node group at the end of a minute.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct GroupStats {
    /// The increase of each counter since the previous row. The number of retained runs is an absolute value.
    pub counts: GroupRow,
    pub waiting: u64,
    pub ready: u64,
    pub executing: u64,
    /// How long the oldest run at the head of the queue had been ready.
    pub oldest_ready: Millis,
    /// The time from due to first dispatch, for the runs that were dispatched.
    pub wait: Histogram,
    /// The duration of finished executions, as measured by their TaskTrackers.
    pub run: Histogram,
    /// Like `wait`, but for cron runs only.
    pub cron_lateness: Histogram,
}

/// The statistics of a TaskTracker: counters for one minute, named as in LTS, and gauges at its end.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct TrackerStats {
    pub exe_success: u64,
    pub exe_failed: u64,
    pub exe_later: u64,
    pub exe_exception: u64,
    /// The total duration of the executions that finished during the minute.
    pub running_time: Millis,
    pub fail_store_bytes: u64,
    pub running: u64,
    pub slots: u64,
    pub process: ProcessStats,
}

/// The statistics of a JobTracker at the end of a minute.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct JobTrackerStats {
    pub process: ProcessStats,
    pub memtable_bytes: u64,
    pub block_cache_bytes: u64,
    pub sst_bytes: u64,
    pub pending_compaction_bytes: u64,
    /// Log entries that were committed but not yet applied.
    pub apply_lag: u64,
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn of(durations: &[u64]) -> Histogram {
        let mut histogram = Histogram::default();
        durations.iter().for_each(|duration| histogram.add(Millis::new(*duration)));
        histogram
    }

    proptest! {
        #[test]
        fn bucket_bound_exceeds_a_duration_by_at_most_an_eighth(ms in prop_oneof![any::<u64>(), 0..5000_u64]) {
            let bound = upper_bound(bucket(ms));
            prop_assert!(ms <= bound && bound - ms <= ms / 8, "{ms} in {} up to {bound}", bucket(ms));
            if let Some(next) = bound.checked_add(1) {
                prop_assert_eq!(bucket(next), bucket(ms) + 1);
            }
        }

        #[test]
        fn merged_histogram_has_the_quantiles_of_all_durations(
            a in proptest::collection::vec(0..100_000_u64, 1..40),
            b in proptest::collection::vec(0..100_000_u64, 0..40),
            percent in 0..=100_u64,
        ) {
            let mut merged = of(&a);
            merged.merge(&of(&b));
            let mut all = [a, b].concat();
            prop_assert_eq!(&merged, &of(&all));
            all.sort();
            let rank = (all.len() * percent as usize).div_ceil(100).max(1);
            prop_assert_eq!(merged.quantile(percent), Some(Millis::new(upper_bound(bucket(all[rank - 1])))));
        }
    }

    #[test]
    fn last_bucket_ends_at_u64_max() {
        assert_eq!(
            (bucket(u64::MAX), upper_bound(LAST_BUCKET), upper_bound(u16::MAX)),
            (LAST_BUCKET, u64::MAX, u64::MAX)
        );
        assert_eq!([0, 1, 7, 8, 9, 15, 16, 17, 18].map(bucket), [0, 1, 7, 8, 9, 15, 16, 16, 17]);
    }

    #[test]
    fn quantiles_of_small_histograms() {
        assert_eq!(of(&[]).quantile(50), None);
        let hundred: Vec<u64> = (1..=100).collect();
        let quantiles = [0, 50, 90, 99, 100].map(|percent| of(&hundred).quantile(percent).map(Millis::get));
        assert_eq!(quantiles, [Some(1), Some(51), Some(95), Some(103), Some(103)]);
    }

    #[test]
    fn minute_of_rounds_down() {
        assert_eq!(minute_of(Timestamp::from_millis(119_999)), Timestamp::from_millis(60_000));
        assert_eq!(minute_of(Timestamp::from_millis(60_000)), Timestamp::from_millis(60_000));
    }
}
