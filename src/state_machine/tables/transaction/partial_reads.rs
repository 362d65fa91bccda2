//! Reads only the few fields that decide whether a job can be purged, from thousands of rows that are mostly
//! adjacent on disk. All other commands wait during this read, so the rest of each row is not decoded.

use std::ops::Bound;

use raftsman_domain::{JobId, NodeGroup, TaskId};

use super::Change;
use crate::schema::codec::{self, CodecError};
use crate::schema::key::Key;
use crate::schema::row::{JobHead, Row};
use crate::tables::base_store::{BaseError, successor_key};
use crate::tables::scan::ScannedRow;
use crate::tables::state::{invalid_key, read_key, unreadable};

impl Change<'_> {
    /// Returns the first `limit` jobs in the id range `from..to`, with the fields that decide whether they
    /// are purged with their runs.
    pub(crate) fn job_heads(
        &self,
        from: JobId,
        to: JobId,
        limit: usize,
    ) -> Result<Vec<(JobId, JobHead)>, BaseError> {
        let id = |key: &[u8]| if let Some(Key::Job(id)) = Key::from_bytes(key) { Some(id) } else { None };
        let head = |row: &Row| if let Row::Job(job) = row { Some(job.head()) } else { None };
        self.parts_of_rows((&Key::Job(from), &Key::Job(to)), limit, id, (codec::decode_job_head, head))
    }

    /// Returns the first `limit` task ids in a range within one node group, with the jobs that hold them.
    pub(crate) fn task_holders(
        &self,
        group: &NodeGroup,
        range: (&Key, &Key),
        limit: usize,
    ) -> Result<Vec<(TaskId, JobId)>, BaseError> {
        let group_bytes = Key::encoded_task_key_range(group).0.len();
        let id = |key: &[u8]| Key::task_id_of(key, group_bytes);
        let holder = |row: &Row| if let Row::TaskKey(job) = row { Some(*job) } else { None };
        self.parts_of_rows(range, limit, id, (codec::decode_task_holder, holder))
    }

    /// `id` decodes a key. `read` extracts the wanted part from an encoded row, and `part` extracts it from a
    /// row in memory.
    fn parts_of_rows<K, T>(
        &self,
        (from, to): (&Key, &Key),
        limit: usize,
        id: impl Fn(&[u8]) -> Option<K>,
        (read, part): (impl Fn(&[u8]) -> Result<T, CodecError>, impl Fn(&Row) -> Option<T>),
    ) -> Result<Vec<(K, T)>, BaseError> {
        let in_memory = |key: &Key, row: &Row| Some((id(&key.to_bytes())?, part(row)?));
        let stored = |key: &[u8], row: &[u8]| match read(row) {
            Ok(part) => Ok((id(key).ok_or_else(|| invalid_key(key))?, part)),
            Err(error) => Err(unreadable(&read_key(key)?, &error)),
        };
        if !self.writes.range(from, to).is_empty() {
            let rows = self.scan(from, to, limit)?;
            return Ok(rows.iter().filter_map(|(key, row)| in_memory(key, row)).collect());
        }
        let mut parts = Vec::with_capacity(limit);
        let Some(left) = self.tables.unchanged_disk_ranges(from, to) else {
            for row in self.tables.scan_undecoded(Bound::Included(from), to).take(limit) {
                match row? {
                    (key, ScannedRow::InBuffer(row)) => parts.extend(in_memory(&key, row)),
                    (key, ScannedRow::OnDisk(row)) => parts.push(stored(&key.to_bytes(), &row)?),
                }
            }
            return Ok(parts);
        };
        let deleted = self.tables.deleted_keys(from, to);
        let mut deleted = deleted.iter().map(Vec::as_slice).peekable();
        for (from, to) in left {
            let (mut from, to) = (from.to_bytes(), to.to_bytes());
            while parts.len() < limit {
                let wanted = limit - parts.len();
                let (mut visited, mut last) = (0, Vec::new());
                self.tables.base().for_each_limited(&from, &to, wanted, &mut |key, row| {
                    visited += 1;
                    if visited == wanted {
                        last = key.to_vec();
                    }
                    while deleted.next_if(|deleted| *deleted < key).is_some() {}
                    if deleted.peek() != Some(&key) {
                        parts.push(stored(key, row)?);
                    }
                    Ok(())
                })?;
                if visited < wanted {
                    break;
                }
                from = successor_key(last);
            }
        }
        Ok(parts)
    }
}
