//! Writes a large write buffer as SST files and ingests them into RocksDB.
//!
//! The rows are already sorted, so they need no memtable. A file whose keys follow all existing keys goes
//! directly to the lowest level, where it is not compacted again.
//!
//! A file's level depends on its first and last key. A table with much data in the buffer therefore gets its
//! own files, including one for the keys beyond all older rows; most new rows of tables keyed by id or time
//! belong there. The other tables share files, which overlap older files and are soon compacted with them.
//! Separate small files would accumulate by the thousand, and each would have to be opened for reads.
//!
//! The files of one buffer must not overlap. Otherwise RocksDB places each file above all earlier ones, so
//! new rows start at the top level and are rewritten on their way down.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use raftsman_state_machine::{BaseError, WriteBuffer};
use rocksdb::{DB, IngestExternalFileOptions, Options, SstFileWriter};

use super::purged_ranges::KeyRange;
use super::storage_error;
use crate::files::remove_dir;

/// The subdirectory in which SST files are built before ingestion. RocksDB ignores subdirectories.
const DIR: &str = "incoming";
/// A table whose changes in a write buffer have at least this estimated size gets its own files. That is 4,096 small rows.
const OWN_FILES_BYTES_MIN: usize = 640 << 10;

/// Ingests write buffers into one database.
pub(super) struct SstIngester {
    dir: PathBuf,
    /// The highest new key since the database was opened, for each table that has its own files.
    last_new_key: BTreeMap<u8, Vec<u8>>,
    /// The start of the last deleted range of each table.
    last_cleared: BTreeMap<u8, Vec<u8>>,
}

/// The kind of rows that one SST file holds. The `u8` identifies the table.
#[derive(Clone, Copy, PartialEq, Eq)]
enum FileKind {
    /// Tables with little data.
    Shared,
    Deleted(u8),
    Changed(u8),
    New(u8),
}

impl SstIngester {
    /// Creates an ingester for the database in `dir`.
    pub(super) fn new(dir: &Path) -> SstIngester {
        SstIngester { dir: dir.join(DIR), last_new_key: BTreeMap::new(), last_cleared: BTreeMap::new() }
    }

    /// Removes files left by a crash. No other process may have the database open.
    pub(super) fn remove_leftovers(&self) {
        remove_dir(&self.dir);
    }

    /// Ingests a write buffer atomically. It is durable on return.
    pub(super) fn ingest(
        &mut self,
        db: &DB,
        options: &Options,
        buffer: &WriteBuffer,
    ) -> Result<(), BaseError> {
        fs::create_dir_all(&self.dir).map_err(|error| BaseError::Storage(error.to_string()))?;
        let files = self.write(options, buffer)?;
        if files.is_empty() {
            return Ok(());
        }
        let mut moved = IngestExternalFileOptions::default();
        moved.set_move_files(true);
        db.ingest_external_file_opts(&moved, files).map_err(storage_error)
    }

    fn write(&mut self, options: &Options, buffer: &WriteBuffer) -> Result<Vec<PathBuf>, BaseError> {
        let mut cleared = self.cleared(buffer).into_iter().peekable();
        let mut files = SstFiles::new(options, self.dir.clone());
        let (mut table, mut has_own_files) = (0, false);
        buffer.for_each_encoded(|key, row| {
            while let Some(ranges) = cleared.next_if(|ranges| &ranges[0].0[..] <= key) {
                files.delete_ranges(&ranges)?;
            }
            if key[0] != table {
                table = key[0];
                has_own_files = buffer.changed_bytes_of(table) >= OWN_FILES_BYTES_MIN;
            }
            let kind = match files.kind {
                // A range tombstone does not delete rows of its own file. That matches the write buffer,
                // whose rows are newer than its deleted ranges.
                Some(kind) if key < &files.cleared_to[..] => kind,
                before if has_own_files => self.file_kind(before, table, key, row.is_none()),
                Some(_) | None => FileKind::Shared,
            };
            if let FileKind::New(table) = kind {
                let last = self.last_new_key.entry(table).or_default();
                last.clear();
                last.extend_from_slice(key);
            }
            files.put(kind, key, row)
        })?;
        cleared.try_for_each(|ranges| files.delete_ranges(&ranges))?;
        files.finish()
    }

    /// Returns the buffer's deleted ranges, grouped by table and sorted by start key.
    fn cleared(&mut self, buffer: &WriteBuffer) -> Vec<Vec<KeyRange>> {
        let mut by_table = BTreeMap::<u8, Vec<KeyRange>>::new();
        buffer.deleted_ranges().for_each(|range| by_table.entry(range.0[0]).or_default().push(range));
        for (table, ranges) in &mut by_table {
            let Some((last, _)) = ranges.last() else { continue };
            if let Some(before) = self.last_cleared.insert(*table, last.clone()) {
                ranges.push(empty_range_after(before));
                ranges.sort_unstable();
            }
        }
        by_table.into_values().collect()
    }

    /// Chooses the file kind for a row of a table that has its own files. The first argument is the kind of
    /// the previous row.
    fn file_kind(&self, kind: Option<FileKind>, table: u8, key: &[u8], is_deleted: bool) -> FileKind {
        if kind == Some(FileKind::New(table))
            || self.last_new_key.get(&table).is_none_or(|last| &last[..] < key)
        {
            FileKind::New(table)
        } else if is_deleted && kind != Some(FileKind::Changed(table)) {
            FileKind::Deleted(table)
        } else {
            FileKind::Changed(table)
        }
    }
}

/// Returns a range directly after `key` that cannot contain any row. It makes a file of range tombstones
/// overlap the previous one, so that they are compacted together. Only then does RocksDB learn how much data
/// they delete. In isolation each is a small file that RocksDB leaves in place for a month.
fn empty_range_after(mut key: Vec<u8>) -> KeyRange {
    key.push(0);
    let end = [&key[..], &[0]].concat();
    (key, end)
}

/// Writes the SST files of one write buffer in key order.
struct SstFiles<'a> {
    writer: SstFileWriter<'a>,
    dir: PathBuf,
    paths: Vec<PathBuf>,
    /// The kind of the file that is currently open.
    kind: Option<FileKind>,
    /// The end of the last range tombstone. Its file extends to that key.
    cleared_to: Vec<u8>,
}

impl<'a> SstFiles<'a> {
    fn new(options: &'a Options, dir: PathBuf) -> SstFiles<'a> {
        SstFiles {
            writer: SstFileWriter::create(options),
            dir,
            paths: Vec::new(),
            kind: None,
            cleared_to: Vec::new(),
        }
    }

    fn put(&mut self, kind: FileKind, key: &[u8], row: Option<&[u8]>) -> Result<(), BaseError> {
        self.switch_file(kind)?;
        match row {
            Some(row) => self.writer.put(key, row),
            None => self.writer.delete(key),
        }
        .map_err(storage_error)
    }

    /// Writes all range tombstones of one table.
    fn delete_ranges(&mut self, ranges: &[KeyRange]) -> Result<(), BaseError> {
        for (from, to) in ranges {
            self.switch_file(FileKind::Deleted(from[0]))?;
            self.writer.delete_range(from, to).map_err(storage_error)?;
            if *to > self.cleared_to {
                self.cleared_to.clone_from(to);
            }
        }
        Ok(())
    }

    fn switch_file(&mut self, kind: FileKind) -> Result<(), BaseError> {
        if self.kind == Some(kind) {
            return Ok(());
        }
        self.end_file()?;
        let path = self.dir.join(self.paths.len().to_string());
        self.writer.open(&path).map_err(storage_error)?;
        self.paths.push(path);
        self.kind = Some(kind);
        Ok(())
    }

    fn end_file(&mut self) -> Result<(), BaseError> {
        self.kind.take().map_or(Ok(()), |_| self.writer.finish().map_err(storage_error))
    }

    fn finish(mut self) -> Result<Vec<PathBuf>, BaseError> {
        self.end_file().map(|()| self.paths)
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use raftsman_domain::{JobId, Position};
    use raftsman_state_machine::schema::row::Row;
    use raftsman_state_machine::{BaseStore as _, Key};
    use rocksdb::WaitForCompactOptions;

    use super::super::RocksBase;
    use super::*;
    use crate::engine::StateEngine as _;

    const LOWEST_LEVEL: i32 = 6;
    const OWN_FILES_ROWS_MIN: usize = 4_096;

    fn job(number: u64) -> Key {
        Key::Job(JobId(Position::from_u64(number)))
    }

    #[test]
    fn new_rows_reach_lowest_level_despite_purges() {
        let dir = tempfile::tempdir().unwrap();
        let base = RocksBase::open(dir.path()).unwrap();
        base.db.set_options(&[("disable_auto_compactions", "true")]).unwrap();
        let rows = 2 * OWN_FILES_ROWS_MIN as u64;
        for round in 0..8_u64 {
            let new = (round * rows..(round + 1) * rows)
                .map(|number| (job(number), Some(Row::finished(Vec::new(), 0))));
            // Among the oldest rows, one is deleted individually between two deleted ranges.
            let old = round.checked_sub(2).map(|old| old * rows);
            let ranges =
                old.into_iter().flat_map(|old| [(job(old), job(old + 50)), (job(old + 60), job(old + rows))]);
            let buffer =
                WriteBuffer::from_changes(round + 1, new.chain(old.map(|old| (job(old + 55), None))));
            base.write_durably(&buffer.with_deleted_ranges(ranges)).unwrap();
            let first_new = Some(job(round * rows).to_bytes());
            let file = base.db.live_files().unwrap().into_iter().find(|file| file.start_key == first_new);
            assert_eq!(file.map(|file| file.level), Some(LOWEST_LEVEL), "round {round}");
        }
    }

    #[test]
    fn few_large_rows_reach_lowest_level() {
        let dir = tempfile::tempdir().unwrap();
        let base = RocksBase::open(dir.path()).unwrap();
        base.db.set_options(&[("disable_auto_compactions", "true")]).unwrap();
        for round in 0..4_u64 {
            // An index row with this many runs has 64 KiB.
            let row = || Some(Row::finished(vec![raftsman_domain::RunId::default(); 4_096], 0));
            let jobs = (round * 16..(round + 1) * 16).map(|number| (job(number), row()));
            let other_table = (Key::RaftMeta(0), Some(Row::RaftMeta(Bytes::new())));
            base.write_durably(&WriteBuffer::from_changes(round + 1, jobs.chain([other_table]))).unwrap();
            let first = Some(job(round * 16).to_bytes());
            let file = base.db.live_files().unwrap().into_iter().find(|file| file.start_key == first);
            assert_eq!(file.map(|file| file.level), Some(LOWEST_LEVEL), "round {round}");
        }
    }

    #[test]
    fn out_of_order_purges_delete_files_without_resurrecting_rows() {
        const ROUNDS: u64 = 12;
        const LAST_RETAINED: u64 = 7;
        let dir = tempfile::tempdir().unwrap();
        let base = RocksBase::open(dir.path()).unwrap();
        base.db.set_options(&[("disable_auto_compactions", "true")]).unwrap();
        let rows = OWN_FILES_ROWS_MIN as u64;
        let row = || Row::RaftMeta(std::iter::repeat_with(|| fastrand::u8(..)).take(100).collect());
        // The purge boundary lies in the middle of a file. One row before it is purged a write buffer later.
        let front = |round: u64| (round * rows).saturating_sub(5 * rows / 2).max(LAST_RETAINED + 1);
        let late = |round: u64| front(round) - 20;
        for round in 0..ROUNDS {
            let new = (round * rows..(round + 1) * rows).map(|number| (job(number), Some(row())));
            let ranges =
                (round > 2).then(|| [(front(round - 1), late(round)), (late(round) + 1, front(round))]);
            let buffer = WriteBuffer::from_changes(
                round + 1,
                new.chain((round > 3).then(|| (job(late(round - 1)), None))),
            );
            let ranges = ranges.into_iter().flatten().map(|(from, to)| (job(from), job(to)));
            base.write_durably(&buffer.with_deleted_ranges(ranges)).unwrap();
        }
        let large = base.db.live_files().unwrap().iter().filter(|file| file.size > 100 << 10).count();
        assert!(large <= 5, "{large} of {ROUNDS} files are left");
        // Simulate a crash by copying the files without flushing the memtable.
        let crashed = tempfile::tempdir().unwrap();
        for file in fs::read_dir(dir.path()).unwrap().flatten().filter(|file| file.path().is_file()) {
            // A file may be deleted concurrently.
            let _ = fs::copy(file.path(), crashed.path().join(file.file_name()));
        }
        let left = (0..=LAST_RETAINED).chain([late(ROUNDS - 1)]).chain(front(ROUNDS - 1)..ROUNDS * rows);
        let left: Vec<Vec<u8>> = left.map(|number| job(number).to_bytes()).collect();
        for base in [base, RocksBase::open(crashed.path()).unwrap()] {
            let found = base.scan(&job(0).to_bytes(), &job(ROUNDS * rows).to_bytes(), usize::MAX).unwrap();
            assert!(found.iter().map(|(key, _)| key).eq(&left), "{} rows for {}", found.len(), left.len());
        }
    }

    #[test]
    fn purging_between_retained_rows_frees_disk_space() {
        const BUFFER_BYTES: u64 = 4 << 20;
        const ROUNDS: u64 = 60;
        let dir = tempfile::tempdir().unwrap();
        let base = RocksBase::open(dir.path()).unwrap();
        let rows = OWN_FILES_ROWS_MIN as u64;
        let noise: Bytes = std::iter::repeat_with(|| fastrand::u8(..)).take(1 << 20).collect();
        let row =
            |number: u64| Row::RaftMeta(noise.slice((number as usize % 1_024) << 10..).slice(..1 << 10));
        for round in 0..ROUNDS {
            let new = (round * rows..(round + 1) * rows).map(|number| (job(number), Some(row(number))));
            let old =
                round.checked_sub(2).into_iter().flat_map(|old| (old * rows..(old + 1) * rows).step_by(512));
            let ranges = old.map(|stays| (job(stays + 1), job(stays + 512)));
            base.write_durably(&WriteBuffer::from_changes(round + 1, new).with_deleted_ranges(ranges))
                .unwrap();
        }
        base.db.wait_for_compact(&WaitForCompactOptions::default()).unwrap();
        let bytes = base.db.live_files().unwrap().iter().map(|file| file.size as u64).sum::<u64>();
        assert!(bytes < ROUNDS * BUFFER_BYTES / 2, "{} MiB are left", bytes >> 20);
    }
}
