//! A large layer as RocksDB's own table files. They are sorted already, so there is nothing to sort in a memtable, and what is
//! newer than all that the database has goes to its lowest level at once, where nothing compacts it again.
//!
//! A file's place follows from its first and its last key. So a table of which a layer has many rows has files of its own, and
//! among them one for what is beyond all older rows, as most new ones are in tables by ids and times. The others share files,
//! which overlap the older ones and are soon merged with them: apart they would stay, thousands of them, and each has to be
//! opened to be read.
//!
//! No two files of a layer may overlap. If any do, RocksDB puts each one above all that came before it, so that new rows begin at
//! the highest level and are written anew on their way down.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use rocksdb::{DB, IngestExternalFileOptions, Options, SstFileWriter};

use super::failed;
use super::gone::Range;
use crate::machine::{BaseError, Layer};
use crate::store::files::remove_dir;

/// Where tables are written before the database takes them over; RocksDB does not look into directories.
const DIR: &str = "incoming";
/// From so many rows of a table on they have files of their own.
const OWN_FILES_ROWS: usize = 4_096;

/// Adds layers to one database.
pub(super) struct Incoming {
    dir: PathBuf,
    /// The last key that was new in each table with files of its own, since the database was opened.
    last: BTreeMap<u8, Vec<u8>>,
    /// Where the last range of each table began.
    last_cleared: BTreeMap<u8, Vec<u8>>,
}

/// What belongs into one file.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Part {
    /// Tables with few rows.
    Shared,
    Deleted(u8),
    Changed(u8),
    New(u8),
}

impl Incoming {
    /// For the database in `dir`.
    pub(super) fn below(dir: &Path) -> Incoming {
        Incoming { dir: dir.join(DIR), last: BTreeMap::new(), last_cleared: BTreeMap::new() }
    }

    /// Removes what a crash left, while nobody else has the database open.
    pub(super) fn clear(&self) {
        remove_dir(&self.dir);
    }

    /// Adds all of a layer or, after a crash, nothing. It is durable then.
    pub(super) fn add(&mut self, db: &DB, options: &Options, layer: &Layer) -> Result<(), BaseError> {
        fs::create_dir_all(&self.dir).map_err(|error| BaseError::Storage(error.to_string()))?;
        let files = self.write(options, layer)?;
        if files.is_empty() {
            return Ok(());
        }
        let mut moved = IngestExternalFileOptions::default();
        moved.set_move_files(true);
        db.ingest_external_file_opts(&moved, files).map_err(failed)
    }

    fn write(&mut self, options: &Options, layer: &Layer) -> Result<Vec<PathBuf>, BaseError> {
        let mut cleared = self.cleared(layer).into_iter().peekable();
        let mut files = Files::new(options, self.dir.clone());
        let (mut table, mut has_own_files) = (0, false);
        layer.each_encoded(|key, row| {
            while let Some(ranges) = cleared.next_if(|ranges| &ranges[0].0[..] <= key) {
                files.clear(&ranges)?;
            }
            if key[0] != table {
                table = key[0];
                has_own_files = layer.len_of(table) >= OWN_FILES_ROWS;
            }
            let part = match files.part {
                // A range takes nothing from its own file, just as rows of a layer came after what it cleared.
                Some(part) if key < &files.cleared_to[..] => part,
                before if has_own_files => self.part_after(before, table, key, row.is_none()),
                Some(_) | None => Part::Shared,
            };
            if let Part::New(table) = part {
                let last = self.last.entry(table).or_default();
                last.clear();
                last.extend_from_slice(key);
            }
            files.put(part, key, row)
        })?;
        cleared.try_for_each(|ranges| files.clear(&ranges))?;
        files.finish()
    }

    /// What goes in ranges, table by table, each in the order in which they begin.
    fn cleared(&mut self, layer: &Layer) -> Vec<Vec<Range>> {
        let mut by_table = BTreeMap::<u8, Vec<Range>>::new();
        layer.cleared().for_each(|range| by_table.entry(range.0[0]).or_default().push(range));
        for (table, ranges) in &mut by_table {
            let Some((last, _)) = ranges.last() else { continue };
            if let Some(before) = self.last_cleared.insert(*table, last.clone()) {
                ranges.push(nothing_after(before));
                ranges.sort_unstable();
            }
        }
        by_table.into_values().collect()
    }

    /// Where a row of a table with files of its own belongs that comes after one of `part`.
    fn part_after(&self, part: Option<Part>, table: u8, key: &[u8], is_deleted: bool) -> Part {
        if part == Some(Part::New(table)) || self.last.get(&table).is_none_or(|last| &last[..] < key) {
            Part::New(table)
        } else if is_deleted && part != Some(Part::Changed(table)) {
            Part::Deleted(table)
        } else {
            Part::Changed(table)
        }
    }
}

/// A range right after a key, in which there can be none. It makes a file of ranges overlap the one before it, so that they are
/// merged. Only then does RocksDB learn how much they take away; alone, each is a small file that it leaves where it is for a month.
fn nothing_after(mut key: Vec<u8>) -> Range {
    key.push(0);
    let end = [&key[..], &[0]].concat();
    (key, end)
}

/// The files of one layer, written in the order of their keys.
struct Files<'a> {
    writer: SstFileWriter<'a>,
    dir: PathBuf,
    paths: Vec<PathBuf>,
    /// What the file is for that is written now.
    part: Option<Part>,
    /// Where the last range ends: its file reaches that far.
    cleared_to: Vec<u8>,
}

impl<'a> Files<'a> {
    fn new(options: &'a Options, dir: PathBuf) -> Files<'a> {
        Files {
            writer: SstFileWriter::create(options),
            dir,
            paths: Vec::new(),
            part: None,
            cleared_to: Vec::new(),
        }
    }

    fn put(&mut self, part: Part, key: &[u8], row: Option<&[u8]>) -> Result<(), BaseError> {
        self.turn_to(part)?;
        match row {
            Some(row) => self.writer.put(key, row),
            None => self.writer.delete(key),
        }
        .map_err(failed)
    }

    /// All ranges of one table.
    fn clear(&mut self, ranges: &[Range]) -> Result<(), BaseError> {
        for (from, to) in ranges {
            self.turn_to(Part::Deleted(from[0]))?;
            self.writer.delete_range(from, to).map_err(failed)?;
            if *to > self.cleared_to {
                self.cleared_to.clone_from(to);
            }
        }
        Ok(())
    }

    fn turn_to(&mut self, part: Part) -> Result<(), BaseError> {
        if self.part == Some(part) {
            return Ok(());
        }
        self.end_file()?;
        let path = self.dir.join(self.paths.len().to_string());
        self.writer.open(&path).map_err(failed)?;
        self.paths.push(path);
        self.part = Some(part);
        Ok(())
    }

    fn end_file(&mut self) -> Result<(), BaseError> {
        self.part.take().map_or(Ok(()), |_| self.writer.finish().map_err(failed))
    }

    fn finish(mut self) -> Result<Vec<PathBuf>, BaseError> {
        self.end_file().map(|()| self.paths)
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use rocksdb::WaitForCompactOptions;

    use super::super::RocksBase;
    use super::*;
    use crate::domain::{JobId, Position};
    use crate::machine::row::Row;
    use crate::machine::{Base as _, Key};
    use crate::store::engine::StateEngine as _;

    const LOWEST_LEVEL: i32 = 6;

    fn job(number: u64) -> Key {
        Key::Job(JobId(Position::from_u64(number)))
    }

    #[test]
    fn new_rows_go_to_the_lowest_level_whatever_is_forgotten_beside_them() {
        let dir = tempfile::tempdir().unwrap();
        let base = RocksBase::open(dir.path()).unwrap();
        base.db.set_options(&[("disable_auto_compactions", "true")]).unwrap();
        let rows = 2 * OWN_FILES_ROWS as u64;
        for round in 0..8_u64 {
            let new = (round * rows..(round + 1) * rows)
                .map(|number| (job(number), Some(Row::Finished(Vec::new()))));
            // Of the oldest ones, one goes by itself between two ranges.
            let old = round.checked_sub(2).map(|old| old * rows);
            let ranges =
                old.into_iter().flat_map(|old| [(job(old), job(old + 50)), (job(old + 60), job(old + rows))]);
            let layer = Layer::of(round + 1, new.chain(old.map(|old| (job(old + 55), None))));
            base.write_durably(&layer.with_cleared(ranges)).unwrap();
            let first_new = Some(job(round * rows).to_bytes());
            let file = base.db.live_files().unwrap().into_iter().find(|file| file.start_key == first_new);
            assert_eq!(file.map(|file| file.level), Some(LOWEST_LEVEL), "round {round}");
        }
    }

    #[test]
    fn files_go_unread_though_runs_end_out_of_their_order_and_no_row_comes_back() {
        const ROUNDS: u64 = 12;
        const STAYS: u64 = 7;
        let dir = tempfile::tempdir().unwrap();
        let base = RocksBase::open(dir.path()).unwrap();
        base.db.set_options(&[("disable_auto_compactions", "true")]).unwrap();
        let rows = OWN_FILES_ROWS as u64;
        let row = || Row::Mark(std::iter::repeat_with(|| fastrand::u8(..)).take(100).collect());
        // Where forgetting has come to, in the middle of a file. A row before that goes a layer later.
        let front = |round: u64| (round * rows).saturating_sub(5 * rows / 2).max(STAYS + 1);
        let late = |round: u64| front(round) - 20;
        for round in 0..ROUNDS {
            let new = (round * rows..(round + 1) * rows).map(|number| (job(number), Some(row())));
            let ranges =
                (round > 2).then(|| [(front(round - 1), late(round)), (late(round) + 1, front(round))]);
            let layer = Layer::of(round + 1, new.chain((round > 3).then(|| (job(late(round - 1)), None))));
            let ranges = ranges.into_iter().flatten().map(|(from, to)| (job(from), job(to)));
            base.write_durably(&layer.with_cleared(ranges)).unwrap();
        }
        let large = base.db.live_files().unwrap().iter().filter(|file| file.size > 100 << 10).count();
        assert!(large <= 5, "{large} of {ROUNDS} files are left");
        // What a crash leaves: the memtable is not flushed.
        let crashed = tempfile::tempdir().unwrap();
        for file in fs::read_dir(dir.path()).unwrap().flatten().filter(|file| file.path().is_file()) {
            // What is given back may be removed just now.
            let _ = fs::copy(file.path(), crashed.path().join(file.file_name()));
        }
        let left = (0..=STAYS).chain([late(ROUNDS - 1)]).chain(front(ROUNDS - 1)..ROUNDS * rows);
        let left: Vec<Vec<u8>> = left.map(|number| job(number).to_bytes()).collect();
        for base in [base, RocksBase::open(crashed.path()).unwrap()] {
            let found = base.scan(&job(0).to_bytes(), &job(ROUNDS * rows).to_bytes(), usize::MAX).unwrap();
            assert!(found.iter().map(|(key, _)| key).eq(&left), "{} rows for {}", found.len(), left.len());
        }
    }

    #[test]
    fn what_goes_between_rows_that_stay_gives_its_room_back() {
        const LAYER_BYTES: u64 = 4 << 20;
        const ROUNDS: u64 = 60;
        let dir = tempfile::tempdir().unwrap();
        let base = RocksBase::open(dir.path()).unwrap();
        let rows = OWN_FILES_ROWS as u64;
        let noise: Bytes = std::iter::repeat_with(|| fastrand::u8(..)).take(1 << 20).collect();
        let row = |number: u64| Row::Mark(noise.slice((number as usize % 1_024) << 10..).slice(..1 << 10));
        for round in 0..ROUNDS {
            let new = (round * rows..(round + 1) * rows).map(|number| (job(number), Some(row(number))));
            let old =
                round.checked_sub(2).into_iter().flat_map(|old| (old * rows..(old + 1) * rows).step_by(512));
            let ranges = old.map(|stays| (job(stays + 1), job(stays + 512)));
            base.write_durably(&Layer::of(round + 1, new).with_cleared(ranges)).unwrap();
        }
        base.db.wait_for_compact(&WaitForCompactOptions::default()).unwrap();
        let bytes = base.db.live_files().unwrap().iter().map(|file| file.size as u64).sum::<u64>();
        assert!(bytes < ROUNDS * LAYER_BYTES / 2, "{} MiB are left", bytes >> 20);
    }
}
