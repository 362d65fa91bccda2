//! The interface through which the state machine reads from disk: point reads and bounded, ordered scans.
//! Writes do not use it: the storage module flushes one sealed write buffer at a time.

use std::fmt;
use std::sync::Arc;

use crate::schema::level::NEWEST;

/// An encoded key and its encoded row, as stored on disk.
pub type RawRow = (Vec<u8>, Vec<u8>);

/// A callback that receives an encoded key and its encoded row.
pub type RowVisitor<'a> = dyn FnMut(&[u8], &[u8]) -> Result<(), BaseError> + 'a;

/// The batch size of the default implementation of [`BaseStore::for_each`].
const SCAN_BATCH_ROWS: usize = 256;

/// Returns the smallest key that is greater than `key`.
pub(crate) fn successor_key(mut key: Vec<u8>) -> Vec<u8> {
    key.push(0);
    key
}

/// The durable tables below the in-memory write buffers.
pub trait BaseStore: Send + Sync + fmt::Debug {
    /// Reads the row with this key.
    ///
    /// # Errors
    /// Fails only if storage fails. The node then stops.
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, BaseError>;

    /// Reads many rows at once and returns them in the order of `keys`.
    ///
    /// # Errors
    /// Fails only if storage fails. The node then stops.
    fn get_many(&self, keys: Vec<Vec<u8>>) -> Result<Vec<Option<Vec<u8>>>, BaseError> {
        keys.iter().map(|key| self.get(key)).collect()
    }

    /// Returns the first `limit` rows with `from <= key < to`, in key order.
    ///
    /// # Errors
    /// Fails only if storage fails. The node then stops.
    fn scan(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<RawRow>, BaseError>;

    /// Passes each row with `from <= key < to` to `visit`, in key order, without collecting the rows.
    ///
    /// # Errors
    /// Fails if storage fails, or as soon as `visit` fails.
    fn for_each(&self, from: &[u8], to: &[u8], visit: &mut RowVisitor<'_>) -> Result<(), BaseError> {
        let mut from = from.to_vec();
        loop {
            let rows = self.scan(&from, to, SCAN_BATCH_ROWS)?;
            rows.iter().try_for_each(|(key, row)| visit(key, row))?;
            match rows.into_iter().nth(SCAN_BATCH_ROWS - 1) {
                Some((last, _)) => from = successor_key(last),
                None => return Ok(()),
            }
        }
    }

    /// Passes the first `limit` rows with `from <= key < to` to `visit`, in key order, without collecting
    /// them.
    ///
    /// # Errors
    /// Fails if storage fails, or as soon as `visit` fails.
    fn for_each_limited(
        &self,
        from: &[u8],
        to: &[u8],
        limit: usize,
        visit: &mut RowVisitor<'_>,
    ) -> Result<(), BaseError> {
        self.scan(from, to, limit)?.iter().try_for_each(|(key, row)| visit(key, row))
    }

    /// Returns the last `limit` rows with `from <= key < to`, in reverse key order.
    ///
    /// # Errors
    /// Fails only if storage fails. The node then stops.
    fn scan_back(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<RawRow>, BaseError>;

    /// Returns a point-in-time view that later writes do not affect. A store that is never written while it
    /// is read may return itself.
    fn snapshot(&self) -> Arc<dyn BaseStore + '_>;
}

impl<B: BaseStore + ?Sized> BaseStore for &B {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, BaseError> {
        (**self).get(key)
    }

    fn get_many(&self, keys: Vec<Vec<u8>>) -> Result<Vec<Option<Vec<u8>>>, BaseError> {
        (**self).get_many(keys)
    }

    fn scan(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<RawRow>, BaseError> {
        (**self).scan(from, to, limit)
    }

    fn for_each(&self, from: &[u8], to: &[u8], visit: &mut RowVisitor<'_>) -> Result<(), BaseError> {
        (**self).for_each(from, to, visit)
    }

    fn for_each_limited(
        &self,
        from: &[u8],
        to: &[u8],
        limit: usize,
        visit: &mut RowVisitor<'_>,
    ) -> Result<(), BaseError> {
        (**self).for_each_limited(from, to, limit, visit)
    }

    fn scan_back(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<RawRow>, BaseError> {
        (**self).scan_back(from, to, limit)
    }

    fn snapshot(&self) -> Arc<dyn BaseStore + '_> {
        (**self).snapshot()
    }
}

/// The disk failed, or it contains data that this version cannot read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BaseError {
    #[error("storage failed: {0}")]
    Storage(String),
    #[error("row {key} cannot be read: {problem}")]
    Corrupt { key: String, problem: String },
    #[error(
        "the cluster's feature level is {level}, but this release supports only levels up to \
     {NEWEST}; use the newer release"
    )]
    UnsupportedLevel { level: u32 },
}

/// An empty base store, for a state machine that exists only in memory.
#[derive(Clone, Copy, Debug, Default)]
pub struct EmptyBaseStore;

impl BaseStore for EmptyBaseStore {
    fn get(&self, _key: &[u8]) -> Result<Option<Vec<u8>>, BaseError> {
        Ok(None)
    }

    fn scan(&self, _from: &[u8], _to: &[u8], _limit: usize) -> Result<Vec<RawRow>, BaseError> {
        Ok(Vec::new())
    }

    fn scan_back(&self, _from: &[u8], _to: &[u8], _limit: usize) -> Result<Vec<RawRow>, BaseError> {
        Ok(Vec::new())
    }

    fn snapshot(&self) -> Arc<dyn BaseStore + '_> {
        Arc::new(EmptyBaseStore)
    }
}
