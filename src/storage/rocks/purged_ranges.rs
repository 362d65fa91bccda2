//! Deletes SST files that contain only purged rows, without the compaction that would otherwise have to read
//! them.
//!
//! Rows are purged roughly in insertion order, so the purged part of a table is mostly one key range that
//! grows with each write buffer. All files inside that range are deleted, including files whose tombstones
//! hide rows of files that extend beyond the range. Those rows must stay hidden, so a range tombstone is
//! first written to the memtable and its WAL. A tombstone in an SST file would not be enough, because
//! compaction may split it into files that are then deleted too.

use std::collections::BTreeMap;

use raftsman_state_machine::BaseError;
use rocksdb::{DB, ReadOptions, WriteBatch, WriteOptions};

use super::storage_error;

/// Runs finish slightly out of order, so a row may block a range from growing for one write buffer. After
/// this many buffers the row is assumed to be long-lived, and a new range starts after it.
const STALLED_BUFFERS_MAX: usize = 2;
/// The minimum total file size that is worth deleting, since deleting files costs several syncs.
const DELETE_BYTES_MIN: usize = 256 << 10;

/// A key range with an inclusive start and an exclusive end.
pub(super) type KeyRange = (Vec<u8>, Vec<u8>);

/// The growing range of purged rows in each table.
#[derive(Debug, Default)]
pub(super) struct PurgedRanges(BTreeMap<u8, GrowingRange>);

#[derive(Debug)]
struct GrowingRange {
    range: KeyRange,
    /// The number of write buffers since the range last grew.
    stalled_buffers: usize,
}

impl GrowingRange {
    fn at(key: &[u8]) -> GrowingRange {
        GrowingRange { range: (key.to_vec(), key.to_vec()), stalled_buffers: 0 }
    }

    /// Extends the range up to the first remaining row, and returns the range if it grew. `cleared` holds the
    /// ranges that a write buffer deleted in this table.
    fn grow(&mut self, db: &DB, cleared: &[KeyRange]) -> Result<Option<KeyRange>, BaseError> {
        let Some((last, limit)) = cleared.last() else { return Ok(None) };
        let end = first_key(db, &self.range.0, limit)?;
        if end > self.range.1 {
            (self.range.1, self.stalled_buffers) = (end, 0);
            return Ok(Some(self.range.clone()));
        }
        self.stalled_buffers += 1;
        if self.stalled_buffers >= STALLED_BUFFERS_MAX {
            let mut starts = cleared.iter().map(|(from, _)| from);
            *self = GrowingRange::at(starts.find(|from| **from > end).unwrap_or(last));
        }
        Ok(None)
    }
}

impl PurgedRanges {
    /// Updates the ranges after a write buffer has deleted the sorted ranges in `cleared`. Returns the empty
    /// ranges, provided that they contain enough files to be worth deleting.
    pub(super) fn advance(&mut self, db: &DB, cleared: &[KeyRange]) -> Result<Vec<KeyRange>, BaseError> {
        let mut empty = Vec::new();
        for cleared in cleared.chunk_by(|one, other| one.0[0] == other.0[0]) {
            let first = &cleared[0].0;
            empty
                .extend(self.0.entry(first[0]).or_insert_with(|| GrowingRange::at(first)).grow(db, cleared)?);
        }
        if empty.is_empty() || bytes_within(db, &empty)? < DELETE_BYTES_MIN {
            Ok(Vec::new())
        } else {
            Ok(empty)
        }
    }
}

/// Writes synced range tombstones for the empty ranges. Until the memtable is flushed, they hide all rows in
/// those ranges regardless of which files are deleted.
pub(super) fn write_range_tombstones(db: &DB, empty: &[KeyRange]) -> Result<(), BaseError> {
    let mut batch = WriteBatch::default();
    empty.iter().for_each(|(from, to)| batch.delete_range(from, to));
    let mut durably = WriteOptions::default();
    durably.set_sync(true);
    db.write_opt(batch, &durably).map_err(storage_error)
}

/// Deletes the SST files inside the ranges. Call [`write_range_tombstones`] for them first.
pub(super) fn delete_files(db: &DB, covered: Vec<KeyRange>) -> Result<(), BaseError> {
    let ranges = covered.into_iter().map(|(from, to)| (from, last_before(to)));
    let mut ranges = ranges.filter(|(from, last)| from <= last);
    ranges.try_for_each(|(from, last)| db.delete_file_in_range(from, last).map_err(storage_error))
}

/// Returns a key just before `key`, because RocksDB treats the end of the range as inclusive. Hardly any key
/// lies between the two.
fn last_before(mut key: Vec<u8>) -> Vec<u8> {
    match key.pop() {
        Some(0) | None => {}
        Some(byte) => key.extend([byte - 1, u8::MAX]),
    }
    key
}

/// Returns the first key in `from..limit`, or `limit` if there is none.
fn first_key(db: &DB, from: &[u8], limit: &[u8]) -> Result<Vec<u8>, BaseError> {
    let mut options = ReadOptions::default();
    options.set_iterate_upper_bound(limit);
    options.fill_cache(false);
    let mut rows = db.raw_iterator_opt(options);
    rows.seek(from);
    rows.status().map_err(storage_error)?;
    Ok(rows.key().unwrap_or(limit).to_vec())
}

/// Returns the total size of the SST files that lie entirely inside one of the ranges.
fn bytes_within(db: &DB, ranges: &[KeyRange]) -> Result<usize, BaseError> {
    let files = db.live_files().map_err(storage_error)?.into_iter().filter(|file| {
        let ends = file.start_key.as_ref().zip(file.end_key.as_ref());
        ends.is_some_and(|(first, last)| ranges.iter().any(|(from, to)| from <= first && last < to))
    });
    Ok(files.map(|file| file.size).sum())
}
