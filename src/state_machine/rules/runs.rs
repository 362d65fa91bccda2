//! Reads the active and finished runs of a job, and the specification that a run uses.

use std::ops::Bound;
use std::sync::Arc;

use raftsman_domain::{JobId, RunId};

use crate::ReadRows;
use crate::schema::key::Key;
use crate::schema::row::{ActiveRun, HistoryRow, Row};
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;

/// One page of results and the cursor for the next page.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Page<T, C> {
    pub rows: Vec<T>,
    /// The last row that was scanned, or `None` at the end.
    pub next: Option<C>,
}

/// An active or finished run.
#[derive(Clone, Debug)]
pub struct RunView {
    pub id: RunId,
    pub state: RunState,
}

#[derive(Clone, Debug)]
pub enum RunState {
    Active(Arc<ActiveRun>),
    Ended(Arc<HistoryRow>),
}

impl Rows<'_> {
    pub fn run(&self, id: RunId) -> Result<Option<RunView>, BaseError> {
        if let Some(active) = self.active_run(id)? {
            return Ok(Some(RunView { id, state: RunState::Active(active) }));
        }
        let Some(row) = self.history_row(id)? else { return Ok(None) };
        // The rows of a deleted job remain for a while.
        Ok(self.job(id.job)?.map(|_| RunView { id, state: RunState::Ended(row) }))
    }

    /// The specification that an execution of this run uses, including the run's overrides.
    pub fn spec_of(
        &self,
        run: RunId,
        active: &ActiveRun,
    ) -> Result<Option<Arc<raftsman_domain::JobSpec>>, BaseError> {
        let newest = self.job(run.job)?;
        let mut spec = match newest.filter(|job| job.revision == active.revision) {
            Some(job) => Arc::clone(&job.spec),
            None => match self.old_spec(run.job, active.revision)? {
                Some(old) => old.spec,
                None => return Ok(None),
            },
        };
        if let Some(revision) = active.extension.input_revision {
            let Some(kept) = self.old_spec(run.job, revision)? else {
                return Ok(None);
            };
            spec = Arc::new(spec.with_input_of(&kept.spec));
        }
        let spec = self.with_rotated_secrets(active, spec)?;
        Ok(Some(match &active.extension.overrides {
            Some(overrides) => Arc::new(overrides.applied_to(&spec)),
            None => spec,
        }))
    }

    /// Returns a page of a job's active and finished runs after `after`, ordered by run number.
    pub fn runs(
        &self,
        job: JobId,
        order: Order,
        after: Option<u64>,
        limit: usize,
    ) -> Result<Page<RunView, u64>, BaseError> {
        let run = |number| RunId { job, number };
        let (first, end) = match (order, after) {
            (Order::Oldest, after) => (run(after.map_or(0, |number| number + 1)), RunId::of_whole(job)),
            (Order::Newest, after) => (run(0), after.map_or(RunId::of_whole(job), run)),
        };
        let mut rows = Vec::new();
        for (from, to) in [(Key::Active(first), Key::Active(end)), (Key::History(first), Key::History(end))] {
            let found: Box<dyn Iterator<Item = Result<(Key, Row), BaseError>>> = match order {
                Order::Oldest => Box::new(self.scan(Bound::Included(&from), &to)),
                Order::Newest => Box::new(self.scan_back(&from, &to)),
            };
            for row in found.take(limit.saturating_add(1)) {
                rows.extend(RunView::of(row?));
            }
        }
        rows.sort_by_key(|run| run.id);
        if order == Order::Newest {
            rows.reverse();
        }
        let more = rows.len() > limit;
        rows.truncate(limit);
        let next = rows.last().filter(|_| more).map(|run| run.id.number);
        Ok(Page { rows, next })
    }
}

impl RunView {
    /// Returns `None` for a row that is not a run.
    pub(crate) fn of(row: (Key, Row)) -> Option<RunView> {
        match row {
            (Key::Active(id), Row::Active(active)) => Some(RunView { id, state: RunState::Active(active) }),
            (Key::History(id), Row::History(row)) => Some(RunView { id, state: RunState::Ended(row) }),
            _ => None,
        }
    }
}

/// Which end of a list comes first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Order {
    #[default]
    Oldest,
    Newest,
}
