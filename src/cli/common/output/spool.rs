//! Holds data of any size until a command has read all of it, so that a failed read prints nothing.
//!
//! A spool starts in memory and moves to an unnamed temporary file, which only its owner can read and which disappears with
//! the process. Without a usable temporary directory, it stays in memory.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Read, Write};
use std::os::unix::fs::FileExt as _;

/// How much a spool buffers before it writes to its file. Shorter output needs no file.
const BUFFER_BYTES: usize = 256 << 10;
/// How much [`SortedSpool`] sorts in memory. Its merge takes 8 KiB for each such run.
const SORTED_RUN_BYTES: usize = 512 << 10;

/// Bytes that are appended, and then read any number of times.
#[derive(Default)]
pub(crate) struct Spool {
    file: Option<File>,
    lacks_file: bool,
    file_bytes: u64,
    /// The bytes after those in the file.
    buffer: Vec<u8>,
}

/// Reads a range of a spool.
pub(crate) struct SpoolReader<'a> {
    spool: &'a Spool,
    position: u64,
    end: u64,
}

impl Spool {
    pub(crate) fn reader(&self) -> SpoolReader<'_> {
        SpoolReader { spool: self, position: 0, end: self.len() }
    }

    /// Appends a record, which [`Spool::records`] returns in one piece.
    pub(crate) fn push(&mut self, record: &[u8]) -> io::Result<()> {
        self.write_all(&record.len().to_ne_bytes())?;
        self.write_all(record)
    }

    pub(crate) fn records(&self) -> impl Iterator<Item = io::Result<Vec<u8>>> {
        let mut reader = BufReader::new(self.reader());
        std::iter::from_fn(move || read_record(&mut reader).transpose())
    }

    fn len(&self) -> u64 {
        self.file_bytes + self.buffer.len() as u64
    }

    fn spill(&mut self) -> io::Result<()> {
        if self.file.is_none() {
            self.file = tempfile::tempfile().ok();
        }
        let Some(file) = &mut self.file else {
            self.lacks_file = true;
            return Ok(());
        };
        file.write_all(&self.buffer).map_err(|error| {
            let directory = std::env::temp_dir();
            io::Error::other(format!(
                "cannot write a temporary file in {}: {error}; free some space, or set TMPDIR",
                directory.display()
            ))
        })?;
        self.file_bytes = self.len();
        self.buffer.clear();
        Ok(())
    }
}

impl Write for Spool {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.buffer.len() + bytes.len() > BUFFER_BYTES && !self.lacks_file {
            self.spill()?;
        }
        self.buffer.extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Read for SpoolReader<'_> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let at_most = |bytes: u64| usize::try_from(bytes).unwrap_or(usize::MAX);
        let wanted = into.len().min(at_most(self.end - self.position));
        let Spool { file, file_bytes, buffer, .. } = self.spool;
        let count = match file {
            Some(file) if self.position < *file_bytes => {
                let count = wanted.min(at_most(file_bytes - self.position));
                file.read_exact_at(&mut into[..count], self.position)?;
                count
            }
            Some(_) | None => (&buffer[at_most(self.position - file_bytes)..]).read(&mut into[..wanted])?,
        };
        self.position += count as u64;
        Ok(count)
    }
}

fn read_record(reader: &mut BufReader<SpoolReader<'_>>) -> io::Result<Option<Vec<u8>>> {
    if reader.fill_buf()?.is_empty() {
        return Ok(None);
    }
    let mut length = [0; size_of::<usize>()];
    reader.read_exact(&mut length)?;
    let mut record = vec![0; usize::from_ne_bytes(length)];
    reader.read_exact(&mut record)?;
    Ok(Some(record))
}

/// A map from keys to values that is read in the order of its keys. It is an external merge sort.
#[derive(Default)]
pub(crate) struct SortedSpool {
    spool: Spool,
    /// Where each sorted run ends in the spool.
    run_ends: Vec<u64>,
    run: BTreeMap<Vec<u8>, Vec<u8>>,
    run_bytes: usize,
}

impl SortedSpool {
    /// Adds a value, or replaces the one with this key.
    pub(crate) fn insert(&mut self, key: Vec<u8>, value: Vec<u8>) -> io::Result<()> {
        self.run_bytes += key.len() + value.len();
        self.run.insert(key, value);
        if self.run_bytes >= SORTED_RUN_BYTES { self.end_run() } else { Ok(()) }
    }

    /// Returns each key with its value, in ascending order.
    pub(crate) fn entries(&mut self) -> io::Result<impl Iterator<Item = io::Result<(Vec<u8>, Vec<u8>)>>> {
        self.end_run()?;
        let (spool, starts) = (&self.spool, std::iter::once(&0).chain(&self.run_ends));
        let reader =
            |(start, end): (&u64, &u64)| BufReader::new(SpoolReader { spool, position: *start, end: *end });
        let mut runs: Vec<_> = starts.zip(&self.run_ends).map(reader).collect();
        let mut heads = BinaryHeap::new();
        for (number, run) in runs.iter_mut().enumerate() {
            heads.extend(read_record(run)?.map(|key| Reverse((key, number))));
        }
        let mut next = move || {
            while let Some(Reverse((key, number))) = heads.pop() {
                let value = read_record(&mut runs[number])?.ok_or(io::ErrorKind::UnexpectedEof)?;
                heads.extend(read_record(&mut runs[number])?.map(|key| Reverse((key, number))));
                let is_replaced = heads.peek().is_some_and(|Reverse((next, _))| *next == key);
                if !is_replaced {
                    return Ok(Some((key, value)));
                }
            }
            io::Result::Ok(None)
        };
        Ok(std::iter::from_fn(move || next().transpose()))
    }

    fn end_run(&mut self) -> io::Result<()> {
        for (key, value) in std::mem::take(&mut self.run) {
            self.spool.push(&key)?;
            self.spool.push(&value)?;
        }
        self.run_ends.push(self.spool.len());
        self.run_bytes = 0;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_of_any_size_come_back_with_and_without_a_file() {
        let records = [0, 1, BUFFER_BYTES - 20, 30, 3 * BUFFER_BYTES, 0, 9]
            .map(|bytes| vec![bytes.to_le_bytes()[0]; bytes]);
        for lacks_file in [false, true] {
            let mut spool = Spool { lacks_file, ..Spool::default() };
            records.iter().for_each(|record| spool.push(record).unwrap());
            assert_eq!(spool.buffer.len() < BUFFER_BYTES, !lacks_file);
            assert!(spool.records().map(Result::unwrap).eq(records.clone()));
        }
    }

    #[test]
    fn sorted_spool_equals_a_map_across_many_runs() {
        let (mut spool, mut map) = (SortedSpool::default(), BTreeMap::new());
        for number in 0..400_u32 {
            let (key, value) =
                ((number * 37 % 300).to_string().into_bytes(), number.to_le_bytes().repeat(2_000));
            spool.insert(key.clone(), value.clone()).unwrap();
            map.insert(key, value);
        }
        assert!(spool.run_ends.len() >= 5);
        assert!(spool.entries().unwrap().map(Result::unwrap).eq(map));
    }
}
