//! Records which ranges of job ids have active runs, so that a scan of the active runs can leave out the other ranges.
//!
//! The database keeps a tombstone for each deleted row until it compacts the row's file, and a scan visits every tombstone.

use std::collections::BTreeMap;

use raftsman_domain::{JobId, Position, RunId};

/// The jobs of this many log entries share a counter, which bounds the memory that a large backlog needs.
const BUCKET_ENTRIES: u64 = 8;
/// Each range costs a seek, so the last of this many also covers all later ones.
const RANGES_MAX: usize = 64;

/// The runs from the first id up to, but excluding, the second.
pub(crate) type RunRange = (RunId, RunId);

/// The number of active runs in each bucket that has any.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct ActiveRanges(BTreeMap<u64, u64>);

impl ActiveRanges {
    pub(super) fn insert(&mut self, job: JobId) {
        *self.0.entry(bucket(job)).or_default() += 1;
    }

    pub(super) fn remove(&mut self, job: JobId) {
        let Some(runs) = self.0.get_mut(&bucket(job)) else { return };
        *runs -= 1;
        if *runs == 0 {
            self.0.remove(&bucket(job));
        }
    }

    /// Returns ranges, in order, that together contain every active run.
    pub(crate) fn ranges(&self) -> Vec<RunRange> {
        let mut ranges: Vec<RunRange> =
            self.0.keys().take(RANGES_MAX).map(|bucket| (first_run(*bucket), end_run(*bucket))).collect();
        if let (Some((_, end)), Some(last)) = (ranges.last_mut(), self.0.keys().next_back()) {
            *end = end_run(*last);
        }
        ranges
    }
}

fn bucket(job: JobId) -> u64 {
    job.0.index() / BUCKET_ENTRIES
}

fn first_run(bucket: u64) -> RunId {
    RunId { job: JobId(Position::new(bucket * BUCKET_ENTRIES, 0)), number: 0 }
}

fn end_run(bucket: u64) -> RunId {
    RunId::of_whole(JobId(Position::new(bucket * BUCKET_ENTRIES + BUCKET_ENTRIES - 1, Position::ORDINAL_MAX)))
}
