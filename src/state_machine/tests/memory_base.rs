//! An in-memory base store that sealed write buffers are flushed to. It counts reads.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;

use crate::{BaseError, BaseStore, Key, RawRow, WriteBuffer};

#[derive(Debug, Default)]
pub(super) struct MemoryBase {
    rows: Mutex<BTreeMap<Vec<u8>, Vec<u8>>>,
    /// The keys of all point lookups, whether single or batched.
    lookups: Mutex<Vec<Vec<u8>>>,
    /// The number of rows that lookups and scans have read.
    rows_read: AtomicUsize,
}

impl MemoryBase {
    /// Writes one write buffer atomically.
    pub(super) fn write(&self, buffer: &WriteBuffer) {
        let mut rows = self.rows.lock();
        buffer.deleted_ranges().for_each(|(from, to)| rows.retain(|key, _| !(&from..&to).contains(&key)));
        for (key, row) in buffer.encoded() {
            match row {
                Some(row) => rows.insert(key, row.to_vec()),
                None => rows.remove(&key),
            };
        }
    }

    /// Returns the number of rows that were read since the last call.
    pub(super) fn take_rows_read(&self) -> usize {
        self.rows_read.swap(0, Ordering::Relaxed)
    }

    fn collect_and_count<'a>(&self, rows: impl Iterator<Item = (&'a Vec<u8>, &'a Vec<u8>)>) -> Vec<RawRow> {
        let rows: Vec<RawRow> = rows.map(|(key, row)| (key.clone(), row.clone())).collect();
        self.rows_read.fetch_add(rows.len(), Ordering::Relaxed);
        rows
    }

    /// Returns the keys that were looked up since the last call.
    pub(super) fn take_lookups(&self) -> Vec<Key> {
        let keys = std::mem::take(&mut *self.lookups.lock());
        keys.iter().map(|key| Key::from_bytes(key).unwrap()).collect()
    }
}

impl BaseStore for MemoryBase {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, BaseError> {
        self.lookups.lock().push(key.to_vec());
        self.rows_read.fetch_add(1, Ordering::Relaxed);
        Ok(self.rows.lock().get(key).cloned())
    }

    fn scan(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<RawRow>, BaseError> {
        let rows = self.rows.lock();
        Ok(self.collect_and_count(rows.range(from.to_vec()..to.to_vec()).take(limit)))
    }

    fn scan_back(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<RawRow>, BaseError> {
        let rows = self.rows.lock();
        Ok(self.collect_and_count(rows.range(from.to_vec()..to.to_vec()).rev().take(limit)))
    }

    fn snapshot(&self) -> Arc<dyn BaseStore + '_> {
        Arc::new(self)
    }
}
