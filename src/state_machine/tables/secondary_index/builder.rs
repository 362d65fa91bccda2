//! Builds a segment of the secondary index, either from the changes of one write buffer or from all rows on
//! disk.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::slice;
use std::sync::Arc;

use bytes::Bytes;
use raftsman_domain::{JobId, NodeGroup, Position, RunId, Timestamp};

use super::segment::{EndKey, EndKeySet, IndexKey, IndexSegment};
use crate::collections::id_set::IdSet;
use crate::schema::finished_index::FinishedBatch;
use crate::schema::finished_index::FinishedRow;
use crate::schema::key::Key;
use crate::schema::row::{Attempt, FinalState, HistoryRow, JobRow, Row};
use crate::tables::base_store::{BaseError, BaseStore};
use crate::tables::deleted_ranges::DeletedRanges;
use crate::tables::state::{decode, read_key};
use crate::tables::write_buffer::WriteBuffer;

const FIRST: JobId = JobId(Position::MIN);
const LAST: JobId = JobId(Position::MAX);
/// The number of finished-index rows whose runs are read in one batch.
const FINISHED_BATCH_ROWS: usize = 256;
/// The number of index key categories in [`JobsByKey::put`], not counting task ids.
const CATEGORIES: usize = 5;

/// Rows of the index of finished runs, each with its node group.
type FinishedBatches = Vec<(NodeGroup, FinishedBatch)>;
/// A callback that receives a node group, an end time, and the history rows of the runs that finished then.
type FinishedVisitor<'a> = dyn FnMut(&NodeGroup, Timestamp, &[Option<Row>]) + 'a;

fn active_run_range() -> (Key, Key) {
    (Key::Active(RunId::default()), Key::Active(RunId::of_whole(LAST)))
}

/// Collects the jobs of each index key and the end times of runs.
#[derive(Default)]
pub(crate) struct SegmentBuilder {
    jobs: JobsByKey,
    ends: BTreeMap<(NodeGroup, EndKey), Vec<u64>>,
    purged_jobs: Vec<u64>,
    purged_groups: BTreeSet<NodeGroup>,
    /// The periodic jobs that changed, sorted.
    periodic_jobs: Vec<JobId>,
    /// The finished runs that did not succeed, sorted.
    unsuccessful: Vec<(RunId, EndKeySet)>,
}

/// Job ids by index key. Every job passes through here, and consecutive jobs usually have the same keys, so
/// the last key of each category is tried before the map.
#[derive(Default)]
struct JobsByKey {
    jobs: Vec<(IndexKey, Vec<u64>)>,
    positions: BTreeMap<IndexKey, usize>,
    /// The position of the last used key of each category.
    last: [usize; CATEGORIES],
    /// Indexed by the bucket number in [`IndexKey::Task`].
    tasks: Vec<Vec<u64>>,
}

impl JobsByKey {
    fn put(&mut self, index_key: IndexKey, job: u64) {
        let category = match &index_key {
            IndexKey::Task(number) => {
                let number = *number as usize;
                self.tasks.resize_with(self.tasks.len().max(number + 1), Vec::new);
                return self.tasks[number].push(job);
            }
            IndexKey::Group(_) => 0,
            IndexKey::Ended(_) => 1,
            IndexKey::Tracker(_) => 2,
            IndexKey::Hour(_) => 3,
            IndexKey::Suspended | IndexKey::Watched | IndexKey::Periodic | IndexKey::WasPeriodic => 4,
        };
        let last = self.last[category];
        let position = match self.jobs.get(last) {
            Some((is, _)) if *is == index_key => last,
            Some(_) | None => *self.positions.entry(index_key.clone()).or_insert_with(|| {
                self.jobs.push((index_key, Vec::new()));
                self.jobs.len() - 1
            }),
        };
        self.last[category] = position;
        self.jobs[position].1.push(job);
    }

    fn all(self) -> impl Iterator<Item = (IndexKey, Vec<u64>)> {
        let tasks = (0..).map(IndexKey::Task).zip(self.tasks).filter(|(_, jobs)| !jobs.is_empty());
        self.jobs.into_iter().chain(tasks)
    }
}

impl IndexSegment {
    /// Builds the segment for the changes of one write buffer.
    pub(crate) fn of(buffer: &WriteBuffer) -> IndexSegment {
        let mut builder = SegmentBuilder::default();
        let tables = [
            (Key::Job(FIRST), Key::Job(LAST)),
            active_run_range(),
            (Key::Periodic(FIRST), Key::Periodic(LAST)),
            (Key::History(RunId::default()), Key::History(RunId::of_whole(LAST))),
            Key::finished(),
        ];
        for (from, to) in tables {
            buffer.range(Bound::Included(&from), &to).for_each(|(key, row)| builder.add_change(&key, row));
        }
        builder.finish_with_deleted_ranges(buffer.deleted_range_set())
    }

    /// Builds the segment for all rows on disk. Fails as soon as `is_wanted` returns false.
    pub(super) fn read(
        base: &dyn BaseStore,
        is_wanted: &dyn Fn() -> bool,
    ) -> Result<IndexSegment, BaseError> {
        let mut builder = SegmentBuilder::default();
        let disk = DiskReader { base, is_wanted };
        let mut periodic = Vec::new();
        disk.for_each((Key::Periodic(FIRST), Key::Periodic(LAST)), &mut |key, _| {
            if let Key::Periodic(id) = key {
                builder.put(IndexKey::Periodic, id);
                periodic.push(id);
            }
            Ok(())
        })?;
        disk.for_each((Key::Job(FIRST), Key::Job(LAST)), &mut |key, row| {
            if let (Key::Job(id), Row::Job(row)) = (&key, decode(&key, row)?) {
                builder.add_job(*id, &row);
            }
            Ok(())
        })?;
        disk.for_each(active_run_range(), &mut |key, row| {
            if let (Key::Active(run), Row::Active(row)) = (&key, decode(&key, row)?) {
                builder.add_last_tracker(run.job, &row.attempts);
            }
            Ok(())
        })?;
        disk.last_runs(&mut |run, row| {
            if periodic.binary_search(&run.job).is_err()
                && let Row::History(row) = decode(&Key::History(run), row)?
            {
                builder.add_finished_run(run.job, &row);
            }
            Ok(())
        })?;
        disk.ends(&mut |group, at, rows| {
            let keys = rows.iter().filter_map(|row| match row {
                Some(Row::History(row)) => Some(EndKeySet::of(row)),
                Some(_) | None => None,
            });
            builder.ends(group, at, EndKeySet::union(keys));
        })?;
        Ok(builder.finish())
    }
}

impl SegmentBuilder {
    /// Adds one change. Changes must be added in key order.
    pub(crate) fn add_change(&mut self, key: &Key, row: Option<&Row>) {
        match (key, row) {
            (Key::Job(id), Some(Row::Job(row))) => self.add_job(*id, row),
            (Key::Job(id), None) => self.purged_jobs.push(id.as_u64()),
            (Key::Active(run), Some(Row::Active(row))) => self.add_last_tracker(run.job, &row.attempts),
            (Key::Periodic(id), Some(_)) => {
                self.put(IndexKey::Periodic, *id);
                self.periodic_jobs.push(*id);
            }
            (Key::History(run), Some(Row::History(row))) => {
                if row.final_state != FinalState::Succeeded {
                    self.unsuccessful.push((*run, EndKeySet::of(row)));
                }
                // Skip the runs of periodic jobs. They are recognisable because finishing such a run also
                // changes the periodic row.
                if self.periodic_jobs.binary_search(&run.job).is_err() {
                    self.add_finished_run(run.job, row);
                }
            }
            (Key::Finished(group, at, first), Some(Row::Finished(FinishedRow { runs, .. }))) => {
                // The command that finished a run wrote both its history row and this row.
                let runs = if runs.is_empty() { slice::from_ref(first) } else { runs };
                let keys = EndKeySet::union(runs.iter().map(|run| self.end_keys(*run)));
                self.ends(group, *at, keys);
            }
            (Key::Finished(group, _, first), None) if !first.is_whole() => {
                self.purged_groups.insert(group.clone());
            }
            _ => {}
        }
    }

    /// Returns the keys of a run whose history row was added earlier.
    fn end_keys(&self, run: RunId) -> EndKeySet {
        let position = self.unsuccessful.binary_search_by_key(&run, |(run, _)| *run);
        position.map_or(EndKeySet::SUCCESS, |position| self.unsuccessful[position].1)
    }

    /// Finishes the segment and adds the buffer's range deletions.
    pub(crate) fn finish_with_deleted_ranges(mut self, ranges: &DeletedRanges) -> IndexSegment {
        let mut purged_ranges = Vec::new();
        for ends in ranges.iter() {
            match ends {
                (Key::Job(from), Key::Job(to)) => purged_ranges.push((from.as_u64(), to.as_u64())),
                (Key::Finished(group, ..), _) => drop(self.purged_groups.insert(group.clone())),
                _ => {}
            }
        }
        IndexSegment { purged_ranges, ..self.finish() }
    }

    fn put(&mut self, index_key: IndexKey, job: JobId) {
        self.jobs.put(index_key, job.as_u64());
    }

    fn add_job(&mut self, id: JobId, row: &JobRow) {
        self.put(IndexKey::Group(row.spec.node_group.clone()), id);
        self.put(IndexKey::of_task(&row.spec.task_id), id);
        if row.suspended.is_some() {
            self.put(IndexKey::Suspended, id);
        }
        if row.is_watched() {
            self.put(IndexKey::Watched, id);
        }
        if row.end_marker.is_some() {
            self.put(IndexKey::WasPeriodic, id);
        }
    }

    fn add_finished_run(&mut self, id: JobId, row: &HistoryRow) {
        self.put(IndexKey::Ended(row.final_state.into()), id);
        self.put(IndexKey::hour(row.ended), id);
        self.add_last_tracker(id, &row.attempts);
    }

    /// Indexes the TaskTracker of the last attempt, also for a run that is waiting for a retry.
    fn add_last_tracker(&mut self, id: JobId, attempts: &[Attempt]) {
        if let Some(attempt) = attempts.last() {
            self.put(IndexKey::Tracker(attempt.tracker.clone()), id);
        }
    }

    fn ends(&mut self, group: &NodeGroup, at: Timestamp, keys: EndKeySet) {
        for key in keys.iter() {
            self.ends.entry((group.clone(), key)).or_default().push(at.as_millis());
        }
    }

    fn finish(self) -> IndexSegment {
        let set = |mut ids: Vec<u64>| {
            // Each table yields its ids in order, but a job with several runs appears more than once.
            ids.sort_unstable();
            ids.dedup();
            Arc::new(IdSet::from_sorted(&ids))
        };
        IndexSegment {
            jobs: self.jobs.all().map(|(index_key, jobs)| (index_key, set(jobs))).collect(),
            ends: self.ends.into_iter().map(|(ended, times)| (ended, set(times))).collect(),
            purged_jobs: self.purged_jobs,
            purged_ranges: Vec::new(),
            purged_groups: self.purged_groups,
        }
    }
}

/// Reads rows from disk until `is_wanted` returns false.
struct DiskReader<'a> {
    base: &'a dyn BaseStore,
    is_wanted: &'a dyn Fn() -> bool,
}

type KeyRowVisitor<'a> = dyn FnMut(Key, Bytes) -> Result<(), BaseError> + 'a;

impl DiskReader<'_> {
    fn for_each(&self, (from, to): (Key, Key), visit: &mut KeyRowVisitor<'_>) -> Result<(), BaseError> {
        self.base.for_each(&from.to_bytes(), &to.to_bytes(), &mut |key, row| {
            if !(self.is_wanted)() {
                return Err(BaseError::Storage("building the secondary index was cancelled".into()));
            }
            visit(read_key(key)?, Bytes::copy_from_slice(row))
        })
    }

    /// Visits the finished run with the greatest number of each job.
    fn last_runs(
        &self,
        visit: &mut dyn FnMut(RunId, Bytes) -> Result<(), BaseError>,
    ) -> Result<(), BaseError> {
        let mut last: Option<(RunId, Bytes)> = None;
        let all = (Key::History(RunId::default()), Key::History(RunId::of_whole(LAST)));
        self.for_each(all, &mut |key, row| {
            let Key::History(run) = key else { return Ok(()) };
            match last.replace((run, row)).filter(|(before, _)| before.job != run.job) {
                Some((run, row)) => visit(run, row),
                None => Ok(()),
            }
        })?;
        last.map_or(Ok(()), |(run, row)| visit(run, row))
    }

    /// Visits each batch of runs that finished together, with their history rows.
    fn ends(&self, visit: &mut FinishedVisitor<'_>) -> Result<(), BaseError> {
        let mut batches = FinishedBatches::new();
        let mut visit_all = |batches: &mut FinishedBatches| -> Result<(), BaseError> {
            let runs = batches.iter().flat_map(|(_, ended)| &ended.runs);
            let keys: Vec<Key> = runs.map(|run| Key::History(*run)).collect();
            let rows = self.base.get_many(keys.iter().map(Key::to_bytes).collect())?;
            let read =
                |(key, row): (&Key, Option<Vec<u8>>)| row.map(|row| decode(key, row.into())).transpose();
            let rows = keys.iter().zip(rows).map(read).collect::<Result<Vec<_>, _>>()?;
            let mut rows = &rows[..];
            for (group, ended) in batches.drain(..) {
                let (of_command, rest) = rows.split_at(ended.runs.len());
                visit(&group, ended.at, of_command);
                rows = rest;
            }
            Ok(())
        };
        self.for_each(Key::finished(), &mut |key, row| {
            let row = decode(&key, row)?;
            if let Key::Finished(group, ..) = &key {
                let group = group.clone();
                batches.extend(FinishedBatch::read((key, row)).map(|ended| (group, ended)));
            }
            if batches.len() < FINISHED_BATCH_ROWS { Ok(()) } else { visit_all(&mut batches) }
        })?;
        visit_all(&mut batches)
    }
}

impl JobRow {
    /// See [`IndexKey::Watched`].
    fn is_watched(&self) -> bool {
        let has_limit = self.spec.extension.allocated().is_some_and(|fields| {
            fields.finish_within.is_some() || fields.notify.running_longer_than.is_some()
        });
        (has_limit || self.is_held()) && !self.spec.is_periodic()
    }
}
