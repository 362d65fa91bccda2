//! Uses the secondary index to narrow a job listing to candidates: all matching jobs, and possibly a few
//! others.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::sync::Arc;

use raftsman_domain::JobId;

use super::filter::JobFilter;
use super::index_snapshot::ListSnapshot;
use crate::rules::job_view::JobState;
use crate::rules::runs::Order;
use crate::tables::secondary_index::{FinalStateKind, IdSet, IndexKey, IndexSegment};

/// The intersection of one id set for each indexed condition of the filter.
pub(super) struct Candidates {
    all_of: Vec<IdUnion>,
    order: Order,
}

/// The union of several id sets, iterated in list order with a k-way merge.
pub(super) struct IdUnion {
    sets: Vec<Arc<IdSet>>,
    /// A min-heap of the next element of each set.
    heads: BinaryHeap<Reverse<(SortKey, usize)>>,
    order: Order,
}

/// A job id, transformed so that it increases in list order.
type SortKey = u64;

fn to_sort_key(job: u64, order: Order) -> SortKey {
    match order {
        Order::Oldest => job,
        Order::Newest => !job,
    }
}

impl Candidates {
    /// Returns `None` if the filter has no indexed condition. The listing must then scan all jobs.
    pub(super) fn new(
        index_keys: &[&IndexSegment],
        filter: &JobFilter,
        snapshot: &ListSnapshot,
        order: Order,
    ) -> Option<Candidates> {
        let find = |wanted: &[IndexKey]| -> Vec<Arc<IdSet>> {
            index_keys
                .iter()
                .flat_map(|index_keys| wanted.iter().filter_map(|key| index_keys.get(key).cloned()))
                .collect()
        };
        let mut all_of = Vec::new();
        if let Some(group) = &filter.node_group {
            all_of.push(find(&[IndexKey::Group(group.clone())]));
        }
        if let Some(task) = &filter.task_id {
            all_of.push(find(&[IndexKey::of_task(task)]));
        }
        if let Some(tracker) = &filter.tracker {
            let mut sets =
                find(&[IndexKey::Tracker(tracker.clone()), IndexKey::Periodic, IndexKey::WasPeriodic]);
            sets.push(Arc::clone(&snapshot.on_tracker));
            all_of.push(sets);
        }
        if !filter.ended.is_unbounded() {
            let (from, to) = (filter.ended.from.unwrap_or_default(), filter.ended.to);
            let last = to.map_or(IndexKey::Hour(u64::MAX), IndexKey::hour);
            let hours = index_keys
                .iter()
                .flat_map(|index_keys| index_keys.between(IndexKey::hour(from), last.clone()).cloned());
            all_of.push(hours.chain(find(&[IndexKey::WasPeriodic])).collect());
        }
        if !filter.states.is_empty() {
            let sets = filter.states.iter().map(|state| match state {
                JobState::Ended(final_state) => {
                    Some(find(&[IndexKey::Ended(FinalStateKind::from(*final_state)), IndexKey::WasPeriodic]))
                }
                JobState::Suspended => Some(find(&[IndexKey::Suspended])),
                JobState::Waiting | JobState::Ready | JobState::Executing => {
                    snapshot.live.get(state).map(|jobs| vec![Arc::clone(jobs)])
                }
            });
            // Skip this condition if a requested state had too many active jobs for the snapshot.
            all_of.extend(sets.collect::<Option<Vec<_>>>().map(|sets| sets.concat()));
        }
        let all_of: Vec<IdUnion> = all_of.into_iter().map(|sets| IdUnion::new(sets, order)).collect();
        (!all_of.is_empty()).then_some(Candidates { all_of, order })
    }

    /// Iterates over the candidates that follow `last`.
    pub(super) fn after(mut self, last: Option<JobId>) -> impl Iterator<Item = JobId> {
        let order = self.order;
        let mut next = last.map_or(Some(0), |job| to_sort_key(job.as_u64(), order).checked_add(1));
        std::iter::from_fn(move || {
            let found = self.seek(next?)?;
            next = found.checked_add(1);
            Some(JobId::from_u64(to_sort_key(found, order)))
        })
    }

    /// Returns the first id at or after `sort_key` that is in all sets.
    fn seek(&mut self, mut sort_key: SortKey) -> Option<SortKey> {
        loop {
            let from = sort_key;
            for id_union in &mut self.all_of {
                sort_key = id_union.seek(sort_key)?;
            }
            if sort_key == from {
                return Some(sort_key);
            }
        }
    }
}

impl IdUnion {
    pub(super) fn new(sets: Vec<Arc<IdSet>>, order: Order) -> IdUnion {
        let first = |(index, set)| Some(Reverse((seek_in(set, 0, order)?, index)));
        let heads = sets.iter().map(Arc::as_ref).enumerate().filter_map(|(index, set)| first((index, set)));
        IdUnion { heads: heads.collect(), sets, order }
    }

    /// Iterates over the union from `first` on, without duplicates.
    pub(super) fn iter_from(mut self, first: u64) -> impl Iterator<Item = u64> {
        let order = self.order;
        let mut next = Some(to_sort_key(first, order));
        std::iter::from_fn(move || {
            let found = self.seek(next?)?;
            next = found.checked_add(1);
            Some(to_sort_key(found, order))
        })
    }

    /// Returns the first id at or after `sort_key`, which must not decrease between calls.
    pub(super) fn seek(&mut self, sort_key: SortKey) -> Option<SortKey> {
        loop {
            let Reverse((head, index)) = *self.heads.peek()?;
            if head >= sort_key {
                return Some(head);
            }
            self.heads.pop();
            let next = seek_in(&self.sets[index], sort_key, self.order);
            self.heads.extend(next.map(|next| Reverse((next, index))));
        }
    }
}

fn seek_in(set: &IdSet, sort_key: SortKey, order: Order) -> Option<SortKey> {
    match order {
        Order::Oldest => set.ceiling(sort_key),
        Order::Newest => set.floor(to_sort_key(sort_key, order)).map(|job| to_sort_key(job, order)),
    }
}
