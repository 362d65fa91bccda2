//! Iterates by id over the active jobs, which have an active run or a recurrence. Finished jobs are never
//! read.

use std::ops::Bound;

use raftsman_domain::{JobId, Position, RunId};

use crate::rules::runs::Order;
use crate::schema::key::Key;
use crate::schema::row::Row;
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;

type RowIter<'a> = Box<dyn Iterator<Item = Result<(Key, Row), BaseError>> + 'a>;

impl Rows<'_> {
    /// Returns the active jobs that follow `last`.
    pub(super) fn active_jobs(
        &self,
        order: Order,
        last: Option<JobId>,
    ) -> impl Iterator<Item = Result<JobId, BaseError>> {
        let (first, end) = (JobId(Position::MIN), JobId(Position::MAX));
        let run = |job, number| Key::Active(RunId { job, number });
        let [live, periodic]: [RowIter<'_>; 2] = match order {
            Order::Oldest => {
                let after = last.map(|last| [run(last, u64::MAX), Key::Periodic(last)]);
                let [live, periodic] = after.unwrap_or([run(first, 0), Key::Periodic(first)]);
                // No job has the smallest possible id, so the exclusive bound skips nothing.
                let after = |from: Key, to| self.scan(Bound::Excluded(&from), &to);
                [Box::new(after(live, run(end, 0))), Box::new(after(periodic, Key::Periodic(end)))]
            }
            Order::Newest => {
                let before = last.unwrap_or(end);
                let live = self.scan_back(&run(first, 0), &run(before, 0));
                [Box::new(live), Box::new(self.scan_back(&Key::Periodic(first), &Key::Periodic(before)))]
            }
        };
        let job = |row: Result<(Key, Row), BaseError>| match row {
            Ok((Key::Active(run), _)) => Some(Ok(run.job)),
            Ok((Key::Periodic(job), _)) => Some(Ok(job)),
            Ok(_) => None,
            Err(error) => Some(Err(error)),
        };
        let (mut live, mut periodic) = (live.filter_map(job).peekable(), periodic.filter_map(job).peekable());
        let mut last = None;
        std::iter::from_fn(move || {
            loop {
                let is_live = match (live.peek(), periodic.peek(), order) {
                    (Some(Ok(one)), Some(Ok(other)), Order::Oldest) => one <= other,
                    (Some(Ok(one)), Some(Ok(other)), Order::Newest) => one >= other,
                    (one, other, _) => other.is_none() || matches!(one, Some(Err(_))),
                };
                let next = if is_live { live.next() } else { periodic.next() }?;
                // A job can have several active runs, so skip duplicates.
                if next.as_ref().ok() != last.as_ref() || next.is_err() {
                    last = next.as_ref().ok().copied();
                    return Some(next);
                }
            }
        })
    }
}
