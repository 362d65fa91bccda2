//! Holds the latest progress that TaskTrackers have reported to the leader for their executions.
//!
//! The data is only in memory and only for display. It is dropped when its stream ends, and the TaskTracker
//! reports it again on the next stream.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;
use raftsman_domain::{ExecutionId, Identity};
use raftsman_state_machine::schema::limits::CAPACITY_MAX;

/// The maximum size of a progress message. It is one line next to a progress bar.
pub const MESSAGE_BYTES_MAX: u32 = 256;

/// What an execution has reported.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProgressReport {
    pub done: u64,
    /// 0 if the total is unknown.
    pub total: u64,
    pub message: String,
}

/// The progress reports of all streams. They are keyed by TaskTracker, so a stream cannot affect another
/// TaskTracker's executions.
#[derive(Debug, Default)]
pub struct Progress(Mutex<BTreeMap<(ExecutionId, Identity, u64), ProgressReport>>);

impl Progress {
    pub fn of(&self, execution: ExecutionId, tracker: &Identity) -> Option<ProgressReport> {
        let reports = self.0.lock();
        // Use the report from the newest stream.
        let here = (execution, tracker.clone(), 0)..=(execution, tracker.clone(), u64::MAX);
        reports.range(here).next_back().map(|(_, report)| report.clone())
    }
}

/// Records the progress reports of one stream, and removes them when it is dropped.
#[derive(Debug)]
pub struct ProgressReporter {
    all: Arc<Progress>,
    tracker: Identity,
    stream: u64,
    executions: BTreeSet<ExecutionId>,
}

impl ProgressReporter {
    pub fn new(all: Arc<Progress>, tracker: Identity, stream: u64) -> ProgressReporter {
        ProgressReporter { all, tracker, stream, executions: BTreeSet::new() }
    }

    pub fn report(&mut self, execution: ExecutionId, report: ProgressReport) {
        // No TaskTracker runs more executions than this concurrently.
        if self.executions.len() < CAPACITY_MAX as usize || self.executions.contains(&execution) {
            self.executions.insert(execution);
            self.all.0.lock().insert(self.key(execution), report);
        }
    }

    /// Removes the progress of a finished execution.
    pub fn remove(&mut self, execution: ExecutionId) {
        if self.executions.remove(&execution) {
            self.all.0.lock().remove(&self.key(execution));
        }
    }

    fn key(&self, execution: ExecutionId) -> (ExecutionId, Identity, u64) {
        (execution, self.tracker.clone(), self.stream)
    }
}

impl Drop for ProgressReporter {
    fn drop(&mut self) {
        let mut reports = self.all.0.lock();
        for execution in &self.executions {
            reports.remove(&self.key(*execution));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn latest_report_of_own_tasktracker_wins_until_its_stream_ends() {
        let units = |done, total| ProgressReport { done, total, message: format!("item {done}") };
        let all = Arc::new(Progress::default());
        let [w1, w2] = ["w1", "w2"].map(|name| Identity::new(name).unwrap());
        let [seven, eight] = [7, 8].map(ExecutionId::from_u64);
        let mut old = ProgressReporter::new(Arc::clone(&all), w1.clone(), 1);
        old.report(seven, units(1, 10));
        old.report(seven, units(2, 10));
        old.report(eight, units(5, 0));
        let mut other = ProgressReporter::new(Arc::clone(&all), w2.clone(), 2);
        other.report(seven, units(9, 10));
        assert_eq!((all.of(seven, &w1), all.of(eight, &w1)), (Some(units(2, 10)), Some(units(5, 0))));
        let mut new = ProgressReporter::new(Arc::clone(&all), w1.clone(), 3);
        new.report(seven, units(3, 10));
        drop(old);
        assert_eq!((all.of(seven, &w1), all.of(eight, &w1)), (Some(units(3, 10)), None));
        new.remove(seven);
        assert_eq!((all.of(seven, &w1), all.of(seven, &w2)), (None, Some(units(9, 10))));
        drop((new, other));
        assert!(all.0.lock().is_empty());
    }
}
