//! Reads expired jobs and their task keys from disk, together with the rows between them.

use std::collections::BTreeMap;

use crate::domain::{JobId, NodeGroup, Position, RunId, TaskId};
use crate::machine::base::{Base, BaseError};
use crate::machine::codec::{self, CodecError};
use crate::machine::key::Key;
use crate::machine::queue::alive;
use crate::machine::tables::{no_key, read_key, unreadable};

/// The initial and minimum number of rows per read. A seek costs about as much as reading this many rows. It
/// is small in tests so that they need several reads.
const ROWS_MIN: usize = if cfg!(test) { 2 } else { 32 };
/// While at least one row in this many is wanted, each read is this many times larger than the previous one.
const DENSE: usize = 8;
/// The search is abandoned if more than this many jobs have lines in the job log.
const WITH_LINES_MAX: usize = 256;

/// Rows that are consecutive on disk.
#[derive(Debug)]
pub(super) struct Neighbours<K, V> {
    pub(super) rows: Vec<(K, V)>,
    /// The key of the next row on disk, if it is known.
    pub(super) end: Option<K>,
}

/// Jobs, each with a flag that it is simple and can be purged: it ran once, that run has expired, and it has
/// no lines in the job log.
pub(super) type Jobs = Neighbours<JobId, bool>;
/// Task keys and their holders.
pub(super) type Tasks = Neighbours<TaskId, JobId>;

#[derive(Debug)]
pub(super) struct Around {
    pub(super) jobs: Vec<Jobs>,
    pub(super) tasks: Vec<(NodeGroup, Vec<Tasks>)>,
}

impl Around {
    /// Reads the rows around the jobs in `old`, which must be sorted. Returns `None` if too many of them have
    /// lines in the job log.
    pub(super) fn read(base: &dyn Base, old: &[JobId]) -> Result<Option<Around>, BaseError> {
        let Some(old) = without_lines(base, old)? else { return Ok(None) };
        let table = Table {
            base,
            end: Key::Job(JobId(Position::MAX)).to_bytes(),
            key: &|id: &JobId| Key::Job(*id).to_bytes(),
            id: &|key| if let Some(Key::Job(id)) = Key::from_bytes(key) { Some(id) } else { None },
            row: codec::decode_job_head,
        };
        let (mut jobs, mut tasks) = (Vec::new(), BTreeMap::<NodeGroup, Vec<TaskId>>::new());
        let mut wanted = old.iter().peekable();
        for Neighbours { rows, end } in table.around(&old)? {
            let mut plain = Vec::with_capacity(rows.len());
            for (id, head) in rows {
                while wanted.next_if(|old| **old < id).is_some() {}
                let is_plain = wanted.peek() == Some(&&id) && alive::had_only_run(&head, 0);
                if is_plain {
                    tasks.entry(head.node_group).or_default().push(head.task_id);
                }
                plain.push((id, is_plain));
            }
            jobs.push(Neighbours { rows: plain, end });
        }
        let tasks = tasks.into_iter().map(|(group, tasks)| task_keys(base, group, tasks));
        Ok(Some(Around { jobs, tasks: tasks.collect::<Result<_, _>>()? }))
    }
}

/// Returns the jobs that have no lines in the job log. It takes one seek per job that has lines, or per
/// sequence of other jobs between them.
fn without_lines(base: &dyn Base, mut jobs: &[JobId]) -> Result<Option<Vec<JobId>>, BaseError> {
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
    base: &dyn Base,
    group: NodeGroup,
    mut tasks: Vec<TaskId>,
) -> Result<(NodeGroup, Vec<Tasks>), BaseError> {
    tasks.sort_unstable();
    tasks.dedup();
    let (first, end) = Key::task_keys(&group);
    let table = Table {
        base,
        end,
        key: &|task: &TaskId| Key::TaskKey(group.clone(), task.clone()).to_bytes(),
        id: &|key| Key::task_id_of(key, first.len()),
        row: codec::decode_task_holder,
    };
    let keys = table.around(&tasks)?;
    Ok((group, keys))
}

/// Reads one table, or one node group's part of it.
struct Table<'a, K, V> {
    base: &'a dyn Base,
    end: Vec<u8>,
    key: &'a dyn Fn(&K) -> Vec<u8>,
    id: &'a dyn Fn(&[u8]) -> Option<K>,
    row: fn(&[u8]) -> Result<V, CodecError>,
}

impl<K: Ord + Clone, V> Table<'_, K, V> {
    /// Returns all wanted rows that exist, in order. Dense ranges are scanned, including the rows in between;
    /// sparse rows are read individually.
    fn around(&self, mut wanted: &[K]) -> Result<Vec<Neighbours<K, V>>, BaseError> {
        let mut found: Vec<Neighbours<K, V>> = Vec::new();
        let (mut together, mut alone) = (ROWS_MIN, 0);
        while let Some(first) = wanted.first() {
            let limit = together.min(wanted.len()).max(ROWS_MIN);
            let mut next = self.from(first, limit)?;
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
            (together, alone) = if passed > 1 && passed * DENSE >= limit {
                (limit * DENSE, 0)
            } else {
                (ROWS_MIN, 2 * alone + 1)
            };
            let (apart, rest) = wanted[passed..].split_at((alone / 2).min(wanted.len() - passed));
            self.each_alone(apart, &mut found)?;
            wanted = rest;
        }
        Ok(found)
    }

    fn from(&self, first: &K, limit: usize) -> Result<Neighbours<K, V>, BaseError> {
        let mut rows = Vec::with_capacity(limit + 1);
        self.base.some(&(self.key)(first), &self.end, limit + 1, &mut |key, row| {
            rows.push(((self.id)(key).ok_or_else(|| no_key(key))?, self.read(key, row)?));
            Ok(())
        })?;
        let end = if rows.len() > limit { rows.pop().map(|(key, _)| key) } else { None };
        Ok(Neighbours { rows, end })
    }

    fn each_alone(&self, wanted: &[K], found: &mut Vec<Neighbours<K, V>>) -> Result<(), BaseError> {
        if wanted.is_empty() {
            return Ok(());
        }
        for (id, row) in wanted.iter().zip(self.base.get_many(wanted.iter().map(self.key).collect())?) {
            let Some(row) = row else { continue };
            found.push(Neighbours { rows: vec![(id.clone(), self.read(&(self.key)(id), &row)?)], end: None });
        }
        Ok(())
    }

    fn read(&self, key: &[u8], row: &[u8]) -> Result<V, BaseError> {
        (self.row)(row).or_else(|error| Err(unreadable(&read_key(key)?, &error)))
    }
}
