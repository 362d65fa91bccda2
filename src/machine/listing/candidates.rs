//! Uses the secondary index to narrow a job listing to candidates: all matching jobs, and possibly a few
//! others.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::sync::Arc;

use super::Order;
use super::filter::JobFilter;
use super::noted::Noted;
use crate::domain::JobId;
use crate::machine::catalogue::{IdSet, Outcome, Sign, Signs};
use crate::machine::job_view::JobState;

/// The intersection of one id set for each indexed condition of the filter.
pub(super) struct Candidates {
    all_of: Vec<AnyOf>,
    order: Order,
}

/// The union of several id sets, iterated in list order with a k-way merge.
pub(super) struct AnyOf {
    sets: Vec<Arc<IdSet>>,
    /// A min-heap of the next element of each set.
    heads: BinaryHeap<Reverse<(Step, usize)>>,
    order: Order,
}

/// A job id, transformed so that it increases in list order.
type Step = u64;

fn step_of(job: u64, order: Order) -> Step {
    match order {
        Order::Oldest => job,
        Order::Newest => !job,
    }
}

impl Candidates {
    /// Returns `None` if the filter has no indexed condition. The listing must then scan all jobs.
    pub(super) fn new(
        signs: &[&Signs],
        filter: &JobFilter,
        noted: &Noted,
        order: Order,
    ) -> Option<Candidates> {
        let find = |wanted: &[Sign]| -> Vec<Arc<IdSet>> {
            signs.iter().flat_map(|signs| wanted.iter().filter_map(|sign| signs.get(sign).cloned())).collect()
        };
        let mut all_of = Vec::new();
        if let Some(group) = &filter.node_group {
            all_of.push(find(&[Sign::Group(group.clone())]));
        }
        if let Some(task) = &filter.task_id {
            all_of.push(find(&[Sign::of_task(task)]));
        }
        if let Some(tracker) = &filter.tracker {
            let mut sets = find(&[Sign::Tracker(tracker.clone()), Sign::Rhythm, Sign::RhythmOver]);
            sets.push(Arc::clone(&noted.on_tracker));
            all_of.push(sets);
        }
        if !filter.ended.is_open() {
            let (from, to) = (filter.ended.from.unwrap_or_default(), filter.ended.to);
            let last = to.map_or(Sign::Hour(u64::MAX), Sign::hour);
            let hours = signs.iter().flat_map(|signs| signs.between(Sign::hour(from), last.clone()).cloned());
            all_of.push(hours.chain(find(&[Sign::RhythmOver])).collect());
        }
        if !filter.states.is_empty() {
            let sets = filter.states.iter().map(|state| match state {
                JobState::Ended(fate) => Some(find(&[Sign::Ended(Outcome::from(*fate)), Sign::RhythmOver])),
                JobState::Suspended => Some(find(&[Sign::Suspended])),
                JobState::Waiting | JobState::Ready | JobState::Executing => {
                    noted.live.get(state).map(|jobs| vec![Arc::clone(jobs)])
                }
            });
            // Skip this condition if a requested state had too many active jobs for the snapshot.
            all_of.extend(sets.collect::<Option<Vec<_>>>().map(|sets| sets.concat()));
        }
        let all_of: Vec<AnyOf> = all_of.into_iter().map(|sets| AnyOf::new(sets, order)).collect();
        (!all_of.is_empty()).then_some(Candidates { all_of, order })
    }

    /// Iterates over the candidates that follow `last`.
    pub(super) fn after(mut self, last: Option<JobId>) -> impl Iterator<Item = JobId> {
        let order = self.order;
        let mut next = last.map_or(Some(0), |job| step_of(job.as_u64(), order).checked_add(1));
        std::iter::from_fn(move || {
            let found = self.next_at(next?)?;
            next = found.checked_add(1);
            Some(JobId::from_u64(step_of(found, order)))
        })
    }

    /// Returns the first id at or after `sort_key` that is in all sets.
    fn next_at(&mut self, mut step: Step) -> Option<Step> {
        loop {
            let from = step;
            for any_of in &mut self.all_of {
                step = any_of.next_at(step)?;
            }
            if step == from {
                return Some(step);
            }
        }
    }
}

impl AnyOf {
    pub(super) fn new(sets: Vec<Arc<IdSet>>, order: Order) -> AnyOf {
        let first = |(place, set)| Some(Reverse((next_in(set, 0, order)?, place)));
        let heads = sets.iter().map(Arc::as_ref).enumerate().filter_map(|(place, set)| first((place, set)));
        AnyOf { heads: heads.collect(), sets, order }
    }

    /// Iterates over the union from `first` on, without duplicates.
    pub(super) fn all_from(mut self, first: u64) -> impl Iterator<Item = u64> {
        let order = self.order;
        let mut next = Some(step_of(first, order));
        std::iter::from_fn(move || {
            let found = self.next_at(next?)?;
            next = found.checked_add(1);
            Some(step_of(found, order))
        })
    }

    fn next_at(&mut self, step: Step) -> Option<Step> {
        loop {
            let Reverse((head, place)) = *self.heads.peek()?;
            if head >= step {
                return Some(head);
            }
            self.heads.pop();
            let next = next_in(&self.sets[place], step, self.order);
            self.heads.extend(next.map(|next| Reverse((next, place))));
        }
    }
}

fn next_in(set: &IdSet, step: Step, order: Order) -> Option<Step> {
    match order {
        Order::Oldest => set.next_at(step),
        Order::Newest => set.last_at(step_of(step, order)).map(|job| step_of(job, order)),
    }
}
