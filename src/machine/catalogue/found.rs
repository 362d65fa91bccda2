//! Builds a segment of the secondary index, either from the changes of one write buffer or from all rows on
//! disk.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::slice;
use std::sync::Arc;

use bytes::Bytes;

use super::id_set::IdSet;
use super::signs::{Outcome, Outcomes, Sign, Signs};
use crate::domain::{JobId, NodeGroup, Position, RunId, Timestamp};
use crate::machine::base::{Base, BaseError};
use crate::machine::cleared::Cleared;
use crate::machine::finished::Finished;
use crate::machine::key::Key;
use crate::machine::layer::Layer;
use crate::machine::row::{Attempt, Fate, JobRow, LedgerRow, Row};
use crate::machine::tables::{decode, read_key};

const FIRST: JobId = JobId(Position::MIN);
const LAST: JobId = JobId(Position::MAX);
/// The number of finished-index rows whose runs are read in one batch.
const ENDS_TOGETHER: usize = 256;
/// The number of index key categories in [`JobsByKey::put`], not counting task ids.
const SORTS: usize = 5;

/// Rows of the index of finished runs, each with its node group.
type Together = Vec<(NodeGroup, Finished)>;
/// A callback that receives a node group, an end time, and the history rows of the runs that finished then.
type TellEnds<'a> = dyn FnMut(&NodeGroup, Timestamp, &[Option<Row>]) + 'a;

fn live_runs() -> (Key, Key) {
    (Key::Live(RunId::default()), Key::Live(RunId::of_whole(LAST)))
}

/// Collects the jobs of each index key and the end times of runs.
#[derive(Default)]
pub(in crate::machine) struct Found {
    jobs: BySign,
    ends: BTreeMap<(NodeGroup, Outcome), Vec<u64>>,
    gone: Vec<u64>,
    shorter: BTreeSet<NodeGroup>,
    /// The periodic jobs that changed, sorted.
    rhythms: Vec<JobId>,
    /// The finished runs that did not succeed, sorted.
    unlucky: Vec<(RunId, Outcome)>,
}

/// Job ids by index key. Every job passes through here, and consecutive jobs usually have the same keys, so
/// the last key of each category is tried before the map.
#[derive(Default)]
struct BySign {
    jobs: Vec<(Sign, Vec<u64>)>,
    places: BTreeMap<Sign, usize>,
    /// The position of the last used key of each category.
    last: [usize; SORTS],
    /// Indexed by the bucket number in [`IndexKey::Task`].
    tasks: Vec<Vec<u64>>,
}

impl BySign {
    fn put(&mut self, sign: Sign, job: u64) {
        let sort = match &sign {
            Sign::Task(number) => {
                let number = *number as usize;
                self.tasks.resize_with(self.tasks.len().max(number + 1), Vec::new);
                return self.tasks[number].push(job);
            }
            Sign::Group(_) => 0,
            Sign::Ended(_) => 1,
            Sign::Tracker(_) => 2,
            Sign::Hour(_) => 3,
            Sign::Suspended | Sign::Rhythm | Sign::RhythmOver => 4,
        };
        let last = self.last[sort];
        let place = match self.jobs.get(last) {
            Some((is, _)) if *is == sign => last,
            Some(_) | None => *self.places.entry(sign.clone()).or_insert_with(|| {
                self.jobs.push((sign, Vec::new()));
                self.jobs.len() - 1
            }),
        };
        self.last[sort] = place;
        self.jobs[place].1.push(job);
    }

    fn all(self) -> impl Iterator<Item = (Sign, Vec<u64>)> {
        let tasks = (0..).map(Sign::Task).zip(self.tasks).filter(|(_, jobs)| !jobs.is_empty());
        self.jobs.into_iter().chain(tasks)
    }
}

impl Signs {
    /// Builds the segment for the changes of one write buffer.
    pub(in crate::machine) fn of(layer: &Layer) -> Signs {
        let mut found = Found::default();
        let tables = [
            (Key::Job(FIRST), Key::Job(LAST)),
            live_runs(),
            (Key::Periodic(FIRST), Key::Periodic(LAST)),
            (Key::Ledger(RunId::default()), Key::Ledger(RunId::of_whole(LAST))),
            Key::finished(),
        ];
        for (from, to) in tables {
            layer.range(Bound::Included(&from), &to).for_each(|(key, row)| found.change(&key, row));
        }
        found.with_ranges(layer.ranges())
    }

    /// Builds the segment for all rows on disk. Fails as soon as `is_wanted` returns false.
    pub(super) fn read(base: &dyn Base, is_wanted: &dyn Fn() -> bool) -> Result<Signs, BaseError> {
        let mut found = Found::default();
        let disk = Disk { base, is_wanted };
        let mut periodic = Vec::new();
        disk.each((Key::Periodic(FIRST), Key::Periodic(LAST)), &mut |key, _| {
            if let Key::Periodic(id) = key {
                found.put(Sign::Rhythm, id);
                periodic.push(id);
            }
            Ok(())
        })?;
        disk.each((Key::Job(FIRST), Key::Job(LAST)), &mut |key, row| {
            if let (Key::Job(id), Row::Job(row)) = (&key, decode(&key, row)?) {
                found.job(*id, &row);
            }
            Ok(())
        })?;
        disk.each(live_runs(), &mut |key, row| {
            if let (Key::Live(run), Row::Live(row)) = (&key, decode(&key, row)?) {
                found.tried(run.job, &row.attempts);
            }
            Ok(())
        })?;
        disk.last_runs(&mut |run, row| {
            if periodic.binary_search(&run.job).is_err()
                && let Row::Ledger(row) = decode(&Key::Ledger(run), row)?
            {
                found.ended(run.job, &row);
            }
            Ok(())
        })?;
        disk.ends(&mut |group, at, rows| {
            let outcomes = rows.iter().filter_map(|row| match row {
                Some(Row::Ledger(row)) => Some(row.fate.into()),
                Some(_) | None => None,
            });
            found.ends(group, at, Outcomes::of(outcomes));
        })?;
        Ok(found.done())
    }
}

impl Found {
    /// Adds one change. Changes must be added in key order.
    pub(in crate::machine) fn change(&mut self, key: &Key, row: Option<&Row>) {
        match (key, row) {
            (Key::Job(id), Some(Row::Job(row))) => self.job(*id, row),
            (Key::Job(id), None) => self.gone.push(id.as_u64()),
            (Key::Live(run), Some(Row::Live(row))) => self.tried(run.job, &row.attempts),
            (Key::Periodic(id), Some(_)) => {
                self.put(Sign::Rhythm, *id);
                self.rhythms.push(*id);
            }
            (Key::Ledger(run), Some(Row::Ledger(row))) => {
                if row.fate != Fate::Succeeded {
                    self.unlucky.push((*run, row.fate.into()));
                }
                // Skip the runs of periodic jobs. They are recognisable because finishing such a run also
                // changes the periodic row.
                if self.rhythms.binary_search(&run.job).is_err() {
                    self.ended(run.job, row);
                }
            }
            (Key::Finished(group, at, first), Some(Row::Finished(runs))) => {
                // The command that finished a run wrote both its history row and this row.
                let runs = if runs.is_empty() { slice::from_ref(first) } else { runs };
                let outcomes = Outcomes::of(runs.iter().map(|run| self.outcome(*run)));
                self.ends(group, *at, outcomes);
            }
            (Key::Finished(group, _, first), None) if !first.is_whole() => {
                self.shorter.insert(group.clone());
            }
            _ => {}
        }
    }

    /// Returns the final state of a run whose history row was added earlier.
    fn outcome(&self, run: RunId) -> Outcome {
        let place = self.unlucky.binary_search_by_key(&run, |(run, _)| *run);
        place.map_or(Outcome::Succeeded, |place| self.unlucky[place].1)
    }

    /// Finishes the segment and adds the buffer's range deletions.
    pub(in crate::machine) fn with_ranges(mut self, ranges: &Cleared) -> Signs {
        let mut cleared = Vec::new();
        for ends in ranges.iter() {
            match ends {
                (Key::Job(from), Key::Job(to)) => cleared.push((from.as_u64(), to.as_u64())),
                (Key::Finished(group, ..), _) => drop(self.shorter.insert(group.clone())),
                _ => {}
            }
        }
        Signs { cleared, ..self.done() }
    }

    fn put(&mut self, sign: Sign, job: JobId) {
        self.jobs.put(sign, job.as_u64());
    }

    fn job(&mut self, id: JobId, row: &JobRow) {
        self.put(Sign::Group(row.spec.node_group.clone()), id);
        self.put(Sign::of_task(&row.spec.task_id), id);
        if row.suspended.is_some() {
            self.put(Sign::Suspended, id);
        }
        if row.end_marked.is_some() {
            self.put(Sign::RhythmOver, id);
        }
    }

    fn ended(&mut self, id: JobId, row: &LedgerRow) {
        self.put(Sign::Ended(row.fate.into()), id);
        self.put(Sign::hour(row.ended), id);
        self.tried(id, &row.attempts);
    }

    /// Indexes the TaskTracker of the last attempt, also for a run that is waiting for a retry.
    fn tried(&mut self, id: JobId, attempts: &[Attempt]) {
        if let Some(attempt) = attempts.last() {
            self.put(Sign::Tracker(attempt.tracker.clone()), id);
        }
    }

    fn ends(&mut self, group: &NodeGroup, at: Timestamp, outcomes: Outcomes) {
        for outcome in outcomes.iter() {
            self.ends.entry((group.clone(), outcome)).or_default().push(at.as_millis());
        }
    }

    fn done(self) -> Signs {
        let set = |mut ids: Vec<u64>| {
            // Each table yields its ids in order, but a job with several runs appears more than once.
            ids.sort_unstable();
            ids.dedup();
            Arc::new(IdSet::of_sorted(&ids))
        };
        Signs {
            jobs: self.jobs.all().map(|(sign, jobs)| (sign, set(jobs))).collect(),
            ends: self.ends.into_iter().map(|(ended, times)| (ended, set(times))).collect(),
            gone: self.gone,
            cleared: Vec::new(),
            shorter: self.shorter,
        }
    }
}

/// Reads rows from disk until `is_wanted` returns false.
struct Disk<'a> {
    base: &'a dyn Base,
    is_wanted: &'a dyn Fn() -> bool,
}

type ToldRow<'a> = dyn FnMut(Key, Bytes) -> Result<(), BaseError> + 'a;

impl Disk<'_> {
    fn each(&self, (from, to): (Key, Key), tell: &mut ToldRow<'_>) -> Result<(), BaseError> {
        self.base.each(&from.to_bytes(), &to.to_bytes(), &mut |key, row| {
            if !(self.is_wanted)() {
                return Err(BaseError::Storage("building the secondary index was cancelled".into()));
            }
            tell(read_key(key)?, Bytes::copy_from_slice(row))
        })
    }

    /// Visits the finished run with the greatest number of each job.
    fn last_runs(
        &self,
        tell: &mut dyn FnMut(RunId, Bytes) -> Result<(), BaseError>,
    ) -> Result<(), BaseError> {
        let mut last: Option<(RunId, Bytes)> = None;
        let all = (Key::Ledger(RunId::default()), Key::Ledger(RunId::of_whole(LAST)));
        self.each(all, &mut |key, row| {
            let Key::Ledger(run) = key else { return Ok(()) };
            match last.replace((run, row)).filter(|(before, _)| before.job != run.job) {
                Some((run, row)) => tell(run, row),
                None => Ok(()),
            }
        })?;
        last.map_or(Ok(()), |(run, row)| tell(run, row))
    }

    /// Visits each batch of runs that finished together, with their history rows.
    fn ends(&self, tell: &mut TellEnds<'_>) -> Result<(), BaseError> {
        let mut together = Together::new();
        let mut tell_all = |together: &mut Together| -> Result<(), BaseError> {
            let runs = together.iter().flat_map(|(_, ended)| &ended.runs);
            let keys: Vec<Key> = runs.map(|run| Key::Ledger(*run)).collect();
            let rows = self.base.get_many(keys.iter().map(Key::to_bytes).collect())?;
            let read =
                |(key, row): (&Key, Option<Vec<u8>>)| row.map(|row| decode(key, row.into())).transpose();
            let rows = keys.iter().zip(rows).map(read).collect::<Result<Vec<_>, _>>()?;
            let mut rows = &rows[..];
            for (group, ended) in together.drain(..) {
                let (of_command, rest) = rows.split_at(ended.runs.len());
                tell(&group, ended.at, of_command);
                rows = rest;
            }
            Ok(())
        };
        self.each(Key::finished(), &mut |key, row| {
            let row = decode(&key, row)?;
            if let Key::Finished(group, ..) = &key {
                let group = group.clone();
                together.extend(Finished::read((key, row)).map(|ended| (group, ended)));
            }
            if together.len() < ENDS_TOGETHER { Ok(()) } else { tell_all(&mut together) }
        })?;
        tell_all(&mut together)
    }
}
