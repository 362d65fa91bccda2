//! The leader's search for jobs to purge, which runs concurrently with applying entries. The result goes into
//! the log as a [`Purge`] command, so that replicas do not have to read the jobs that they purge.
//!
//! The search has three steps: get the oldest runs from the tables, read their jobs and the adjacent rows
//! from disk, and check the tables for changes made in the meantime. Only the second step is slow, and it
//! holds no lock. Replicas need not agree on the search: it may miss jobs or differ between releases, but its
//! result must be correct. [`find_purge`](crate::find_purge) runs the steps.

mod adjacent_rows;
mod ranges;

use std::ops::Bound;
use std::sync::Arc;

use raftsman_domain::{JobId, NodeGroup, Position};

use crate::schema::command::Purge;
use crate::schema::key::Key;
use crate::schema::limits::{EXPIRE_MAX, PURGE_MAX};
use crate::tables::base_store::{BaseError, BaseStore};
use crate::tables::state::Tables;
use adjacent_rows::AdjacentRows;

/// The runs to purge.
#[derive(Debug)]
pub(crate) struct ExpiredRuns {
    base: Arc<dyn BaseStore>,
    on_disk_up_to: u64,
    of_groups: Vec<(NodeGroup, u32)>,
    /// The jobs whose first run is to be purged. That may have been their only run.
    first_runs: Vec<JobId>,
}

/// The runs to purge, with the related rows read from disk.
#[derive(Debug)]
pub(crate) struct PurgeCandidates {
    expired: ExpiredRuns,
    adjacent: AdjacentRows,
}

impl Tables {
    pub(crate) fn expired_runs(&self) -> Result<ExpiredRuns, BaseError> {
        let (mut of_groups, mut first_runs, mut left) = (Vec::new(), Vec::new(), PURGE_MAX);
        for (group, excess_bytes) in self.groups_to_purge() {
            let runs = self.runs_to_purge(&group, excess_bytes, left)?;
            first_runs.extend(runs.iter().filter(|run| run.number == 0).map(|run| run.job));
            left -= runs.len();
            of_groups
                .extend(u32::try_from(runs.len()).ok().filter(|runs| *runs > 0).map(|runs| (group, runs)));
        }
        let (base, on_disk_up_to) = (Arc::clone(self.base()), self.on_disk_up_to());
        Ok(ExpiredRuns { base, on_disk_up_to, of_groups, first_runs })
    }
}

impl ExpiredRuns {
    /// Reads the related rows from disk. Returns `None` if too few of the jobs are simple enough to purge by
    /// range.
    pub(crate) fn read(mut self) -> Result<Option<PurgeCandidates>, BaseError> {
        if !self.is_worthwhile(self.first_runs.len()) {
            return Ok(None);
        }
        self.first_runs.sort_unstable();
        let adjacent = AdjacentRows::read(&*self.base, &self.first_runs)?;
        Ok(adjacent.map(|adjacent| PurgeCandidates { expired: self, adjacent }))
    }

    /// Whether purging this many simple jobs by range leaves few enough runs for the replicas to look up
    /// themselves.
    fn is_worthwhile(&self, simple: usize) -> bool {
        let runs: usize = self.of_groups.iter().map(|(_, runs)| *runs as usize).sum();
        simple > 0 && runs.saturating_sub(simple) <= EXPIRE_MAX
    }
}

impl PurgeCandidates {
    /// Whether a write buffer was flushed during the search. Its changes can then no longer be checked.
    pub(crate) fn is_stale(&self, tables: &Tables) -> bool {
        tables.on_disk_up_to() != self.expired.on_disk_up_to
            || !Arc::ptr_eq(tables.base(), &self.expired.base)
    }

    /// Builds the command from the current tables. The search must [not be stale](Self::is_stale).
    pub(crate) fn to_command(&self, tables: &Tables) -> Result<Option<Purge>, BaseError> {
        let (from, to) = (Key::Deleted(JobId(Position::MIN)), Key::Deleted(JobId(Position::MAX)));
        let jobs = ranges::job_ranges(tables, &self.adjacent.jobs);
        let simple = jobs.iter().map(|range| range.jobs as usize).sum();
        // The remaining rows of a deleted job have no job row, so the search cannot see them. Leave them to
        // `Expire`.
        if !self.expired.is_worthwhile(simple)
            || tables.scan(Bound::Included(&from), &to).next().transpose()?.is_some()
        {
            return Ok(None);
        }
        let (as_of_index, runs) = (tables.meta.applied, self.expired.of_groups.clone());
        let mut purge = Purge { as_of_index, runs, jobs, tasks: Vec::new() };
        let tasks = self.adjacent.tasks.iter();
        purge.tasks =
            tasks.map(|(group, keys)| ranges::task_key_ranges(tables, &purge, group, keys)).collect();
        Ok(Some(purge))
    }
}
