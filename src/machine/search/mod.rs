//! The leader's search for jobs to purge, which runs concurrently with applying entries. The result goes into
//! the log as a [`Purge`] command, so that replicas do not have to read the jobs that they purge.
//!
//! The search has three steps: get the oldest runs from the tables, read their jobs and the adjacent rows
//! from disk, and check the tables for changes made in the meantime. Only the second step is slow, and it
//! holds no lock. Replicas need not agree on the search: it may miss jobs or differ between releases, but its
//! result must be correct.

mod neighbours;
mod stretches;

use std::ops::Bound;
use std::sync::Arc;

use parking_lot::RwLock;

use super::Machine;
use super::base::{Base, BaseError};
use super::command::Forget;
use super::finished::Finished;
use super::key::Key;
use super::limits::{EXPIRE_MAX, FORGET_MAX};
use super::tables::Tables;
use crate::domain::{JobId, NodeGroup, Position, RunId, Timestamp};
use neighbours::Around;

/// The number of attempts. A flush invalidates a search, but flushes happen about once a second and a search
/// takes milliseconds.
const TRIES: usize = 3;

/// Returns a command that purges the expired jobs, or `None` if `Expire` would be just as efficient.
///
/// # Errors
/// Fails if the disk fails.
pub fn search(machine: &RwLock<Machine>) -> Result<Option<Forget>, BaseError> {
    for _ in 0..TRIES {
        let oldest = machine.read().tables().oldest()?;
        let Some(read) = oldest.read()? else { return Ok(None) };
        let machine = machine.read();
        if !read.is_overtaken(machine.tables()) {
            return read.found(machine.tables());
        }
    }
    Ok(None)
}

/// The runs to purge.
#[derive(Debug)]
pub(super) struct Oldest {
    base: Arc<dyn Base>,
    on_disk_up_to: u64,
    of_groups: Vec<(NodeGroup, u32)>,
    /// The jobs whose first run is to be purged. That may have been their only run.
    first_runs: Vec<JobId>,
}

/// The runs to purge, with the related rows read from disk.
#[derive(Debug)]
pub(super) struct Read {
    oldest: Oldest,
    around: Around,
}

impl Tables {
    /// Whether any node group may have runs that exceed the retention time or count.
    pub fn has_old_runs(&self) -> bool {
        let limits = &self.meta.limits;
        let (too_old, runs_max) = (self.meta.now - limits.finished_kept, limits.finished_runs_max);
        !self.kept_runs.to_forget(too_old, runs_max, self.indexes.dead_runs()).is_empty()
    }

    pub(super) fn oldest(&self) -> Result<Oldest, BaseError> {
        let limits = &self.meta.limits;
        let (too_old, runs_max) = (self.meta.now - limits.finished_kept, limits.finished_runs_max);
        let (mut of_groups, mut first_runs, mut left) = (Vec::new(), Vec::new(), FORGET_MAX);
        for group in self.kept_runs.to_forget(too_old, runs_max, self.indexes.dead_runs()) {
            let too_many = self.finished_runs(&group).saturating_sub(runs_max);
            let too_many = usize::try_from(too_many).unwrap_or(usize::MAX);
            let at = |at| Key::Finished(group.clone(), at, RunId::default());
            let mut taken = 0;
            for row in self.scan(Bound::Included(&at(self.kept_runs.since(&group))), &at(Timestamp::MAX)) {
                let Some(row) = Finished::read(row?) else { continue };
                let may_go = if row.at < too_old { left } else { left.min(too_many) };
                let runs = &row.runs[..row.runs.len().min(may_go.saturating_sub(taken))];
                first_runs.extend(runs.iter().filter(|run| run.number == 0).map(|run| run.job));
                taken += runs.len();
                if runs.len() < row.runs.len() {
                    break;
                }
            }
            left -= taken;
            of_groups.extend(u32::try_from(taken).ok().filter(|runs| *runs > 0).map(|runs| (group, runs)));
        }
        let (base, on_disk_up_to) = (Arc::clone(self.base()), self.on_disk_up_to());
        Ok(Oldest { base, on_disk_up_to, of_groups, first_runs })
    }
}

impl Oldest {
    /// Reads the related rows from disk. Returns `None` if too few of the jobs are simple enough to purge by
    /// range.
    pub(super) fn read(mut self) -> Result<Option<Read>, BaseError> {
        if !self.is_worth(self.first_runs.len()) {
            return Ok(None);
        }
        self.first_runs.sort_unstable();
        let around = Around::read(&*self.base, &self.first_runs)?;
        Ok(around.map(|around| Read { oldest: self, around }))
    }

    /// Whether purging this many simple jobs by range leaves few enough runs for the replicas to look up
    /// themselves.
    fn is_worth(&self, plain: usize) -> bool {
        let runs: usize = self.of_groups.iter().map(|(_, runs)| *runs as usize).sum();
        plain > 0 && runs.saturating_sub(plain) <= EXPIRE_MAX
    }
}

impl Read {
    /// Whether a write buffer was flushed during the search. Its changes can then no longer be checked.
    pub(super) fn is_overtaken(&self, tables: &Tables) -> bool {
        tables.on_disk_up_to() != self.oldest.on_disk_up_to || !Arc::ptr_eq(tables.base(), &self.oldest.base)
    }

    /// Builds the command from the current tables. The search must [not be stale](Self::is_stale).
    pub(super) fn found(&self, tables: &Tables) -> Result<Option<Forget>, BaseError> {
        let (from, to) = (Key::Deleted(JobId(Position::MIN)), Key::Deleted(JobId(Position::MAX)));
        let jobs = stretches::of_jobs(tables, &self.around.jobs);
        let plain = jobs.iter().map(|stretch| stretch.jobs as usize).sum();
        // The remaining rows of a deleted job have no job row, so the search cannot see them. Leave them to
        // `Expire`.
        if !self.oldest.is_worth(plain)
            || tables.scan(Bound::Included(&from), &to).next().transpose()?.is_some()
        {
            return Ok(None);
        }
        let (seen, runs) = (tables.meta.applied, self.oldest.of_groups.clone());
        let mut found = Forget { seen, runs, jobs, tasks: Vec::new() };
        let tasks = self.around.tasks.iter();
        found.tasks = tasks.map(|(group, keys)| stretches::of_tasks(tables, &found, group, keys)).collect();
        Ok(Some(found))
    }
}
