//! Finds out whether the leader may delay the ticks of a burst, in which more occurrences are due than one tick settles.
//!
//! The answer uses no disk read. It depends on which rows this replica has seen, so `apply` must never use it.

use std::collections::BTreeMap;

use raftsman_domain::{JobId, JobSpec, Millis, MisfirePolicy, NodeGroup, Timestamp};

use super::state::Tables;
use crate::index::active::Waiter;
use crate::schema::key::Key;
use crate::schema::level::URL_JOBS;
use crate::schema::limits::{BURST_DELAY_MAX, DUE_PER_ENTRY_MAX};
use crate::schema::row::Row;

/// Due occurrences that lose nothing if they are settled up to [`BURST_DELAY_MAX`] late.
#[derive(Debug, PartialEq, Eq)]
pub struct Burst {
    /// When the first occurrence was due.
    pub due: Timestamp,
    pub occurrences: usize,
    /// Each node group with the best priority and the due time of its occurrences.
    pub node_groups: Vec<(NodeGroup, (i32, Timestamp))>,
    /// When the next run or occurrence outside the burst is due.
    pub next_due: Option<Timestamp>,
}

/// Whether settling a run or occurrence of this job late can skip it or make it a misfire.
fn is_time_critical(spec: &JobSpec) -> bool {
    // The second half is a reserve for a failover.
    let tolerance_min = Millis::new(2 * BURST_DELAY_MAX.get());
    let skips_misfires = matches!(spec.misfire, MisfirePolicy::Skip | MisfirePolicy::CatchUp(0));
    spec.start_deadline.is_some() || skips_misfires || spec.misfire_after < tolerance_min
}

/// The periodic jobs whose occurrences are known to be able to wait, with their priorities. A job is unknown from the start
/// of the process until a command writes its row or reads it from disk.
#[derive(Debug, Default)]
pub(crate) struct DeferrableJobs(BTreeMap<JobId, i32>);

impl DeferrableJobs {
    pub(super) fn observe(&mut self, key: &Key, row: Option<&Row>) {
        let Key::Job(id) = key else { return };
        // A routed job or a workflow may need TaskTrackers that the rest of the burst leaves idle.
        let can_wait = |spec: &JobSpec| {
            spec.is_periodic()
                && !is_time_critical(spec)
                && spec.extension.route.is_none()
                && !spec.is_workflow()
        };
        match row {
            Some(Row::Job(job)) if can_wait(&job.spec) => self.0.insert(*id, job.spec.priority),
            Some(_) | None => self.0.remove(id),
        };
    }

    pub(super) fn forget(&mut self, from: &Key, to: &Key) {
        let (Key::Job(from), Key::Job(to)) = (from, to) else { return };
        for job in Vec::from_iter(self.0.range(from..to.max(from)).map(|(job, _)| *job)) {
            self.0.remove(&job);
        }
    }
}

impl Tables {
    /// Whether the node group still has a waiting run or occurrence that is due at `due` or earlier.
    pub fn has_waiting_until(&self, group: &NodeGroup, due: Timestamp) -> bool {
        self.indexes.waiting_index().first_of(group).is_some_and(|first| first <= due)
    }

    /// Returns the node groups and due times of the bursts that an earlier leader may have delayed.
    pub fn unfinished_bursts(&self) -> BTreeMap<NodeGroup, Timestamp> {
        let (now, indexes) = (self.meta.now, &self.indexes);
        // Lower levels have no `Overtake`, and a single tick needs none.
        if self.meta.feature_level < URL_JOBS || indexes.due(now).nth(DUE_PER_ENTRY_MAX - 1).is_none() {
            return BTreeMap::new();
        }
        let mut bursts = BTreeMap::new();
        for (group, first, mut entries) in indexes.waiting_index().due_queues(now) {
            if !indexes.gates().has_gates(group)
                && matches!(entries.next(), Some((_, _, Waiter::Occurrence(_))))
            {
                bursts.insert(group.clone(), first);
            }
        }
        bursts
    }

    /// Returns the waiting occurrences that are due, unless anything would suffer if they were settled later, or one of their
    /// node groups has fewer than `ready_min` ready runs.
    pub fn deferrable_burst(&self, ready_min: usize) -> Option<Burst> {
        let (now, indexes) = (self.meta.now, &self.indexes);
        // Lower levels have no `Overtake`.
        if self.meta.feature_level < URL_JOBS {
            return None;
        }
        let mut burst = Burst { due: now, occurrences: 0, node_groups: Vec::new(), next_due: None };
        for (group, first, entries) in indexes.waiting_index().due_queues(now) {
            // A run that overtakes the burst could break the order of a gate.
            if indexes.ready(group).is_none_or(|ready| ready.len() < ready_min)
                || indexes.gates().has_gates(group)
            {
                return None;
            }
            let mut best_priority = i32::MAX;
            for (at, _, waiter) in entries.take_while(|(at, _, _)| *at <= now) {
                if at != first || !matches!(waiter, Waiter::Occurrence(_)) {
                    return None;
                }
                best_priority = best_priority.min(*self.deferrable_jobs.0.get(&waiter.job())?);
                burst.occurrences += 1;
            }
            burst.due = burst.due.min(first);
            burst.node_groups.push((group.clone(), (best_priority, first)));
        }
        if burst.occurrences == 0 {
            return None;
        }
        burst.next_due = indexes.waiting_index().first_later_than(now);
        Some(burst)
    }
}
