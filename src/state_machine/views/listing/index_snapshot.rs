//! Captures the part of the in-memory indexes that one page of a listing needs, for use with a row snapshot
//! of the same moment. Writers are blocked during the capture, so its size is bounded.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use raftsman_domain::{JobId, NodeGroup, RunId};

use super::cursor::ListCursor;
use super::filter::JobFilter;
use super::jobs::{JobListRequest, Queue};
use crate::index::active::{Indexes, Waiter};
use crate::rules::job_view::JobState;
use crate::rules::runs::Order;
use crate::tables::secondary_index::IdSet;
use crate::tables::state::Tables;

/// The maximum number of queue entries, or of jobs per state, in a snapshot.
const SNAPSHOT_ENTRIES_MAX: usize = 2_000;
/// A search for retries passes over idle schedules. It keeps one in this many as a cursor, which bounds the capture.
const OCCURRENCE_STRIDE: usize = 100;

/// The index data for one page of a listing.
#[derive(Clone, Debug, Default)]
pub struct ListSnapshot {
    /// The next entries of the queue.
    pub(super) next: Vec<(ListCursor, Waiter)>,
    /// Whether `next` reaches the end of the queue.
    pub(super) reaches_end: bool,
    /// The number of entries on all pages, if it is known.
    pub total: Option<u64>,
    /// For each requested state, the jobs that have a run in that state. A state with too many jobs is
    /// omitted.
    pub(super) live: BTreeMap<JobState, Arc<IdSet>>,
    /// The jobs that the requested TaskTracker is executing.
    pub(super) on_tracker: Arc<IdSet>,
}

impl Tables {
    /// Captures the index data that [`crate::Rows::list`] needs for this request.
    pub fn list_snapshot(&self, list: &JobListRequest) -> ListSnapshot {
        if list.queue == Queue::Jobs {
            return self.jobs_snapshot(&list.filter);
        }
        let mut next = queue_entries(self.indexes(), list);
        let limit = if list.filter.matches_all() {
            list.cursor_and_limit().1.clamp(1, SNAPSHOT_ENTRIES_MAX)
        } else {
            SNAPSHOT_ENTRIES_MAX
        };
        let entries: Vec<_> = next.by_ref().take(limit).collect();
        let reaches_end = next.next().is_none();
        ListSnapshot { next: entries, reaches_end, total: self.total(list), ..ListSnapshot::default() }
    }

    fn jobs_snapshot(&self, filter: &JobFilter) -> ListSnapshot {
        let indexes = self.indexes();
        let mut live = BTreeMap::new();
        for state in &filter.states {
            let jobs: Option<Vec<JobId>> = match state {
                JobState::Executing => {
                    let parents = indexes.workflows().parents().values().flatten().map(|run| run.job);
                    collect_if_few(indexes.executing_after(None).map(|(_, run)| run.job).chain(parents))
                }
                JobState::Ready => collect_if_few(indexes.ready_groups().flat_map(|(_, ready)| {
                    ready.kinds().flat_map(|(_, ranks)| ranks.iter().map(|(_, _, run)| run.job))
                })),
                // A periodic job without a run also counts as waiting, even while its next occurrence is not
                // planned yet.
                JobState::Waiting => collect_if_few(
                    indexes
                        .waiting_after(None)
                        .map(|(_, _, waiter)| waiter.job())
                        .chain(indexes.needs_plan())
                        .chain(indexes.on_demand())
                        .chain(indexes.calendars().idle()),
                ),
                JobState::Suspended | JobState::Ended(_) => None,
            };
            live.extend(jobs.map(|jobs| (*state, to_id_set(jobs))));
        }
        let executions = filter.tracker.iter().flat_map(|tracker| {
            let sessions = indexes.sessions().filter(move |(_, (_, identity))| identity == tracker);
            sessions.flat_map(|(session, _)| indexes.executions_of(session))
        });
        let on_tracker = executions.filter_map(|execution| Some(indexes.execution(execution)?.0.job));
        ListSnapshot { live, on_tracker: to_id_set(on_tracker.collect()), ..ListSnapshot::default() }
    }

    fn total(&self, list: &JobListRequest) -> Option<u64> {
        let group = list.filter.node_group.as_ref();
        let indexes = self.indexes();
        // The counters include children, so they apply to top-level jobs only if the queue has no child. Children
        // expire before their root, so only those of a deleted workflow can be counted by mistake.
        let has_finished_workflows = list.queue == Queue::Finished && self.meta().extension.owned_trees > 0;
        let may_have_children = has_finished_workflows || indexes.workflows().has_children();
        let hides_children = list.filter.top_level_only && may_have_children;
        if hides_children || !list.filter.filters_only_by_group_and_level() {
            return None;
        }
        match (list.queue, group) {
            (Queue::Waiting, None) => Some(indexes.waiting() as u64),
            (Queue::Ready, None) => Some(indexes.ready_groups().map(|(_, ready)| ready.len() as u64).sum()),
            (Queue::Ready, Some(group)) => Some(indexes.ready(group).map_or(0, |ready| ready.len() as u64)),
            (Queue::Executing, None) => {
                let parents: usize = indexes.workflows().parents().values().map(BTreeSet::len).sum();
                Some((indexes.executing() + parents) as u64)
            }
            (Queue::Executing, Some(group)) => Some(indexes.group(group).executing),
            (Queue::Finished, group) => Some(self.retained_runs.total(group)),
            (Queue::Jobs | Queue::Cron | Queue::Repeat | Queue::Dead, _) | (Queue::Waiting, Some(_)) => None,
        }
    }
}

/// Collects the jobs, or returns `None` if there are too many for a snapshot.
fn collect_if_few(jobs: impl Iterator<Item = JobId>) -> Option<Vec<JobId>> {
    let jobs: Vec<JobId> = jobs.take(SNAPSHOT_ENTRIES_MAX + 1).collect();
    (jobs.len() <= SNAPSHOT_ENTRIES_MAX).then_some(jobs)
}

fn to_id_set(jobs: Vec<JobId>) -> Arc<IdSet> {
    let mut ids: Vec<u64> = jobs.into_iter().map(JobId::as_u64).collect();
    ids.sort_unstable();
    ids.dedup();
    Arc::new(IdSet::from_sorted(&ids))
}

fn queue_entries<'a>(
    indexes: &'a Indexes,
    list: &'a JobListRequest,
) -> Box<dyn Iterator<Item = (ListCursor, Waiter)> + 'a> {
    let after = list.cursor_and_limit().0;
    match (list.queue, list.order) {
        (Queue::Waiting, _) => {
            let after = match after {
                Some(ListCursor::Waiting(at, priority, waiter)) => Some((*at, *priority, *waiter)),
                Some(_) | None => None,
            };
            let cursor = |(at, priority, waiter)| (ListCursor::Waiting(at, priority, waiter), waiter);
            let stride = if list.filter.retrying { OCCURRENCE_STRIDE } else { 1 };
            let entries = indexes.waiting_after(after).map(cursor).enumerate();
            Box::new(entries.filter_map(move |(position, entry)| {
                (matches!(entry.1, Waiter::Run(_)) || position.is_multiple_of(stride)).then_some(entry)
            }))
        }
        (Queue::Ready, _) => Box::new(ready_entries(indexes, list, after)),
        (Queue::Executing, order) => executing_entries(indexes, order, after),
        (Queue::Jobs | Queue::Cron | Queue::Repeat | Queue::Finished | Queue::Dead, _) => {
            Box::new(std::iter::empty())
        }
    }
}

/// Iterates over the executing queue. A workflow starts before its children, so workflows count as the oldest entries.
fn executing_entries<'a>(
    indexes: &'a Indexes,
    order: Order,
    after: Option<&'a ListCursor>,
) -> Box<dyn Iterator<Item = (ListCursor, Waiter)> + 'a> {
    let (last_parent, last_execution) = match after {
        Some(ListCursor::Parent(group, run)) => (Some((group, *run)), None),
        Some(ListCursor::Executing(execution)) => (None, Some(*execution)),
        Some(_) | None => (None, None),
    };
    let first_group = last_parent.map_or(Bound::Unbounded, |(group, _)| Bound::Included(group));
    let groups = indexes.workflows().parents().range::<NodeGroup, _>(rest(order, first_group));
    let parents = groups.flat_map(move |(group, runs)| {
        let last = last_parent
            .filter(|(of, _)| *of == group)
            .map_or(Bound::Unbounded, |(_, run)| Bound::Excluded(run));
        let runs = runs.range::<RunId, _>(rest(order, last));
        runs.map(move |run| (ListCursor::Parent(group.clone(), *run), Waiter::Run(*run)))
    });
    let entry = |(execution, run)| (ListCursor::Executing(execution), Waiter::Run(run));
    match order {
        Order::Oldest if last_execution.is_some() => {
            Box::new(indexes.executing_after(last_execution).map(entry))
        }
        Order::Oldest => Box::new(parents.chain(indexes.executing_after(None).map(entry))),
        Order::Newest if last_parent.is_some() => Box::new(parents.rev()),
        Order::Newest => Box::new(indexes.executing_before(last_execution).map(entry).chain(parents.rev())),
    }
}

/// Returns the range of the keys that a listing reaches from `start` on.
fn rest<T>(order: Order, start: Bound<T>) -> (Bound<T>, Bound<T>) {
    match order {
        Order::Oldest => (start, Bound::Unbounded),
        Order::Newest => (Bound::Unbounded, start),
    }
}

/// Iterates over the ready runs group by group, in dispatch order.
fn ready_entries<'a>(
    indexes: &'a Indexes,
    list: &'a JobListRequest,
    after: Option<&ListCursor>,
) -> impl Iterator<Item = (ListCursor, Waiter)> + use<'a> {
    let cursor =
        if let Some(ListCursor::Ready(group, rank)) = after { Some((group.clone(), *rank)) } else { None };
    let only = list.filter.node_group.as_ref();
    let first = cursor.as_ref().map(|(group, _)| group).max(only).cloned();
    let groups =
        indexes.ready_from(first.as_ref()).take_while(move |group| only.is_none_or(|only| only == *group));
    groups.flat_map(move |group: &'a NodeGroup| {
        // The cursor applies only to the first group, and only if that group still has ready runs.
        let after = cursor.as_ref().filter(|(cursor_group, _)| cursor_group == group).map(|(_, rank)| *rank);
        let ready = indexes.ready_after(group, after);
        ready.map(|rank| (ListCursor::Ready(group.clone(), rank), Waiter::Run(rank.2)))
    })
}
