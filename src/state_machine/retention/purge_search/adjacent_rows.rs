//! Reads expired jobs and their task keys from disk, together with the rows between them.

use std::collections::BTreeMap;

use raftsman_domain::{JobId, NodeGroup, Position, RunId, TaskId};

use crate::lifecycle::active;
use crate::schema::codec::{self, CodecError};
use crate::schema::key::Key;
use crate::tables::base_store::{BaseError, BaseStore};
use crate::tables::state::{invalid_key, read_key, unreadable};
use crate::threshold::Threshold;

/// The initial and minimum number of rows per read. A seek costs about as much as reading this many rows. It
/// is small in tests so that they need several reads.
const ROWS_MIN: Threshold = Threshold { normal: 32, small: 2 };
/// While at least one row in this many is wanted, each read is this many times larger than the previous one.
const DENSITY: usize = 8;
/// The search is abandoned if more than this many jobs have lines in the job log.
const WITH_LINES_MAX: usize = 256;

/// Rows that are consecutive on disk.
#[derive(Debug)]
pub(super) struct ConsecutiveRows<K, V> {
    pub(super) rows: Vec<(K, V)>,
    /// The key of the next row on disk, if it is known.
    pub(super) end: Option<K>,
}

/// Jobs, each with a flag that it is simple and can be purged: it ran once, that run has expired, and it has
/// no lines in the job log.
pub(super) type JobRows = ConsecutiveRows<JobId, bool>;
/// Task keys and their holders.
pub(super) type TaskKeyRows = ConsecutiveRows<TaskId, JobId>;

#[derive(Debug)]
pub(super) struct AdjacentRows {
    pub(super) jobs: Vec<JobRows>,
    pub(super) tasks: Vec<(NodeGroup, Vec<TaskKeyRows>)>,
}

impl AdjacentRows {
    /// Reads the rows around the jobs in `old`, which must be sorted. Returns `None` if too many of them have
    /// lines in the job log.
    pub(super) fn read(base: &dyn BaseStore, old: &[JobId]) -> Result<Option<AdjacentRows>, BaseError> {
        let Some(old) = without_lines(base, old)? else { return Ok(None) };
        let table = TableReader {
            base,
            end: Key::Job(JobId(Position::MAX)).to_bytes(),
            key: &|id: &JobId| Key::Job(*id).to_bytes(),
            id: &|key| if let Some(Key::Job(id)) = Key::from_bytes(key) { Some(id) } else { None },
            row: codec::decode_job_head,
        };
        let (mut jobs, mut tasks) = (Vec::new(), BTreeMap::<NodeGroup, Vec<TaskId>>::new());
        let mut wanted = old.iter().peekable();
        for ConsecutiveRows { rows, end } in table.read_around(&old)? {
            let mut flagged = Vec::with_capacity(rows.len());
            for (id, head) in rows {
                while wanted.next_if(|old| **old < id).is_some() {}
                let is_simple = wanted.peek() == Some(&&id) && active::had_only_run(&head, 0);
                if is_simple {
                    tasks.entry(head.node_group).or_default().push(head.task_id);
                }
                flagged.push((id, is_simple));
            }
            jobs.push(ConsecutiveRows { rows: flagged, end });
        }
        let tasks = tasks.into_iter().map(|(group, tasks)| task_keys(base, group, tasks));
        Ok(Some(AdjacentRows { jobs, tasks: tasks.collect::<Result<_, _>>()? }))
    }
}

/// Returns the jobs that have no lines in the job log. It takes one seek per job that has lines, or per
/// sequence of other jobs between them.
fn without_lines(base: &dyn BaseStore, mut jobs: &[JobId]) -> Result<Option<Vec<JobId>>, BaseError> {
    let mut without = Vec::with_capacity(jobs.len());
    for _ in 0..WITH_LINES_MAX {
        let (Some(first), Some(last)) = (jobs.first(), jobs.last()) else { return Ok(Some(without)) };
        let from = Key::JobLog(RunId { job: *first, number: 0 }, Position::MIN).to_bytes();
        let to = Key::JobLog(RunId::of_whole(*last), Position::MAX).to_bytes();
        let line = base.scan(&from, &to, 1)?.first().map(|(key, _)| read_key(key)).transpose()?;
        let about = if let Some(Key::JobLog(run, _)) = line { run.job } else { JobId(Position::MAX) };
        without.extend_from_slice(&jobs[..jobs.partition_point(|job| *job < about)]);
        jobs = &jobs[jobs.partition_point(|job| *job <= about)..];
    }
    Ok(None)
}

fn task_keys(
    base: &dyn BaseStore,
    group: NodeGroup,
    mut tasks: Vec<TaskId>,
) -> Result<(NodeGroup, Vec<TaskKeyRows>), BaseError> {
    tasks.sort_unstable();
    tasks.dedup();
    let (first, end) = Key::encoded_task_key_range(&group);
    let table = TableReader {
        base,
        end,
        key: &|task: &TaskId| Key::TaskKey(group.clone(), task.clone()).to_bytes(),
        id: &|key| Key::task_id_of(key, first.len()),
        row: codec::decode_task_holder,
    };
    let keys = table.read_around(&tasks)?;
    Ok((group, keys))
}

/// Reads one table, or one node group's part of it.
struct TableReader<'a, K, V> {
    base: &'a dyn BaseStore,
    end: Vec<u8>,
    key: &'a dyn Fn(&K) -> Vec<u8>,
    id: &'a dyn Fn(&[u8]) -> Option<K>,
    row: fn(&[u8]) -> Result<V, CodecError>,
}

impl<K: Ord + Clone, V> TableReader<'_, K, V> {
    /// Returns all wanted rows that exist, in order. Dense ranges are scanned, including the rows in between;
    /// sparse rows are read individually.
    fn read_around(&self, mut wanted: &[K]) -> Result<Vec<ConsecutiveRows<K, V>>, BaseError> {
        let mut found: Vec<ConsecutiveRows<K, V>> = Vec::new();
        let (mut scan_len, mut point_reads) = (ROWS_MIN.get(), 0);
        while let Some(first) = wanted.first() {
            let limit = scan_len.min(wanted.len()).max(ROWS_MIN.get());
            let mut next = self.scan_from(first, limit)?;
            let passed =
                next.end.as_ref().map_or(wanted.len(), |end| wanted.partition_point(|key| key < end));
            match found.last_mut() {
                Some(last) if last.end.as_ref() == Some(first) => {
                    last.rows.append(&mut next.rows);
                    last.end = next.end;
                }
                Some(_) | None => found.push(next),
            }
            // Unordered task ids are sparse throughout, whereas jobs that finished late are only a few sparse
            // rows before a dense range.
            (scan_len, point_reads) = if passed > 1 && passed * DENSITY >= limit {
                (limit * DENSITY, 0)
            } else {
                (ROWS_MIN.get(), 2 * point_reads + 1)
            };
            let (apart, rest) = wanted[passed..].split_at((point_reads / 2).min(wanted.len() - passed));
            self.read_individually(apart, &mut found)?;
            wanted = rest;
        }
        Ok(found)
    }

    fn scan_from(&self, first: &K, limit: usize) -> Result<ConsecutiveRows<K, V>, BaseError> {
        let mut rows = Vec::with_capacity(limit + 1);
        self.base.for_each_limited(&(self.key)(first), &self.end, limit + 1, &mut |key, row| {
            rows.push(((self.id)(key).ok_or_else(|| invalid_key(key))?, self.read(key, row)?));
            Ok(())
        })?;
        let end = if rows.len() > limit { rows.pop().map(|(key, _)| key) } else { None };
        Ok(ConsecutiveRows { rows, end })
    }

    fn read_individually(
        &self,
        wanted: &[K],
        found: &mut Vec<ConsecutiveRows<K, V>>,
    ) -> Result<(), BaseError> {
        if wanted.is_empty() {
            return Ok(());
        }
        for (id, row) in wanted.iter().zip(self.base.get_many(wanted.iter().map(self.key).collect())?) {
            let Some(row) = row else { continue };
            found.push(ConsecutiveRows {
                rows: vec![(id.clone(), self.read(&(self.key)(id), &row)?)],
                end: None,
            });
        }
        Ok(())
    }

    fn read(&self, key: &[u8], row: &[u8]) -> Result<V, BaseError> {
        (self.row)(row).or_else(|error| Err(unreadable(&read_key(key)?, &error)))
    }
}
