//! Holds the latest progress that TaskTrackers have reported to the leader for their executions.
//!
//! The data is only in memory and only for display. It is dropped when its stream ends, and the TaskTracker
//! reports it again on the next stream.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;
use raftsman_domain::{ExecutionId, Identity};
use raftsman_state_machine::schema::limits::CAPACITY_MAX;

/// The completed units and the total units. The total is 0 if it is unknown.
pub type ProgressUnits = (u64, u64);

/// The progress reports of all streams. They are keyed by TaskTracker, so a stream cannot affect another
/// TaskTracker's executions.
#[derive(Debug, Default)]
pub struct Progress(Mutex<BTreeMap<(ExecutionId, Identity, u64), ProgressUnits>>);

impl Progress {
    pub fn of(&self, execution: ExecutionId, tracker: &Identity) -> Option<ProgressUnits> {
        let reports = self.0.lock();
        // Use the report from the newest stream.
        let here = (execution, tracker.clone(), 0)..=(execution, tracker.clone(), u64::MAX);
        reports.range(here).next_back().map(|(_, units)| *units)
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

    pub fn report(&mut self, execution: ExecutionId, units: ProgressUnits) {
        // No TaskTracker runs more executions than this concurrently.
        if self.executions.len() < CAPACITY_MAX as usize || self.executions.contains(&execution) {
            self.executions.insert(execution);
            self.all.0.lock().insert(self.key(execution), units);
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
        let all = Arc::new(Progress::default());
        let [w1, w2] = ["w1", "w2"].map(|name| Identity::new(name).unwrap());
        let [seven, eight] = [7, 8].map(ExecutionId::from_u64);
        let mut old = ProgressReporter::new(Arc::clone(&all), w1.clone(), 1);
        old.report(seven, (1, 10));
        old.report(seven, (2, 10));
        old.report(eight, (5, 0));
        let mut other = ProgressReporter::new(Arc::clone(&all), w2.clone(), 2);
        other.report(seven, (9, 10));
        assert_eq!((all.of(seven, &w1), all.of(eight, &w1)), (Some((2, 10)), Some((5, 0))));
        let mut new = ProgressReporter::new(Arc::clone(&all), w1.clone(), 3);
        new.report(seven, (3, 10));
        drop(old);
        assert_eq!((all.of(seven, &w1), all.of(eight, &w1)), (Some((3, 10)), None));
        new.remove(seven);
        assert_eq!((all.of(seven, &w1), all.of(seven, &w2)), (None, Some((9, 10))));
        drop((new, other));
        assert!(all.0.lock().is_empty());
    }
}
