//! The leader's search for what can be forgotten, beside whoever applies entries. What it finds goes into the log as [`Forget`], so
//! that no replica has to read the jobs that it forgets.
//!
//! It has three steps: the tables tell the oldest runs, the disk alone tells what lies around them, and the tables tell what has
//! changed since. Only the second one takes long, and it holds nothing. The search is no part of what replicas must agree on: it may
//! find less, or differ between releases, but what it says must be true.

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

/// A layer reaches the disk about once a second, and a search takes milliseconds.
const TRIES: usize = 3;

/// What can be forgotten now; none where `Expire` does as well.
///
/// # Errors
/// If the disk fails.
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

/// The runs that are to go.
#[derive(Debug)]
pub(super) struct Oldest {
    base: Arc<dyn Base>,
    on_disk_up_to: u64,
    of_groups: Vec<(NodeGroup, u32)>,
    /// Those that may have been the only ones of their jobs.
    first_runs: Vec<JobId>,
}

/// The same with what the disk has of them.
#[derive(Debug)]
pub(super) struct Read {
    oldest: Oldest,
    around: Around,
}

impl Tables {
    /// Whether a node group may have runs that are too old, or too many.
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
    /// None if too few of them are plain.
    pub(super) fn read(mut self) -> Result<Option<Read>, BaseError> {
        if !self.is_worth(self.first_runs.len()) {
            return Ok(None);
        }
        self.first_runs.sort_unstable();
        let around = Around::read(&*self.base, &self.first_runs)?;
        Ok(around.map(|around| Read { oldest: self, around }))
    }

    /// Whether so many plain jobs leave few enough runs that the replicas must look into themselves.
    fn is_worth(&self, plain: usize) -> bool {
        let runs: usize = self.of_groups.iter().map(|(_, runs)| *runs as usize).sum();
        plain > 0 && runs.saturating_sub(plain) <= EXPIRE_MAX
    }
}

impl Read {
    /// A layer went to disk meanwhile, so nobody can tell any more what it changed.
    pub(super) fn is_overtaken(&self, tables: &Tables) -> bool {
        tables.on_disk_up_to() != self.oldest.on_disk_up_to || !Arc::ptr_eq(tables.base(), &self.oldest.base)
    }

    /// What is true now, if it [was not overtaken](Self::is_overtaken).
    pub(super) fn found(&self, tables: &Tables) -> Result<Option<Forget>, BaseError> {
        let (from, to) = (Key::Deleted(JobId(Position::MIN)), Key::Deleted(JobId(Position::MAX)));
        let jobs = stretches::of_jobs(tables, &self.around.jobs);
        let plain = jobs.iter().map(|stretch| stretch.jobs as usize).sum();
        // What is left of deleted jobs has no row of a job by which it could be seen. `Expire` takes it away.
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
