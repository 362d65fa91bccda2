//! The index of waiting runs and occurrences, in the order in which they become due: by time, priority and
//! id.
//!
//! There may be ten million entries, nearly all of them the first run of a job. Those are stored by job id
//! alone in a dense set, which takes a third of the memory.

use std::collections::BTreeSet;
use std::ops::Bound;

use super::active::Waiter;
use crate::domain::{JobId, Position, RunId, Timestamp};
use crate::state_machine::collections::dense_set::DenseSet;

/// An entry of the index: the due time, the priority, and the run or occurrence.
pub(crate) type WaitingEntry = (Timestamp, i32, Waiter);

/// The first run of a job: its due time, its priority and its job.
pub(crate) type FirstRun = (Timestamp, i32, JobId);

#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct WaitingIndex {
    first_runs: DenseSet<FirstRun>,
    others: BTreeSet<WaitingEntry>,
}

impl WaitingIndex {
    pub(crate) fn len(&self) -> usize {
        self.first_runs.len() + self.others.len()
    }

    pub(crate) fn insert(&mut self, (at, priority, waiter): WaitingEntry) {
        match waiter {
            Waiter::Run(RunId { job, number: 0 }) => self.first_runs.insert((at, priority, job)),
            Waiter::Run(_) | Waiter::Occurrence(_) => self.others.insert((at, priority, waiter)),
        };
    }

    /// Inserts many first runs at once, which is faster than inserting them one by one.
    pub(crate) fn insert_first_runs(&mut self, mut runs: Vec<FirstRun>) {
        runs.extend(self.first_runs.after(None));
        runs.sort();
        self.first_runs = DenseSet::from_sorted(&runs);
    }

    pub(crate) fn remove(&mut self, (at, priority, waiter): WaitingEntry) {
        match waiter {
            Waiter::Run(RunId { job, number: 0 }) => self.first_runs.remove(&(at, priority, job)),
            Waiter::Run(_) | Waiter::Occurrence(_) => self.others.remove(&(at, priority, waiter)),
        };
    }

    /// Iterates in order over all entries, or over those after `after`.
    pub(crate) fn after(&self, after: Option<WaitingEntry>) -> impl Iterator<Item = WaitingEntry> {
        let after_run = after.map(|(at, priority, waiter)| {
            let job = match waiter {
                Waiter::Run(run) => run.job,
                // An occurrence sorts after all runs with the same time and priority.
                Waiter::Occurrence(_) => JobId(Position::MAX),
            };
            (at, priority, job)
        });
        let first_runs = self.first_runs.after(after_run);
        let mut first_runs = first_runs
            .map(|(at, priority, job)| (at, priority, Waiter::Run(RunId { job, number: 0 })))
            .peekable();
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        let mut others = self.others.range((from, Bound::Unbounded)).copied().peekable();
        std::iter::from_fn(move || match (first_runs.peek(), others.peek()) {
            (Some(first_run), Some(other)) if other < first_run => others.next(),
            (Some(_), _) => first_runs.next(),
            (None, _) => others.next(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_waiters_share_one_order_and_iteration_resumes_after_each() {
        let mut all = Vec::new();
        for at in 0..3 {
            for priority in [-1, 0] {
                for job in (0..3).map(|ordinal| JobId(Position::new(7, ordinal))) {
                    let run = |number| Waiter::Run(RunId { job, number });
                    let waiters = [run(0), run(1), run(2), Waiter::Occurrence(job)];
                    all.extend(waiters.map(|waiter| (Timestamp::from_millis(at), priority, waiter)));
                }
            }
        }
        let mut waiting = WaitingIndex::default();
        all.iter().rev().for_each(|entry| waiting.insert(*entry));
        all.sort();
        assert_eq!(waiting.len(), all.len());
        assert_eq!(waiting.after(None).collect::<Vec<_>>(), all);
        for (position, entry) in all.iter().enumerate() {
            assert_eq!(
                waiting.after(Some(*entry)).collect::<Vec<_>>(),
                all[position + 1..],
                "after {entry:?}"
            );
        }
        all.iter().for_each(|entry| waiting.remove(*entry));
        assert_eq!(waiting, WaitingIndex::default());
    }
}
