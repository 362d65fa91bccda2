//! A merging iterator over a key range, in either direction. It returns the newest version of each row from
//! the write buffers and the disk, and omits deleted rows.

use std::cmp::Ordering;
use std::iter::Peekable;
use std::ops::Bound;

use bytes::Bytes;

use super::base::{Base, BaseError, RawRow, after};
use super::cleared::Cleared;
use super::key::Key;
use super::layer::Layer;
use super::row::Row;
use super::tables::{decode, read_key};

/// The number of rows that a scan reads from disk at a time.
const SCAN_CHUNK: usize = 256;
/// The size of the first read. It is small because many scans need only a few rows.
const SCAN_FIRST: usize = 16;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Way {
    Forward,
    Back,
}

impl Way {
    /// Compares two keys in scan order.
    fn order(self, one: &Key, other: &Key) -> Ordering {
        match self {
            Way::Forward => one.cmp(other),
            Way::Back => other.cmp(one),
        }
    }
}

type LayerRows<'a> = Box<dyn Iterator<Item = (Key, Option<&'a Row>)> + 'a>;

/// One write buffer's rows in the range, and its range deletions, which hide older rows.
struct Part<'a> {
    rows: Peekable<LayerRows<'a>>,
    cleared: &'a Cleared,
}

impl<'a> Part<'a> {
    fn new(layer: &'a Layer, rows: LayerRows<'a>) -> Part<'a> {
        Part { rows: rows.peekable(), cleared: layer.ranges() }
    }
}

/// A scan that merges the write buffers, newest first, with the disk.
pub(super) struct Scan<'a> {
    way: Way,
    layers: Vec<Part<'a>>,
    disk: Peekable<DiskScan<'a>>,
}

impl<'a> Scan<'a> {
    pub(super) fn forward(
        layers: impl Iterator<Item = &'a Layer>,
        base: &'a dyn Base,
        from: Bound<&Key>,
        to: &Key,
    ) -> Scan<'a> {
        let part = |layer: &'a Layer| Part::new(layer, Box::new(layer.range(from, to)));
        Scan::over(layers.map(part).collect(), DiskScan::new(base, Way::Forward, from, to))
    }

    pub(super) fn back(
        layers: impl Iterator<Item = &'a Layer>,
        base: &'a dyn Base,
        from: &Key,
        to: &Key,
    ) -> Scan<'a> {
        // An inverted range would panic.
        let from = from.min(to);
        let part =
            |layer: &'a Layer| Part::new(layer, Box::new(layer.range(Bound::Included(from), to).rev()));
        Scan::over(layers.map(part).collect(), DiskScan::new(base, Way::Back, Bound::Included(from), to))
    }

    fn over(layers: Vec<Part<'a>>, mut disk: DiskScan<'a>) -> Scan<'a> {
        disk.cleared = layers.iter().map(|layer| layer.cleared).filter(|ranges| !ranges.is_empty()).collect();
        Scan { way: disk.way, layers, disk: disk.peekable() }
    }
}

/// The newest version of a row, which is still encoded if it is on disk.
pub(super) enum Newest<'a> {
    InLayer(&'a Row),
    OnDisk(Vec<u8>),
}

impl Newest<'_> {
    /// Returns the decoded row.
    pub(super) fn read(self, key: &Key) -> Result<Row, BaseError> {
        match self {
            Newest::InLayer(row) => Ok(row.clone()),
            Newest::OnDisk(bytes) => decode(key, Bytes::from(bytes)),
        }
    }
}

impl<'a> Iterator for Scan<'a> {
    type Item = Result<(Key, Newest<'a>), BaseError>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            let way = self.way;
            let in_layers = self.layers.iter_mut().filter_map(|layer| layer.rows.peek().map(|(key, _)| key));
            let in_layers = in_layers.min_by(|one, other| way.order(one, other)).cloned();
            let (key, is_on_disk) = match (in_layers, self.disk.peek()) {
                (Some(key), None) => (key, false),
                (Some(key), Some(Ok((other, _)))) if way.order(&key, other).is_le() => {
                    let is_on_disk = key == *other;
                    (key, is_on_disk)
                }
                (None | Some(_), _) => {
                    return self.disk.next().map(|row| row.map(|(key, row)| (key, Newest::OnDisk(row))));
                }
            };
            if is_on_disk {
                self.disk.next();
            }
            let mut newest = None;
            for layer in self.layers.iter_mut().rev() {
                if let Some((_, row)) = layer.rows.next_if(|(other, _)| *other == key) {
                    newest = row;
                } else if newest.is_some() && layer.cleared.has(&key) {
                    newest = None;
                }
            }
            if let Some(row) = newest {
                return Some(Ok((key, Newest::InLayer(row))));
            }
        }
    }
}

/// Scans the disk in bounded chunks, so that no storage iterator stays open for long.
struct DiskScan<'a> {
    base: &'a dyn Base,
    way: Way,
    /// The remaining part of the range.
    from: Vec<u8>,
    to: Vec<u8>,
    chunk: std::vec::IntoIter<RawRow>,
    chunk_rows: usize,
    ended: bool,
    /// The range deletions of the write buffers.
    cleared: Vec<&'a Cleared>,
}

impl<'a> DiskScan<'a> {
    fn new(base: &'a dyn Base, way: Way, from: Bound<&Key>, to: &Key) -> DiskScan<'a> {
        let from = match from {
            Bound::Included(key) => key.to_bytes(),
            Bound::Excluded(key) => after(key.to_bytes()),
            Bound::Unbounded => Vec::new(),
        };
        let chunk = Vec::new().into_iter();
        DiskScan {
            base,
            way,
            from,
            to: to.to_bytes(),
            chunk,
            chunk_rows: SCAN_FIRST,
            ended: false,
            cleared: Vec::new(),
        }
    }

    fn refill(&mut self) -> Result<(), BaseError> {
        let rows = match self.way {
            Way::Forward => self.base.scan(&self.from, &self.to, self.chunk_rows)?,
            Way::Back => self.base.scan_back(&self.from, &self.to, self.chunk_rows)?,
        };
        self.ended = rows.len() < self.chunk_rows;
        self.chunk_rows = SCAN_CHUNK;
        match (rows.last(), self.way) {
            (Some((last, _)), Way::Forward) => self.from = after(last.clone()),
            (Some((last, _)), Way::Back) => self.to = last.clone(),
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
    fn pass_over(&mut self, from: &Key, to: &Key) {
        let (from, to) = (from.to_bytes(), to.to_bytes());
        let hidden = self.chunk.as_slice().iter().take_while(|(key, _)| (&from..&to).contains(&key)).count();
        if hidden < self.chunk.len() {
            self.chunk.by_ref().take(hidden).for_each(drop);
            return;
        }
        self.chunk = Vec::new().into_iter();
        match self.way {
            Way::Forward => self.from = to.max(std::mem::take(&mut self.from)),
            Way::Back => self.to = from.min(std::mem::take(&mut self.to)),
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
            match self.cleared.iter().find_map(|cleared| cleared.range_of(&key)) {
                Some((from, to)) => self.pass_over(from, to),
                None => return Some(Ok((key, row))),
            }
        }
    }
}
