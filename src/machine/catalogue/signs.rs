//! The keys of the secondary index, and the segments that list the jobs that have or had each key.
//!
//! The index may have false positives but no false negatives: a job stays listed under a key that no longer
//! applies, and a query checks each candidate's row. Adding a key therefore never needs the previous row.
//!
//! Finished runs are listed by end time. For them, the index holds the times at which runs of a node group
//! finished in each final state.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use xxhash_rust::xxh3::xxh3_64;

use super::id_set::IdSet;
use crate::domain::{Identity, NodeGroup, RunId, TaskId, Timestamp};
use crate::machine::base::{Base, BaseError};
use crate::machine::key::Key;
use crate::machine::row::Fate;
use crate::machine::tables::read_key;

/// Task ids are as numerous as jobs, so they are hashed into this many buckets.
const TASK_SIGNS: u64 = 1_024;
/// Purged jobs are removed from the index in a batch once there are this many.
const GONE_MAX: usize = 4_096;
/// Purged id ranges are removed from the index in a batch once there are this many.
const CLEARED_MAX: usize = 16;
const HOUR_MS: u64 = 3_600_000;

/// A property by which jobs can be looked up.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::machine) enum Sign {
    Group(NodeGroup),
    /// A hash bucket of task ids; see [`IndexKey::of_task`].
    Task(u64),
    Suspended,
    /// The job is periodic.
    Rhythm,
    /// The job was periodic. The time and final state of its last run, if it had one, are not indexed and
    /// must be read from that run.
    RhythmOver,
    /// The final state of the job's last run, unless the job is periodic. The next two variants also describe
    /// that run.
    Ended(Outcome),
    Tracker(Identity),
    /// The hour in which the run finished; see [`IndexKey::hour`].
    Hour(u64),
}

/// A final state without its details.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::machine) enum Outcome {
    Succeeded,
    Failed,
    Dead,
    Cancelled,
    Skipped,
}

impl Outcome {
    const ALL: [Outcome; 5] =
        [Outcome::Succeeded, Outcome::Failed, Outcome::Dead, Outcome::Cancelled, Outcome::Skipped];
}

/// A set of final states.
#[derive(Clone, Copy, Default)]
pub(super) struct Outcomes([bool; Outcome::ALL.len()]);

impl Outcomes {
    pub(super) fn of(outcomes: impl Iterator<Item = Outcome>) -> Outcomes {
        let mut some = Outcomes::default();
        outcomes.for_each(|outcome| some.0[outcome as usize] = true);
        some
    }

    pub(super) fn iter(self) -> impl Iterator<Item = Outcome> {
        Outcome::ALL.into_iter().filter(move |outcome| self.0[*outcome as usize])
    }
}

impl From<Fate> for Outcome {
    fn from(fate: Fate) -> Outcome {
        match fate {
            Fate::Succeeded => Outcome::Succeeded,
            Fate::Failed => Outcome::Failed,
            Fate::Dead => Outcome::Dead,
            Fate::Cancelled => Outcome::Cancelled,
            Fate::Skipped { .. } => Outcome::Skipped,
        }
    }
}

impl Sign {
    pub(in crate::machine) fn of_task(task: &TaskId) -> Sign {
        Sign::Task(xxh3_64(task.as_str().as_bytes()) % TASK_SIGNS)
    }

    pub(in crate::machine) fn hour(at: Timestamp) -> Sign {
        Sign::Hour(at.as_millis() / HOUR_MS)
    }
}

/// An inverted index from index keys to job ids, for one write buffer or for the disk.
#[derive(Clone, Debug, Default)]
pub(in crate::machine) struct Signs {
    pub(super) jobs: BTreeMap<Sign, Arc<IdSet>>,
    /// The times, in milliseconds, at which runs of a node group finished in each final state.
    pub(super) ends: BTreeMap<(NodeGroup, Outcome), Arc<IdSet>>,
    /// Purged jobs that have not been removed from the sets yet.
    pub(super) gone: Vec<u64>,
    /// Purged half-open id ranges that have not been removed from the sets yet.
    pub(super) cleared: Vec<(u64, u64)>,
    /// Node groups with purged runs whose end times have not been removed from the sets yet.
    pub(super) shorter: BTreeSet<NodeGroup>,
}

impl Signs {
    pub(in crate::machine) fn get(&self, sign: &Sign) -> Option<&Arc<IdSet>> {
        self.jobs.get(sign)
    }

    /// Returns the job sets of the keys from `from` to `to`, inclusive.
    pub(in crate::machine) fn between(&self, from: Sign, to: Sign) -> impl Iterator<Item = &Arc<IdSet>> {
        let is_some = from <= to;
        is_some.then(|| self.jobs.range(from..=to)).into_iter().flatten().map(|(_, jobs)| jobs)
    }

    /// Returns the times at which runs finished in one of these states, for one node group or for all.
    pub(in crate::machine) fn ends(
        &self,
        only: Option<&NodeGroup>,
        outcomes: &[Outcome],
    ) -> Vec<(&NodeGroup, &Arc<IdSet>)> {
        let Some(group) = only else {
            let wanted = self.ends.iter().filter(|((_, outcome), _)| outcomes.contains(outcome));
            return wanted.map(|((group, _), times)| (group, times)).collect();
        };
        let of_group = |outcome: &Outcome| self.ends.get_key_value(&(group.clone(), *outcome));
        outcomes.iter().filter_map(of_group).map(|((group, _), times)| (group, times)).collect()
    }

    /// Merges a newer segment into this one.
    pub(super) fn add(&mut self, newer: &Signs) {
        for (sign, jobs) in &newer.jobs {
            Arc::make_mut(self.jobs.entry(sign.clone()).or_default()).add_all(jobs);
        }
        for (ended, times) in &newer.ends {
            Arc::make_mut(self.ends.entry(ended.clone()).or_default()).add_all(times);
        }
        self.gone.extend(&newer.gone);
        self.cleared.extend(&newer.cleared);
        self.shorter.extend(newer.shorter.iter().cloned());
    }

    /// Once enough jobs were purged, removes them from the sets, together with the end times before each
    /// group's first run on disk.
    pub(super) fn forget(&mut self, base: &dyn Base) -> Result<(), BaseError> {
        if self.gone.len() < GONE_MAX && self.cleared.len() < CLEARED_MAX {
            return Ok(());
        }
        let mut ranges = std::mem::take(&mut self.cleared);
        ranges.extend(std::mem::take(&mut self.gone).into_iter().map(|job| (job, job.saturating_add(1))));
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
        for group in std::mem::take(&mut self.shorter) {
            self.forget_ends(base, &group)?;
        }
        self.ends.retain(|_, times| !times.is_empty());
        Ok(())
    }

    fn forget_ends(&mut self, base: &dyn Base, group: &NodeGroup) -> Result<(), BaseError> {
        let all = (group.clone(), Outcome::Succeeded)..=(group.clone(), Outcome::Skipped);
        let known = self.ends.range(all.clone());
        let Some(since) = known.filter_map(|(_, times)| times.next_at(0)).min() else { return Ok(()) };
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
