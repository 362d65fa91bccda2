//! The calendars, and the cron jobs that follow each of them.
//!
//! A calendar's jobs are ordered by the revision with which they were planned. Changing a calendar therefore touches no
//! job: those with an older revision are outdated, and the leader replans them in batches.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use raftsman_domain::{CalendarName, JobId};

use crate::schema::calendar::CalendarRow;
use crate::schema::row::{PeriodicRow, Recurrence};

/// Stands for the revision of a suspended job, which is not replanned until it is resumed.
const SUSPENDED: u64 = u64::MAX;

#[derive(Debug, Default, PartialEq, Eq)]
pub struct CalendarIndex {
    rows: BTreeMap<CalendarName, Arc<CalendarRow>>,
    jobs: BTreeMap<CalendarName, BTreeSet<(u64, JobId)>>,
    /// The jobs that wait for a working day.
    idle: BTreeSet<JobId>,
}

impl CalendarIndex {
    pub fn get(&self, name: &CalendarName) -> Option<&Arc<CalendarRow>> {
        self.rows.get(name)
    }

    /// Returns the calendar that a periodic job follows.
    pub fn of(&self, row: &PeriodicRow) -> Option<&Arc<CalendarRow>> {
        self.get(row.extension.calendar.as_ref()?)
    }

    /// All calendars, sorted by name.
    pub fn all(&self) -> impl ExactSizeIterator<Item = (&CalendarName, &Arc<CalendarRow>)> {
        self.rows.iter()
    }

    /// The jobs whose schedule uses the calendar, including suspended ones.
    pub fn jobs(&self, name: &CalendarName) -> impl Iterator<Item = JobId> {
        self.jobs.get(name).into_iter().flatten().map(|(_, job)| *job)
    }

    pub fn job_count(&self, name: &CalendarName) -> usize {
        self.jobs.get(name).map_or(0, BTreeSet::len)
    }

    /// The jobs that have not been planned since their calendar changed.
    pub(crate) fn outdated(&self) -> impl Iterator<Item = JobId> {
        self.jobs.iter().flat_map(|(name, jobs)| {
            let current = self.rows.get(name).map_or(0, |row| row.revision);
            jobs.iter().take_while(move |(revision, _)| *revision < current).map(|(_, job)| *job)
        })
    }

    pub(crate) fn idle(&self) -> impl Iterator<Item = JobId> {
        self.idle.iter().copied()
    }

    pub(super) fn update_calendar(&mut self, name: &CalendarName, row: Option<&Arc<CalendarRow>>) {
        match row {
            Some(row) => self.rows.insert(name.clone(), Arc::clone(row)),
            None => self.rows.remove(name),
        };
    }

    pub(super) fn insert_job(&mut self, job: JobId, row: &PeriodicRow) {
        let Some((name, revision)) = entry_of(row) else { return };
        self.jobs.entry(name.clone()).or_default().insert((revision, job));
        if row.extension.idle_until.is_some() {
            self.idle.insert(job);
        }
    }

    pub(super) fn remove_job(&mut self, job: JobId, row: &PeriodicRow) {
        let Some((name, revision)) = entry_of(row) else { return };
        self.idle.remove(&job);
        let Some(jobs) = self.jobs.get_mut(name) else { return };
        jobs.remove(&(revision, job));
        if jobs.is_empty() {
            self.jobs.remove(name);
        }
    }
}

fn entry_of(row: &PeriodicRow) -> Option<(&CalendarName, u64)> {
    let name = row.extension.calendar.as_ref()?;
    let revision = if row.suspended { SUSPENDED } else { row.extension.calendar_revision };
    matches!(row.recurrence, Recurrence::Planned { .. }).then_some((name, revision))
}
