//! Checks pagination by listing a queue page by page while the simulation continues. A row that is unchanged
//! from the first page to the last must appear on exactly one page.

use std::collections::{BTreeMap, BTreeSet};

use super::history::Broken;
use crate::machine::{Entry, JobList, Machine, Place, Queue, RunState};

/// The number of log entries between two pages.
pub(super) const PAGE_EVERY: u64 = 7;
const PAGE_ROWS: usize = 3;
/// The queues to list. In these, a run that leaves and returns has a changed row. That is not true of an
/// occurrence that waits for a plan in between.
const QUEUES: [Queue; 2] = [Queue::Ready, Queue::Executing];

/// A paginated listing in progress.
#[derive(Debug, Default)]
pub(super) struct Pages {
    readings: usize,
    before: BTreeSet<String>,
    seen: BTreeMap<String, usize>,
    place: Option<Place>,
}

impl Pages {
    /// Reads the next page.
    pub(super) fn turn(&mut self, machine: &Machine) -> Result<(), Broken> {
        let queue = QUEUES[self.readings % QUEUES.len()];
        if self.place.is_none() {
            self.before = all(machine, queue)?;
            self.seen.clear();
        }
        let (rows, next) = page(machine, queue, self.place.as_ref(), PAGE_ROWS)?;
        rows.into_iter().for_each(|row| *self.seen.entry(row).or_default() += 1);
        self.place = next;
        if self.place.is_some() {
            return Ok(());
        }
        self.readings += 1;
        let after = all(machine, queue)?;
        for row in self.before.intersection(&after) {
            let times = self.seen.get(row).copied().unwrap_or_default();
            if times != 1 {
                return Err(format!("Q2: {row} did not change and was on {times} pages of {queue:?}"));
            }
        }
        Ok(())
    }
}

fn all(machine: &Machine, queue: Queue) -> Result<BTreeSet<String>, Broken> {
    Ok(page(machine, queue, None, usize::MAX)?.0.into_iter().collect())
}

fn page(
    machine: &Machine,
    queue: Queue,
    after: Option<&Place>,
    limit: usize,
) -> Result<(Vec<String>, Option<Place>), Broken> {
    let list = JobList { queue, after: after.cloned(), limit, ..JobList::default() };
    let page = machine.tables().list(&list);
    let page = page.map_err(|error| error.to_string())?;
    Ok((page.rows.iter().map(told).collect(), page.next))
}

/// Formats the identity and state of a row's run, or its job id if it has no run yet.
fn told(entry: &Entry) -> String {
    match entry.view.run.as_ref().map(|run| (run.id, &run.state)) {
        Some((run, RunState::Live(live))) => format!("{run} {:?} {}", live.state, live.executions),
        Some((run, RunState::Ended(row))) => format!("{run} {:?}", row.fate),
        None => entry.view.id.to_string(),
    }
}
