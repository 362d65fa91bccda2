//! A merging iterator over a key range, in either direction. It returns the newest version of each row from
//! the write buffers and the disk, and omits deleted rows.

use std::cmp::Ordering;
use std::iter::Peekable;
use std::ops::Bound;

use bytes::Bytes;

use super::base_store::{BaseError, BaseStore, RawRow, successor_key};
use super::deleted_ranges::DeletedRanges;
use super::state::{decode, read_key};
use super::write_buffer::WriteBuffer;
use crate::schema::key::Key;
use crate::schema::row::Row;

/// The number of rows that a scan reads from disk at a time.
const SCAN_CHUNK: usize = 256;
/// The size of the first read. It is small because many scans need only a few rows.
const SCAN_FIRST: usize = 16;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Direction {
    Forward,
    Back,
}

impl Direction {
    /// Compares two keys in scan order.
    fn order(self, one: &Key, other: &Key) -> Ordering {
        match self {
            Direction::Forward => one.cmp(other),
            Direction::Back => other.cmp(one),
        }
    }
}

type BufferRows<'a> = Box<dyn Iterator<Item = (Key, Option<&'a Row>)> + 'a>;

/// One write buffer's rows in the range, and its range deletions, which hide older rows.
struct BufferScan<'a> {
    rows: Peekable<BufferRows<'a>>,
    deleted_ranges: &'a DeletedRanges,
}

impl<'a> BufferScan<'a> {
    fn new(buffer: &'a WriteBuffer, rows: BufferRows<'a>) -> BufferScan<'a> {
        BufferScan { rows: rows.peekable(), deleted_ranges: buffer.deleted_range_set() }
    }
}

/// A scan that merges the write buffers, newest first, with the disk.
pub(crate) struct Scan<'a> {
    direction: Direction,
    buffers: Vec<BufferScan<'a>>,
    disk: Peekable<DiskScan<'a>>,
}

impl<'a> Scan<'a> {
    pub(crate) fn forward(
        buffers: impl Iterator<Item = &'a WriteBuffer>,
        base: &'a dyn BaseStore,
        from: Bound<&Key>,
        to: &Key,
    ) -> Scan<'a> {
        let buffer_scan = |buffer: &'a WriteBuffer| BufferScan::new(buffer, Box::new(buffer.range(from, to)));
        Scan::over(buffers.map(buffer_scan).collect(), DiskScan::new(base, Direction::Forward, from, to))
    }

    pub(crate) fn back(
        buffers: impl Iterator<Item = &'a WriteBuffer>,
        base: &'a dyn BaseStore,
        from: &Key,
        to: &Key,
    ) -> Scan<'a> {
        // An inverted range would panic.
        let from = from.min(to);
        let buffer_scan = |buffer: &'a WriteBuffer| {
            BufferScan::new(buffer, Box::new(buffer.range(Bound::Included(from), to).rev()))
        };
        Scan::over(
            buffers.map(buffer_scan).collect(),
            DiskScan::new(base, Direction::Back, Bound::Included(from), to),
        )
    }

    fn over(buffers: Vec<BufferScan<'a>>, mut disk: DiskScan<'a>) -> Scan<'a> {
        disk.deleted_ranges =
            buffers.iter().map(|buffer| buffer.deleted_ranges).filter(|ranges| !ranges.is_empty()).collect();
        Scan { direction: disk.direction, buffers, disk: disk.peekable() }
    }
}

/// The newest version of a row, which is still encoded if it is on disk.
pub(crate) enum ScannedRow<'a> {
    InBuffer(&'a Row),
    OnDisk(Vec<u8>),
}

impl ScannedRow<'_> {
    /// Returns the decoded row.
    pub(crate) fn read(self, key: &Key) -> Result<Row, BaseError> {
        match self {
            ScannedRow::InBuffer(row) => Ok(row.clone()),
            ScannedRow::OnDisk(bytes) => decode(key, Bytes::from(bytes)),
        }
    }
}

impl<'a> Iterator for Scan<'a> {
    type Item = Result<(Key, ScannedRow<'a>), BaseError>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            let direction = self.direction;
            let in_buffers =
                self.buffers.iter_mut().filter_map(|buffer| buffer.rows.peek().map(|(key, _)| key));
            let in_buffers = in_buffers.min_by(|one, other| direction.order(one, other)).cloned();
            let (key, is_on_disk) = match (in_buffers, self.disk.peek()) {
                (Some(key), None) => (key, false),
                (Some(key), Some(Ok((other, _)))) if direction.order(&key, other).is_le() => {
                    let is_on_disk = key == *other;
                    (key, is_on_disk)
                }
                (None | Some(_), _) => {
                    return self.disk.next().map(|row| row.map(|(key, row)| (key, ScannedRow::OnDisk(row))));
                }
            };
            if is_on_disk {
                self.disk.next();
            }
            let mut newest = None;
            for buffer in self.buffers.iter_mut().rev() {
                if let Some((_, row)) = buffer.rows.next_if(|(other, _)| *other == key) {
                    newest = row;
                } else if newest.is_some() && buffer.deleted_ranges.contains(&key) {
                    newest = None;
                }
            }
            if let Some(row) = newest {
                return Some(Ok((key, ScannedRow::InBuffer(row))));
            }
        }
    }
}

/// Scans the disk in bounded chunks, so that no storage iterator stays open for long.
struct DiskScan<'a> {
    base: &'a dyn BaseStore,
    direction: Direction,
    /// The remaining part of the range.
    from: Vec<u8>,
    to: Vec<u8>,
    chunk: std::vec::IntoIter<RawRow>,
    chunk_rows: usize,
    ended: bool,
    /// The range deletions of the write buffers.
    deleted_ranges: Vec<&'a DeletedRanges>,
}

impl<'a> DiskScan<'a> {
    fn new(base: &'a dyn BaseStore, direction: Direction, from: Bound<&Key>, to: &Key) -> DiskScan<'a> {
        let from = match from {
            Bound::Included(key) => key.to_bytes(),
            Bound::Excluded(key) => successor_key(key.to_bytes()),
            Bound::Unbounded => Vec::new(),
        };
        let chunk = Vec::new().into_iter();
        DiskScan {
            base,
            direction,
            from,
            to: to.to_bytes(),
            chunk,
            chunk_rows: SCAN_FIRST,
            ended: false,
            deleted_ranges: Vec::new(),
        }
    }

    fn refill(&mut self) -> Result<(), BaseError> {
        let rows = match self.direction {
            Direction::Forward => self.base.scan(&self.from, &self.to, self.chunk_rows)?,
            Direction::Back => self.base.scan_back(&self.from, &self.to, self.chunk_rows)?,
        };
        self.ended = rows.len() < self.chunk_rows;
        self.chunk_rows = SCAN_CHUNK;
        match (rows.last(), self.direction) {
            (Some((last, _)), Direction::Forward) => self.from = successor_key(last.clone()),
            (Some((last, _)), Direction::Back) => self.to = last.clone(),
            (None, _) => {}
        }
        self.chunk = rows.into_iter();
        Ok(())
    }

    /// Returns the next row on disk, even if a write buffer hides it.
    fn next_stored(&mut self) -> Option<Result<(Key, Vec<u8>), BaseError>> {
        if self.chunk.len() == 0
            && !self.ended
            && let Err(error) = self.refill()
        {
            self.ended = true;
            return Some(Err(error));
        }
        let (key, row) = self.chunk.next()?;
        Some(read_key(&key).map(|key| (key, row)))
    }

    /// Skips a deleted range, of which the disk may still have thousands of rows.
    fn skip_range(&mut self, from: &Key, to: &Key) {
        let (from, to) = (from.to_bytes(), to.to_bytes());
        let hidden = self.chunk.as_slice().iter().take_while(|(key, _)| (&from..&to).contains(&key)).count();
        if hidden < self.chunk.len() {
            self.chunk.by_ref().take(hidden).for_each(drop);
            return;
        }
        self.chunk = Vec::new().into_iter();
        match self.direction {
            Direction::Forward => self.from = to.max(std::mem::take(&mut self.from)),
            Direction::Back => self.to = from.min(std::mem::take(&mut self.to)),
        }
        self.ended |= self.from >= self.to;
    }
}

impl Iterator for DiskScan<'_> {
    type Item = Result<(Key, Vec<u8>), BaseError>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            let (key, row) = match self.next_stored()? {
                Ok(stored) => stored,
                Err(error) => return Some(Err(error)),
            };
            match self.deleted_ranges.iter().find_map(|deleted_ranges| deleted_ranges.range_of(&key)) {
                Some((from, to)) => self.skip_range(from, to),
                None => return Some(Ok((key, row))),
            }
        }
    }
}
