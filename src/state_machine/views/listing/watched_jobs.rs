//! Finds the one-shot jobs that can have a problem although neither a queue nor a result shows it.

use std::sync::Arc;

use raftsman_domain::{JobId, RunId};

use super::candidates::IdUnion;
use crate::rules::runs::Order;
use crate::tables::row_reader::Rows;
use crate::tables::secondary_index::{IdSet, IndexKey};

impl Rows<'_> {
    /// Iterates, oldest first, over jobs that include the active one-shot jobs that a restore holds, or whose notification
    /// policy has a time limit. Returns `None` while the secondary index is being built.
    pub fn watched_jobs(&self) -> Option<impl Iterator<Item = JobId>> {
        let segments = self.index_segments()?;
        let sets: Vec<Arc<IdSet>> =
            segments.iter().filter_map(|segment| segment.get(&IndexKey::Watched).cloned()).collect();
        // The index still lists the jobs that have ended. Most of them are outside these ranges.
        let in_range = move |(first, end): &(RunId, RunId)| {
            let end = end.job;
            let jobs = IdUnion::new(sets.clone(), Order::Oldest).iter_from(first.job.as_u64());
            jobs.map(JobId::from_u64).take_while(move |job| *job <= end)
        };
        Some(self.active_ranges.iter().flat_map(in_range))
    }
}
