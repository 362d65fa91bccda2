//! Files of rows that are all gone are given back as they are, unread, where the database would read them to find that nothing is
//! left of them.
//!
//! Rows are forgotten about in the order in which they came, so what is gone of a table is mostly one range that grows with each
//! layer. All files within it go, also those that hide rows of files that reach beyond it. So something else has to hide these: a
//! range in the memtable and its write-ahead log. In a file it would not do, since a merge may cut that into pieces, which go too.

use std::collections::BTreeMap;

use rocksdb::{DB, ReadOptions, WriteBatch, WriteOptions};

use super::failed;
use crate::machine::BaseError;

/// Runs end a little out of their order, so a row may hold a range up for a layer. After so many it is taken for one that stays.
const HELD_UP_MAX: usize = 2;
/// To give files back takes some syncs, which fewer bytes are not worth.
const WORTH_BYTES: usize = 256 << 10;

/// From a key up to but without another one.
pub(super) type Range = (Vec<u8>, Vec<u8>);

/// Where each table is being forgotten.
#[derive(Debug, Default)]
pub(super) struct Gone(BTreeMap<u8, Growing>);

#[derive(Debug)]
struct Growing {
    range: Range,
    /// The layers since it grew last.
    held_up: usize,
}

impl Growing {
    fn at(key: &[u8]) -> Growing {
        Growing { range: (key.to_vec(), key.to_vec()), held_up: 0 }
    }

    /// All that is empty now from its start on, if that is more than before; `cleared` is what a layer cleared of its table.
    fn grow(&mut self, db: &DB, cleared: &[Range]) -> Result<Option<Range>, BaseError> {
        let Some((last, limit)) = cleared.last() else { return Ok(None) };
        let end = first_row(db, &self.range.0, limit)?;
        if end > self.range.1 {
            (self.range.1, self.held_up) = (end, 0);
            return Ok(Some(self.range.clone()));
        }
        self.held_up += 1;
        if self.held_up >= HELD_UP_MAX {
            let mut starts = cleared.iter().map(|(from, _)| from);
            *self = Growing::at(starts.find(|from| **from > end).unwrap_or(last));
        }
        Ok(None)
    }
}

impl Gone {
    /// The database has a layer that cleared these ranges, in their order. Gives the ranges that are empty and have files to give back.
    pub(super) fn after(&mut self, db: &DB, cleared: &[Range]) -> Result<Vec<Range>, BaseError> {
        let mut empty = Vec::new();
        for cleared in cleared.chunk_by(|one, other| one.0[0] == other.0[0]) {
            let first = &cleared[0].0;
            empty.extend(self.0.entry(first[0]).or_insert_with(|| Growing::at(first)).grow(db, cleared)?);
        }
        if empty.is_empty() || bytes_within(db, &empty)? < WORTH_BYTES { Ok(Vec::new()) } else { Ok(empty) }
    }
}

/// Hides all that files have of empty ranges, whatever becomes of the files, until the memtable is flushed.
pub(super) fn cover(db: &DB, empty: &[Range]) -> Result<(), BaseError> {
    let mut batch = WriteBatch::default();
    empty.iter().for_each(|(from, to)| batch.delete_range(from, to));
    let mut durably = WriteOptions::default();
    durably.set_sync(true);
    db.write_opt(batch, &durably).map_err(failed)
}

/// Gives back the files within ranges that are [covered](cover).
pub(super) fn give_back(db: &DB, covered: Vec<Range>) -> Result<(), BaseError> {
    let ranges = covered.into_iter().map(|(from, to)| (from, last_before(to)));
    let mut ranges = ranges.filter(|(from, last)| from <= last);
    ranges.try_for_each(|(from, last)| db.delete_file_in_range(from, last).map_err(failed))
}

/// A key before this one, and hardly any other between them: the database counts the end as a part of the range.
fn last_before(mut key: Vec<u8>) -> Vec<u8> {
    match key.pop() {
        Some(0) | None => {}
        Some(byte) => key.extend([byte - 1, u8::MAX]),
    }
    key
}

/// The first key from `from` on; `limit`, if there is none before that.
fn first_row(db: &DB, from: &[u8], limit: &[u8]) -> Result<Vec<u8>, BaseError> {
    let mut options = ReadOptions::default();
    options.set_iterate_upper_bound(limit);
    options.fill_cache(false);
    let mut rows = db.raw_iterator_opt(options);
    rows.seek(from);
    rows.status().map_err(failed)?;
    Ok(rows.key().unwrap_or(limit).to_vec())
}

/// What the files take that lie wholly within one of the ranges.
fn bytes_within(db: &DB, ranges: &[Range]) -> Result<usize, BaseError> {
    let files = db.live_files().map_err(failed)?.into_iter().filter(|file| {
        let ends = file.start_key.as_ref().zip(file.end_key.as_ref());
        ends.is_some_and(|(first, last)| ranges.iter().any(|(from, to)| from <= first && last < to))
    });
    Ok(files.map(|file| file.size).sum())
}
