//! The index of waiting runs and occurrences, in the order in which they become due: by time, priority and
//! id. Each node group has its own queue, so that groups can take turns. The order of the cluster merges them.
//!
//! There may be ten million entries, nearly all of them the first run of a job. Those are stored by job id
//! alone in a dense set, which takes a third of the memory.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap, VecDeque};
use std::ops::Bound;

use raftsman_domain::{JobId, NodeGroup, Position, RunId, Timestamp};

use super::active::Waiter;
use crate::collections::dense_set::DenseSet;

/// An entry of the index: the due time, the priority, and the run or occurrence.
pub(crate) type WaitingEntry = (Timestamp, i32, Waiter);

/// The first run of a job: its due time, its priority and its job.
pub(crate) type FirstRun = (Timestamp, i32, JobId);

#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct WaitingIndex {
    /// No queue is empty.
    queues: BTreeMap<NodeGroup, Queue>,
    /// The first entry of each queue.
    heads: BTreeMap<WaitingEntry, NodeGroup>,
}

impl WaitingIndex {
    pub(crate) fn len(&self) -> usize {
        self.queues.values().map(Queue::len).sum()
    }

    pub(crate) fn insert(&mut self, group: &NodeGroup, entry: WaitingEntry) {
        self.change(group, |queue| queue.insert(entry));
    }

    /// Inserts many first runs at once, which is faster than inserting them one by one.
    pub(crate) fn insert_first_runs(&mut self, group: &NodeGroup, runs: Vec<FirstRun>) {
        self.change(group, |queue| queue.insert_first_runs(runs));
    }

    pub(crate) fn remove(&mut self, group: &NodeGroup, entry: WaitingEntry) {
        self.change(group, |queue| queue.remove(entry));
    }

    fn change(&mut self, group: &NodeGroup, change: impl FnOnce(&mut Queue)) {
        let queue = self.queues.entry(group.clone()).or_default();
        let old = queue.after(None).next();
        change(queue);
        let new = queue.after(None).next();
        if new.is_none() {
            self.queues.remove(group);
        }
        if old != new {
            if let Some(old) = old {
                self.heads.remove(&old);
            }
            self.heads.extend(new.map(|new| (new, group.clone())));
        }
    }

    pub(crate) fn first(&self) -> Option<WaitingEntry> {
        self.heads.keys().next().copied()
    }

    /// Iterates in order over all entries, or over those after `after`. A queue is opened only when its head is reached.
    pub(crate) fn after(&self, after: Option<WaitingEntry>) -> impl Iterator<Item = WaitingEntry> {
        let mut unopened = self.heads.iter().peekable();
        let (mut open, mut next) = (Vec::new(), BinaryHeap::<Reverse<(WaitingEntry, usize)>>::new());
        std::iter::from_fn(move || {
            while let Some((_, group)) =
                unopened.next_if(|(head, _)| next.peek().is_none_or(|next| **head < next.0.0))
            {
                let mut entries = self.queues[group].after(after);
                next.extend(entries.next().map(|entry| Reverse((entry, open.len()))));
                open.push(entries);
            }
            let Reverse((entry, queue)) = next.pop()?;
            next.extend(open[queue].next().map(|entry| Reverse((entry, queue))));
            Some(entry)
        })
    }

    /// The node groups whose first entry is due at `now`, each with the time of that entry and with all its entries.
    pub(crate) fn due_queues(
        &self,
        now: Timestamp,
    ) -> impl Iterator<Item = (&NodeGroup, Timestamp, impl Iterator<Item = WaitingEntry>)> {
        let heads = self.heads.iter().take_while(move |((at, _, _), _)| *at <= now);
        heads.map(move |((at, _, _), group)| (group, *at, self.queues[group].after(None)))
    }

    /// Returns what is due at `now`, one node group after another. In a group with a burst, it starts after the burst's time.
    pub(crate) fn due_outside<'a>(
        &'a self,
        bursts: &'a BTreeMap<NodeGroup, Timestamp>,
        now: Timestamp,
    ) -> impl Iterator<Item = Waiter> + 'a {
        let heads = self.heads.iter().take_while(move |((at, _, _), _)| *at <= now);
        heads.flat_map(move |(_, group)| {
            let entries = self.queues[group].after(bursts.get(group).copied().map(last_entry_at));
            entries.take_while(move |(at, _, _)| *at <= now).map(|(_, _, waiter)| waiter)
        })
    }

    /// The time of the node group's first entry.
    pub(crate) fn first_of(&self, group: &NodeGroup) -> Option<Timestamp> {
        self.queues.get(group)?.after(None).next().map(|(at, _, _)| at)
    }

    /// The time of the first entry that is not due at `now`.
    pub(crate) fn first_later_than(&self, now: Timestamp) -> Option<Timestamp> {
        self.after(Some(last_entry_at(now))).next().map(|(at, _, _)| at)
    }

    /// Returns up to `limit` entries that are due at `now`. If all of them fit, they are in order. Otherwise the groups take
    /// turns, each in its own order.
    pub(crate) fn due_in_turns(&self, now: Timestamp, limit: usize) -> Vec<WaitingEntry> {
        let is_due = |(at, _, _): &WaitingEntry| *at <= now;
        let mut due: Vec<_> = self.after(None).take_while(is_due).take(limit + 1).collect();
        if due.len() <= limit {
            return due;
        }
        due.clear();
        let groups = self.heads.iter().take_while(|(head, _)| is_due(head)).take(limit);
        let mut turns: VecDeque<_> = groups.map(|(_, group)| self.queues[group].after(None)).collect();
        while due.len() < limit
            && let Some(mut entries) = turns.pop_front()
        {
            if let Some(entry) = entries.next().filter(is_due) {
                due.push(entry);
                turns.push_back(entries);
            }
        }
        due
    }
}

/// Returns an entry that sorts after all others with this time.
fn last_entry_at(at: Timestamp) -> WaitingEntry {
    (at, i32::MAX, Waiter::Occurrence(JobId(Position::MAX)))
}

/// The entries of one node group.
#[derive(Debug, Default, PartialEq, Eq)]
struct Queue {
    first_runs: DenseSet<FirstRun>,
    others: BTreeSet<WaitingEntry>,
}

impl Queue {
    fn len(&self) -> usize {
        self.first_runs.len() + self.others.len()
    }

    fn insert(&mut self, (at, priority, waiter): WaitingEntry) {
        match waiter {
            Waiter::Run(RunId { job, number: 0 }) => self.first_runs.insert((at, priority, job)),
            Waiter::Run(_) | Waiter::Occurrence(_) => self.others.insert((at, priority, waiter)),
        };
    }

    fn insert_first_runs(&mut self, mut runs: Vec<FirstRun>) {
        runs.extend(self.first_runs.after(None));
        runs.sort();
        self.first_runs = DenseSet::from_sorted(&runs);
    }

    fn remove(&mut self, (at, priority, waiter): WaitingEntry) {
        match waiter {
            Waiter::Run(RunId { job, number: 0 }) => self.first_runs.remove(&(at, priority, job)),
            Waiter::Run(_) | Waiter::Occurrence(_) => self.others.remove(&(at, priority, waiter)),
        };
    }

    /// Iterates in order over all entries, or over those after `after`.
    fn after(&self, after: Option<WaitingEntry>) -> impl Iterator<Item = WaitingEntry> {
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

    fn group(number: u32) -> NodeGroup {
        NodeGroup::new(format!("g{number}")).expect("the name is valid")
    }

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
        let group_of = |(_, _, waiter): &WaitingEntry| group(waiter.job().0.ordinal());
        all.iter().rev().for_each(|entry| waiting.insert(&group_of(entry), *entry));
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
        for entry in &all {
            assert_eq!(waiting.first(), Some(*entry));
            waiting.remove(&group_of(entry), *entry);
        }
        assert_eq!(waiting, WaitingIndex::default());
    }

    #[test]
    fn groups_take_turns_only_if_more_is_due_than_fits() {
        let mut waiting = WaitingIndex::default();
        for (at, number) in [(1, 0), (2, 0), (3, 0), (4, 0), (5, 1), (6, 2), (7, 1), (20, 2), (21, 3)] {
            waiting.insert(
                &group(number),
                (Timestamp::from_millis(at), 0, Waiter::Occurrence(JobId(Position::new(7, 0)))),
            );
        }
        for (limit, expected) in
            [(7, &[1, 2, 3, 4, 5, 6, 7][..]), (6, &[1, 5, 6, 2, 7, 3]), (2, &[1, 5]), (0, &[])]
        {
            let due =
                waiting.due_in_turns(Timestamp::from_millis(10), limit).into_iter().map(|(at, _, _)| at);
            assert!(due.eq(expected.iter().copied().map(Timestamp::from_millis)), "limit {limit}");
        }
    }
}
