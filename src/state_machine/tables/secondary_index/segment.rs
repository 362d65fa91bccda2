//! The keys of the secondary index, and the segments that list the jobs that have or had each key.
//!
//! The index may have false positives but no false negatives: a job stays listed under a key that no longer
//! applies, and a query checks each candidate's row. Adding a key therefore never needs the previous row.
//!
//! Finished runs are listed by end time. For them, the index holds the times at which runs of a node group
//! finished in each final state, and separately those of the runs that may be open failures.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use raftsman_domain::{Identity, NodeGroup, RunId, TaskId, Timestamp};
use xxhash_rust::xxh3::xxh3_64;

use crate::collections::id_set::IdSet;
use crate::schema::key::Key;
use crate::schema::row::{FinalState, HistoryRow};
use crate::tables::base_store::{BaseError, BaseStore};
use crate::tables::state::read_key;

/// Task ids are as numerous as jobs, so they are hashed into this many buckets.
const TASK_BUCKETS: u64 = 1_024;
/// Purged jobs are removed from the index in a batch once there are this many.
const PURGED_JOBS_MAX: usize = 4_096;
/// Purged id ranges are removed from the index in a batch once there are this many.
const PURGED_RANGES_MAX: usize = 16;
const HOUR_MS: u64 = 3_600_000;

/// A property by which jobs can be looked up.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum IndexKey {
    Group(NodeGroup),
    /// A hash bucket of task ids; see [`IndexKey::of_task`].
    Task(u64),
    Suspended,
    /// The job is a one-shot job that a restore holds, or whose notification policy has a time limit.
    Watched,
    /// The job is periodic.
    Periodic,
    /// The job was periodic. The time and final state of its last run, if it had one, are not indexed and
    /// must be read from that run.
    WasPeriodic,
    /// The final state of the job's last run, unless the job is periodic. The next two variants also describe
    /// that run.
    Ended(FinalStateKind),
    Tracker(Identity),
    /// The hour in which the run finished; see [`IndexKey::hour`].
    Hour(u64),
}

/// A final state without its details.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum FinalStateKind {
    Succeeded,
    Failed,
    Dead,
    Cancelled,
    Skipped,
}

impl FinalStateKind {
    const ALL: [FinalStateKind; 5] = [
        FinalStateKind::Succeeded,
        FinalStateKind::Failed,
        FinalStateKind::Dead,
        FinalStateKind::Cancelled,
        FinalStateKind::Skipped,
    ];
}

/// A property by which finished runs can be looked up.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum EndKey {
    State(FinalStateKind),
    /// The run has this final state and may be an open failure. Few cancelled or skipped runs are.
    Failure(FinalStateKind),
}

impl EndKey {
    const FIRST: EndKey = EndKey::State(FinalStateKind::Succeeded);
    const LAST: EndKey = EndKey::Failure(FinalStateKind::Skipped);

    fn bit(self) -> u16 {
        match self {
            EndKey::State(state) => 1 << state as usize,
            EndKey::Failure(state) => 1 << (FinalStateKind::ALL.len() + state as usize),
        }
    }
}

/// A set of [`EndKey`]s.
#[derive(Clone, Copy, Default)]
pub(super) struct EndKeySet(u16);

impl EndKeySet {
    /// The keys of a successful run.
    pub(super) const SUCCESS: EndKeySet = EndKeySet(1 << FinalStateKind::Succeeded as usize);

    pub(super) fn of(row: &HistoryRow) -> EndKeySet {
        let state = row.final_state.into();
        let failure = if row.may_be_open_failure() { EndKey::Failure(state).bit() } else { 0 };
        EndKeySet(EndKey::State(state).bit() | failure)
    }

    pub(super) fn union(sets: impl Iterator<Item = EndKeySet>) -> EndKeySet {
        EndKeySet(sets.fold(0, |all, set| all | set.0))
    }

    pub(super) fn iter(self) -> impl Iterator<Item = EndKey> {
        let all =
            FinalStateKind::ALL.into_iter().flat_map(|state| [EndKey::State(state), EndKey::Failure(state)]);
        all.filter(move |key| self.0 & key.bit() != 0)
    }
}

impl From<FinalState> for FinalStateKind {
    fn from(state: FinalState) -> FinalStateKind {
        match state {
            FinalState::Succeeded => FinalStateKind::Succeeded,
            FinalState::Failed => FinalStateKind::Failed,
            FinalState::Dead => FinalStateKind::Dead,
            FinalState::Cancelled => FinalStateKind::Cancelled,
            FinalState::Skipped { .. } => FinalStateKind::Skipped,
        }
    }
}

impl IndexKey {
    pub(crate) fn of_task(task: &TaskId) -> IndexKey {
        IndexKey::Task(xxh3_64(task.as_str().as_bytes()) % TASK_BUCKETS)
    }

    pub(crate) fn hour(at: Timestamp) -> IndexKey {
        IndexKey::Hour(at.as_millis() / HOUR_MS)
    }
}

/// An inverted index from index keys to job ids, for one write buffer or for the disk.
#[derive(Clone, Debug, Default)]
pub(crate) struct IndexSegment {
    pub(super) jobs: BTreeMap<IndexKey, Arc<IdSet>>,
    /// The times, in milliseconds, at which runs of a node group finished with each key.
    pub(super) ends: BTreeMap<(NodeGroup, EndKey), Arc<IdSet>>,
    /// Purged jobs that have not been removed from the sets yet.
    pub(super) purged_jobs: Vec<u64>,
    /// Purged half-open id ranges that have not been removed from the sets yet.
    pub(super) purged_ranges: Vec<(u64, u64)>,
    /// Node groups with purged runs whose end times have not been removed from the sets yet.
    pub(super) purged_groups: BTreeSet<NodeGroup>,
}

impl IndexSegment {
    pub(crate) fn get(&self, index_key: &IndexKey) -> Option<&Arc<IdSet>> {
        self.jobs.get(index_key)
    }

    /// Returns the job sets of the keys from `from` to `to`, inclusive.
    pub(crate) fn between(&self, from: IndexKey, to: IndexKey) -> impl Iterator<Item = &Arc<IdSet>> {
        let is_some = from <= to;
        is_some.then(|| self.jobs.range(from..=to)).into_iter().flatten().map(|(_, jobs)| jobs)
    }

    /// Returns the times at which runs finished with one of these keys, for one node group or for all.
    pub(crate) fn ends(&self, only: Option<&NodeGroup>, keys: &[EndKey]) -> Vec<(&NodeGroup, &Arc<IdSet>)> {
        let Some(group) = only else {
            let wanted = self.ends.iter().filter(|((_, key), _)| keys.contains(key));
            return wanted.map(|((group, _), times)| (group, times)).collect();
        };
        let of_group = |key: &EndKey| self.ends.get_key_value(&(group.clone(), *key));
        keys.iter().filter_map(of_group).map(|((group, _), times)| (group, times)).collect()
    }

    /// Merges a newer segment into this one.
    pub(super) fn merge(&mut self, newer: &IndexSegment) {
        for (index_key, jobs) in &newer.jobs {
            Arc::make_mut(self.jobs.entry(index_key.clone()).or_default()).add_all(jobs);
        }
        for (ended, times) in &newer.ends {
            Arc::make_mut(self.ends.entry(ended.clone()).or_default()).add_all(times);
        }
        self.purged_jobs.extend(&newer.purged_jobs);
        self.purged_ranges.extend(&newer.purged_ranges);
        self.purged_groups.extend(newer.purged_groups.iter().cloned());
    }

    /// Once enough jobs were purged, removes them from the sets, together with the end times before each
    /// group's first run on disk.
    pub(super) fn remove_purged(&mut self, base: &dyn BaseStore) -> Result<(), BaseError> {
        if self.purged_jobs.len() < PURGED_JOBS_MAX && self.purged_ranges.len() < PURGED_RANGES_MAX {
            return Ok(());
        }
        let mut ranges = std::mem::take(&mut self.purged_ranges);
        ranges.extend(
            std::mem::take(&mut self.purged_jobs).into_iter().map(|job| (job, job.saturating_add(1))),
        );
        ranges.sort_unstable();
        ranges.dedup_by(|(from, to), (_, end)| {
            let touches = *from <= *end;
            if touches {
                *end = (*end).max(*to);
            }
            touches
        });
        self.jobs.values_mut().for_each(|jobs| Arc::make_mut(jobs).remove_between(&ranges));
        self.jobs.retain(|_, jobs| !jobs.is_empty());
        for group in std::mem::take(&mut self.purged_groups) {
            self.remove_purged_end_times(base, &group)?;
        }
        self.ends.retain(|_, times| !times.is_empty());
        Ok(())
    }

    fn remove_purged_end_times(&mut self, base: &dyn BaseStore, group: &NodeGroup) -> Result<(), BaseError> {
        let all = (group.clone(), EndKey::FIRST)..=(group.clone(), EndKey::LAST);
        let known = self.ends.range(all.clone());
        let Some(since) = known.filter_map(|(_, times)| times.ceiling(0)).min() else { return Ok(()) };
        // Start at the oldest indexed time, to avoid scanning the tombstones of earlier deletions.
        let end = |at| Key::Finished(group.clone(), at, RunId::default()).to_bytes();
        let first = base.scan(&end(Timestamp::from_millis(since)), &end(Timestamp::MAX), 1)?;
        let first = match first.first().map(|(key, _)| read_key(key)).transpose()? {
            Some(Key::Finished(_, at, _)) => at.as_millis(),
            Some(_) | None => u64::MAX,
        };
        for (_, times) in self.ends.range_mut(all) {
            Arc::make_mut(times).remove_between(&[(0, first)]);
        }
        Ok(())
    }
}
