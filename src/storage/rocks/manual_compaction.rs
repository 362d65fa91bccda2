//! Plans manual compactions of the state in steps that fit on a nearly full disk.
//!
//! A compaction writes its output before it deletes its input, and a failed write stops the node.

use raftsman_state_machine::BaseError;
use rocksdb::{DB, LiveFile, ReadOptions};

use super::{SST_FILE_BYTES, storage_error, usage};
use crate::engine::CompactionRange;

/// The size of the files that start in one range. Snapshots and shutdown wait for a range to be compacted.
const RANGE_BYTES: usize = if cfg!(test) { 1 << 20 } else { 32 << 20 };
/// A file of tombstones can reach beyond either end of a range, and is merged with all files below it. RocksDB
/// splits a file that would overlap more than 25 others.
const OVERHANG_BYTES: u64 = 2 * 25 * SST_FILE_BYTES;
/// An upper bound for the space that an SST file needs for a row, besides its key and value.
const ROW_OVERHEAD_BYTES: usize = 16;

/// Splits all keys into ranges of about [`RANGE_BYTES`].
pub(super) fn ranges(db: &DB) -> Result<Vec<CompactionRange>, BaseError> {
    let mut files = db.live_files().map_err(storage_error)?;
    files.sort_by(|one, other| one.start_key.cmp(&other.start_key));
    let (mut ranges, mut from, mut bytes) = (Vec::new(), None, 0);
    for file in files {
        if bytes >= RANGE_BYTES && file.start_key > from {
            ranges.push((from, file.start_key.clone()));
            (from, bytes) = (file.start_key, 0);
        }
        bytes += file.size;
    }
    ranges.push((from, None));
    Ok(ranges)
}

/// Estimates whether compacting `range` needs at most `bytes_max`. The output is no larger than the input, nor
/// than all remaining rows.
pub(super) fn fits(db: &DB, (from, to): &CompactionRange, bytes_max: u64) -> Result<bool, BaseError> {
    // The memtable and the files of level 0 span all tables, so they are merged with all of level 1.
    let is_input = |file: &&LiveFile| {
        file.level <= 1 || file.end_key >= *from && (to.is_none() || file.start_key <= *to)
    };
    let files = db.live_files().map_err(storage_error)?;
    let file_bytes: u64 = files.iter().filter(is_input).map(|file| file.size as u64).sum();
    // The rows of the memtable are written twice: by the flush and by the compaction.
    Ok(file_bytes + OVERHANG_BYTES + 2 * usage(db).memtable_bytes <= bytes_max
        || rows_fit(db, bytes_max / 2)?)
}

fn rows_fit(db: &DB, bytes_max: u64) -> Result<bool, BaseError> {
    let mut options = ReadOptions::default();
    options.fill_cache(false);
    let (mut rows, mut bytes) = (db.raw_iterator_opt(options), 0);
    rows.seek_to_first();
    while bytes < bytes_max
        && let Some((key, row)) = rows.item()
    {
        bytes += (key.len() + row.len() + ROW_OVERHEAD_BYTES) as u64;
        rows.next();
    }
    rows.status().map_err(storage_error)?;
    Ok(bytes < bytes_max)
}
