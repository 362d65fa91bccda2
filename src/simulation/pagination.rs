//! Checks pagination by listing a queue page by page while the simulation continues. A row that is unchanged
//! from the first page to the last must appear on exactly one page.

use std::collections::{BTreeMap, BTreeSet};

use raftsman_state_machine::{JobListRequest, ListCursor, ListEntry, Queue, RunState, StateMachine};

use super::history::CheckFailure;

/// The number of log entries between two pages.
pub(super) const PAGE_EVERY: u64 = 7;
const PAGE_ROWS: usize = 3;
/// The queues to list. In these, a run that leaves and returns has a changed row. That is not true of an
/// occurrence that waits for a plan in between.
const QUEUES: [Queue; 2] = [Queue::Ready, Queue::Executing];

/// A paginated listing in progress.
#[derive(Debug, Default)]
pub(super) struct PaginationCheck {
    listings: usize,
    before: BTreeSet<String>,
    seen: BTreeMap<String, usize>,
    cursor: Option<ListCursor>,
}

impl PaginationCheck {
    /// Reads the next page.
    pub(super) fn read_next_page(&mut self, machine: &StateMachine) -> Result<(), CheckFailure> {
        let queue = QUEUES[self.listings % QUEUES.len()];
        if self.cursor.is_none() {
            self.before = all(machine, queue)?;
            self.seen.clear();
        }
        let (rows, next) = page(machine, queue, self.cursor.as_ref(), PAGE_ROWS)?;
        rows.into_iter().for_each(|row| *self.seen.entry(row).or_default() += 1);
        self.cursor = next;
        if self.cursor.is_some() {
            return Ok(());
        }
        self.listings += 1;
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

fn all(machine: &StateMachine, queue: Queue) -> Result<BTreeSet<String>, CheckFailure> {
    Ok(page(machine, queue, None, usize::MAX)?.0.into_iter().collect())
}

fn page(
    machine: &StateMachine,
    queue: Queue,
    after: Option<&ListCursor>,
    limit: usize,
) -> Result<(Vec<String>, Option<ListCursor>), CheckFailure> {
    let list = JobListRequest { queue, after: after.cloned(), limit, ..JobListRequest::default() };
    let page = machine.tables().list(&list);
    let page = page.map_err(|error| error.to_string())?;
    Ok((page.rows.iter().map(describe_row).collect(), page.next))
}

/// Formats the identity and state of a row's run, or its job id if it has no run yet.
fn describe_row(entry: &ListEntry) -> String {
    match entry.view.run.as_ref().map(|run| (run.id, &run.state)) {
        Some((run, RunState::Active(active))) => format!("{run} {:?} {}", active.state, active.executions),
        Some((run, RunState::Ended(row))) => format!("{run} {:?}", row.final_state),
        None => entry.view.id.to_string(),
    }
}
