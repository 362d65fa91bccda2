//! The signs by which jobs are found, and which jobs have or had each of them.
//!
//! A job may have lost a sign, never the other way round: whoever looks for jobs by their signs looks at each of them. So no older
//! row need be known when a sign is written down.
//!
//! Finished runs are listed by the time of their end. Of those it is known at which times some ended in one way.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use xxhash_rust::xxh3::xxh3_64;

use super::id_set::IdSet;
use crate::domain::{Identity, NodeGroup, RunId, TaskId, Timestamp};
use crate::machine::base::{Base, BaseError};
use crate::machine::key::Key;
use crate::machine::row::Fate;
use crate::machine::tables::read_key;

/// Task ids are as many as jobs: they share so many signs.
const TASK_SIGNS: u64 = 1_024;
/// So many jobs that are forgotten are taken out together.
const GONE_MAX: usize = 4_096;
/// And so many ranges of them.
const CLEARED_MAX: usize = 16;
const HOUR_MS: u64 = 3_600_000;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::machine) enum Sign {
    Group(NodeGroup),
    /// With others: see [`Sign::of_task`].
    Task(u64),
    Suspended,
    /// It is periodic.
    Rhythm,
    /// It was periodic. When and how its last run ended, if it had one, only that run tells.
    RhythmOver,
    /// Its last run, if that is no instant of a periodic job, ended so; the next two are of it too.
    Ended(Outcome),
    Tracker(Identity),
    /// By [`Sign::hour`].
    Hour(u64),
}

/// A fate without its details.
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

/// Some of them.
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

/// Which jobs have each sign.
#[derive(Clone, Debug, Default)]
pub(in crate::machine) struct Signs {
    pub(super) jobs: BTreeMap<Sign, Arc<IdSet>>,
    /// The milliseconds at which runs of a group ended so.
    pub(super) ends: BTreeMap<(NodeGroup, Outcome), Arc<IdSet>>,
    /// Jobs that are forgotten and still in the sets.
    pub(super) gone: Vec<u64>,
    /// The same of those that went together, each from its first one up to but without the second.
    pub(super) cleared: Vec<(u64, u64)>,
    /// Groups of which finished runs are forgotten whose ends are still in the sets.
    pub(super) shorter: BTreeSet<NodeGroup>,
}

impl Signs {
    pub(in crate::machine) fn get(&self, sign: &Sign) -> Option<&Arc<IdSet>> {
        self.jobs.get(sign)
    }

    /// The sets from one sign up to and with another.
    pub(in crate::machine) fn between(&self, from: Sign, to: Sign) -> impl Iterator<Item = &Arc<IdSet>> {
        let is_some = from <= to;
        is_some.then(|| self.jobs.range(from..=to)).into_iter().flatten().map(|(_, jobs)| jobs)
    }

    /// When runs of one group, or of each, ended in one of these ways.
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

    /// Takes in what newer rows tell.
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

    /// Takes out the jobs that are forgotten, once they are many, and the times before the first run that the disk has.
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
        // What was deleted before is not stepped over again.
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
