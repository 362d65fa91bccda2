//! Reads the rows as they were before the current command. Rows that had to be read from disk are cached for
//! later commands, because a run that starts usually finishes soon afterwards.

use std::cell::RefCell;

use foldhash::fast::RandomState;
use indexmap::IndexMap;

use super::base_store::BaseError;
use super::state::Tables;
use crate::index::active::Indexes;
use crate::schema::key::Key;
use crate::schema::row::Row;

/// The results of disk reads, by key.
type DiskReads = IndexMap<Key, Option<Row>, RandomState>;

#[derive(Debug)]
pub(crate) struct ReadCache<'a> {
    tables: &'a Tables,
    disk_reads: RefCell<DiskReads>,
    /// The indexed row that was read last. A command often writes the row that it has just read.
    last_read: RefCell<Option<(Key, Option<Row>)>>,
}

impl ReadCache<'_> {
    pub(crate) fn new(tables: &Tables) -> ReadCache<'_> {
        ReadCache { tables, disk_reads: RefCell::default(), last_read: RefCell::default() }
    }

    /// Returns the rows that were read from disk.
    pub(crate) fn finish(self) -> impl Iterator<Item = (Key, Row)> + use<> {
        self.disk_reads.into_inner().into_iter().filter_map(|(key, row)| Some((key, row?)))
    }

    pub(crate) fn get(&self, key: &Key) -> Result<Option<Row>, BaseError> {
        let row = self.look_up(key)?;
        if Indexes::is_indexed(key) {
            self.last_read.replace(Some((key.clone(), row.clone())));
        }
        Ok(row)
    }

    /// Returns the old value of a row that is about to be written, if an in-memory index needs it.
    pub(crate) fn old_indexed_row(&self, key: &Key) -> Result<Option<Row>, BaseError> {
        match self.last_read.take() {
            Some((read, row)) if read == *key => Ok(row),
            Some(_) | None if Indexes::is_indexed(key) => self.look_up(key),
            Some(_) | None => Ok(None),
        }
    }

    fn look_up(&self, key: &Key) -> Result<Option<Row>, BaseError> {
        if let Some(row) = self.tables.in_buffers(key) {
            return Ok(row.cloned());
        }
        let mut disk_reads = self.disk_reads.borrow_mut();
        if let Some(row) = disk_reads.get(key) {
            return Ok(row.clone());
        }
        let row = self.tables.on_disk(key)?;
        if row.is_some() {
            disk_reads.insert(key.clone(), row.clone());
        }
        Ok(row)
    }

    /// Prefetches in one batch the rows that are only on disk. Reading them one by one would take longer than
    /// all other work on them.
    pub(crate) fn prefetch(&self, keys: impl Iterator<Item = Key>) -> Result<(), BaseError> {
        self.disk_reads.borrow_mut().extend(self.tables.on_disk_many(keys)?);
        Ok(())
    }
}
