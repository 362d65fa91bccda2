//! Decides when compacting the state is worth its cost. Pure: sizes are inputs, and time is counted in checks.
//!
//! Under steady load, history keeps its size and writes drive RocksDB's own compactions, so no rule applies.

use std::time::Duration;

/// The time between two observations.
pub(super) const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Less than this is not worth freeing.
pub(super) const FREED_BYTES_MIN: u64 = 8 << 20;
/// A node is idle while its log grows by less than this per check. Statistics alone make the log grow.
const IDLE_LOG_BYTES_MAX: u64 = 64 << 10;
/// A purge is over after this many checks without one.
const SETTLE_CHECKS: u64 = 5;
/// After this many idle checks, no further writes are expected to free the space.
const LONG_IDLE_CHECKS: u64 = 30;
/// A busy node waits this many checks, in which its writes may free the space or its history may grow back.
const BUSY_CHECKS: u64 = 300;
/// A compaction with an unknown yield waits this many checks after the previous one, and at least
/// `PAUSE_FACTOR` times as long as that one took.
const PAUSE_CHECKS_MIN: u64 = 60;
const PAUSE_FACTOR: u64 = 20;

/// The amount of retained history.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct History {
    /// The size of finished runs and job logs before compression.
    pub(super) bytes: u64,
    /// The number of finished runs. It includes those of unknown size, such as dead runs.
    pub(super) runs: u64,
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Observation {
    pub(super) history: History,
    pub(super) state_bytes: u64,
    pub(super) log_bytes: u64,
    /// The bytes that were appended to the log since the node started.
    pub(super) appended_bytes: u64,
    pub(super) is_disk_low: bool,
}

#[derive(Debug, Default)]
pub(super) struct Policy {
    previous: Observation,
    /// The most history since the last compaction.
    peak: History,
    /// The size of the state after the last compaction.
    compacted_bytes: u64,
    /// Whether a compaction has completed since the disk became low.
    compacted_while_low: bool,
    idle_checks: u64,
    settled_checks: u64,
    shrunk_checks: u64,
    pause_checks: u64,
}

impl Policy {
    /// Records an observation, and returns whether to compact now.
    pub(super) fn observe(&mut self, now: Observation) -> bool {
        let (before, history) = (std::mem::replace(&mut self.previous, now), now.history);
        self.peak =
            History { bytes: self.peak.bytes.max(history.bytes), runs: self.peak.runs.max(history.runs) };
        self.pause_checks = self.pause_checks.saturating_sub(1);
        self.compacted_while_low &= now.is_disk_low;
        let (purged_bytes, purged_runs) = (self.peak.bytes - history.bytes, self.peak.runs - history.runs);
        let has_shrunk = purged_bytes >= FREED_BYTES_MIN.max(self.peak.bytes / 4).max(now.state_bytes / 8);
        // Runs reach their age limit all the time, so a decrease of up to 1% does not count.
        let is_settled = history.bytes >= before.history.bytes - before.history.bytes / 100
            && history.runs >= before.history.runs - before.history.runs / 100;
        let is_idle = now.appended_bytes - before.appended_bytes < IDLE_LOG_BYTES_MAX;
        self.idle_checks = if is_idle { self.idle_checks + 1 } else { 0 };
        self.settled_checks = if is_settled { self.settled_checks + 1 } else { 0 };
        self.shrunk_checks = if has_shrunk { self.shrunk_checks + 1 } else { 0 };

        if now.state_bytes + now.log_bytes < FREED_BYTES_MIN || self.settled_checks < SETTLE_CHECKS {
            return false;
        }
        if has_shrunk {
            return self.is_idle() || now.is_disk_low || self.shrunk_checks >= BUSY_CHECKS;
        }
        if self.pause_checks > 0 {
            return false;
        }
        if now.is_disk_low {
            return !self.compacted_while_low || purged_bytes > 0 || purged_runs > 0;
        }
        // This finds purges that preceded a restart, or that kept pace with a burst of jobs.
        let is_oversized = now.state_bytes / 2 > history.bytes.max(self.compacted_bytes);
        self.idle_checks >= LONG_IDLE_CHECKS
            && now.state_bytes >= history.bytes + FREED_BYTES_MIN
            && (is_oversized || purged_runs > self.peak.runs / 4)
    }

    pub(super) fn is_idle(&self) -> bool {
        self.idle_checks >= SETTLE_CHECKS
    }

    /// Records a compaction and the size of the state after it, which is `None` if it did not complete.
    pub(super) fn record_compaction(&mut self, duration: Duration, state_bytes: Option<u64>) {
        self.peak = self.previous.history;
        self.compacted_bytes = state_bytes.unwrap_or(0);
        self.compacted_while_low = state_bytes.is_some() && self.previous.is_disk_low;
        self.pause_checks =
            PAUSE_CHECKS_MIN.max(PAUSE_FACTOR * duration.as_secs() / CHECK_INTERVAL.as_secs());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    /// An idle node with a state of 1,000 MiB.
    fn idle(history_mib: u64) -> Observation {
        let history = History { bytes: history_mib * MIB, runs: history_mib * 1_000 };
        Observation { history, state_bytes: 1_000 * MIB, ..Observation::default() }
    }

    fn busy(history_mib: u64, check: u64) -> Observation {
        Observation { appended_bytes: check * MIB, ..idle(history_mib) }
    }

    /// Returns the checks of one hour that start a compaction. The compactions free nothing.
    fn compactions(observe: impl Fn(u64) -> Observation) -> Vec<u64> {
        let mut policy = Policy::default();
        let compacts = |check: &u64| {
            let is_due = policy.observe(observe(*check));
            if is_due {
                policy.record_compaction(Duration::from_secs(10), Some(observe(*check).state_bytes));
            }
            is_due
        };
        (1..=3_600).filter(compacts).collect()
    }

    #[test]
    fn steady_load_causes_no_compaction() {
        assert!(compactions(|check| busy(300 + check % 20, check)).is_empty());
        assert!(compactions(|check| busy(300 + 10 * (check % 100), check)).is_empty());
        assert!(compactions(|check| idle(900 + check % 20)).is_empty());
    }

    #[test]
    fn large_purge_causes_one_compaction_after_it_ends() {
        let history = |check: u64| 1_000 - 90 * check.min(10);
        assert_eq!(compactions(|check| idle(history(check))), [10 + SETTLE_CHECKS]);
        assert_eq!(compactions(|check| busy(history(check), check)), [3 + BUSY_CHECKS]);
    }

    #[test]
    fn idle_node_compacts_after_a_restart_and_after_purging_dead_runs() {
        let dead_runs = |runs| Observation { history: History { bytes: 0, runs }, ..idle(0) };
        let found = compactions(|check| dead_runs(if check < 1_000 { 500 } else { 0 }));
        assert_eq!(found, [LONG_IDLE_CHECKS, 1_000 + SETTLE_CHECKS]);
    }

    #[test]
    fn low_disk_is_compacted_at_once_and_small_purges_wait_for_the_pause() {
        let low = |mib, check| Observation { is_disk_low: true, ..busy(mib, check) };
        for (left_mib, second) in [(990, SETTLE_CHECKS + 10 * PAUSE_FACTOR), (500, 20 + SETTLE_CHECKS)] {
            let found = compactions(|check| low(if check < 20 { 1_000 } else { left_mib }, check));
            assert_eq!(found, [SETTLE_CHECKS, second]);
        }
    }
}
