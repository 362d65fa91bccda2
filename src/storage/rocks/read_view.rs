//! A point-in-time view of the state (a RocksDB snapshot), for long reads that run concurrently with writes.

use std::fmt;
use std::sync::Arc;

use raftsman_state_machine::{BaseError, BaseStore, RawRow};
use rocksdb::{IteratorMode, ReadOptions, Snapshot};

use super::multi_get::get_many;
use super::{FirstCorruption, range, raw_rows, storage_error};

pub(super) struct ReadView<'a> {
    pub(super) rows: Snapshot<'a>,
    pub(super) corruption: &'a FirstCorruption,
    pub(super) _reader: Arc<()>,
}

impl ReadView<'_> {
    fn rows(
        &self,
        from: &[u8],
        to: &[u8],
        mode: IteratorMode<'_>,
        limit: usize,
    ) -> Result<Vec<RawRow>, BaseError> {
        if from >= to {
            return Ok(Vec::new());
        }
        let mut options: ReadOptions = range(from, to);
        // Long listings must not evict the blocks that writers need from the block cache.
        options.fill_cache(false);
        self.corruption.record(raw_rows(self.rows.iterator_opt(mode, options), limit))
    }
}

impl BaseStore for ReadView<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, BaseError> {
        self.corruption.record(self.rows.get(key).map_err(storage_error))
    }

    fn get_many(&self, keys: Vec<Vec<u8>>) -> Result<Vec<Option<Vec<u8>>>, BaseError> {
        self.corruption.record(get_many(&self.rows, &keys).map_err(storage_error))
    }

    fn scan(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<RawRow>, BaseError> {
        self.rows(from, to, IteratorMode::Start, limit)
    }

    fn scan_back(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<RawRow>, BaseError> {
        self.rows(from, to, IteratorMode::End, limit)
    }

    fn snapshot(&self) -> Arc<dyn BaseStore + '_> {
        Arc::new(self)
    }
}

impl fmt::Debug for ReadView<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("ReadView").field(&self.rows.sequence_number()).finish()
    }
}
