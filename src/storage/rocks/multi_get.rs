//! Reads many rows at once.
//!
//! Rows that are requested together usually have adjacent keys, such as jobs that were submitted
//! consecutively. One iterator pass finds them and opens each SST block only once. If the keys turn out to be
//! scattered, the remaining rows are fetched with point lookups.

use rocksdb::{DB, DBRawIterator, Error, ErrorKind, ReadOptions, Snapshot};

/// The minimum number of keys for which an iterator pays off.
const ITERATOR_KEYS_MIN: usize = 16;
/// The number of rows to step over before seeking to the next key instead.
const STEPS_BEFORE_SEEK: usize = 4;
/// The number of tombstones that one iterator step may skip. There can be millions of consecutive tombstones.
const SKIPPED_TOMBSTONES_MAX: u64 = 64;
/// The number of seeks that are allowed before the keys may be considered scattered.
const INITIAL_SEEKS_MAX: usize = 4;

/// A source of rows: the live database or a RocksDB snapshot.
pub(super) trait RowSource {
    fn lookup(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Error>;
    fn lookup_many<'k>(&self, keys: impl Iterator<Item = &'k Vec<u8>>)
    -> Vec<Result<Option<Vec<u8>>, Error>>;
    fn open_iterator(&self, options: ReadOptions) -> DBRawIterator<'_>;
}

/// The live database, with read options that are reused for every row.
impl RowSource for (&DB, &ReadOptions) {
    fn lookup(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        self.0.get_opt(key, self.1)
    }

    fn lookup_many<'k>(
        &self,
        keys: impl Iterator<Item = &'k Vec<u8>>,
    ) -> Vec<Result<Option<Vec<u8>>, Error>> {
        self.0.multi_get_opt(keys, self.1)
    }

    fn open_iterator(&self, options: ReadOptions) -> DBRawIterator<'_> {
        self.0.raw_iterator_opt(options)
    }
}

impl RowSource for Snapshot<'_> {
    fn lookup(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        self.get(key)
    }

    fn lookup_many<'k>(
        &self,
        keys: impl Iterator<Item = &'k Vec<u8>>,
    ) -> Vec<Result<Option<Vec<u8>>, Error>> {
        self.multi_get(keys)
    }

    fn open_iterator(&self, options: ReadOptions) -> DBRawIterator<'_> {
        self.raw_iterator_opt(options)
    }
}

/// Returns the row of each key, in the same order as `keys`.
pub(super) fn get_many(source: &impl RowSource, keys: &[Vec<u8>]) -> Result<Vec<Option<Vec<u8>>>, Error> {
    if keys.len() < ITERATOR_KEYS_MIN {
        return source.lookup_many(keys.iter()).into_iter().collect();
    }
    let mut sorted: Vec<usize> = (0..keys.len()).collect();
    sorted.sort_unstable_by_key(|at| &keys[*at]);
    let mut rows = vec![None; keys.len()];
    let mut cursor = Cursor::new(source);
    for (visited, at) in sorted.iter().enumerate() {
        if cursor.seeks > INITIAL_SEEKS_MAX.max(visited / 2) {
            let rest = &sorted[visited..];
            let found = source.lookup_many(rest.iter().map(|at| &keys[*at]));
            for (at, row) in rest.iter().zip(found) {
                rows[*at] = row?;
            }
            break;
        }
        rows[*at] = cursor.row(&keys[*at])?;
    }
    Ok(rows)
}

struct Cursor<'a, S> {
    source: &'a S,
    iterator: DBRawIterator<'a>,
    /// The number of keys that required a seek.
    seeks: usize,
}

impl<'a, S: RowSource> Cursor<'a, S> {
    fn new(source: &'a S) -> Cursor<'a, S> {
        let mut options = ReadOptions::default();
        options.set_max_skippable_internal_keys(SKIPPED_TOMBSTONES_MAX);
        Cursor { source, iterator: source.open_iterator(options), seeks: 0 }
    }

    /// Returns the row of `key`. Keys must be passed in ascending order.
    fn row(&mut self, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        for _ in 0..STEPS_BEFORE_SEEK {
            if self.iterator.key().is_none_or(|at| at >= key) {
                break;
            }
            self.iterator.next();
        }
        if self.iterator.key().is_none_or(|at| at < key) {
            self.seeks += 1;
            self.iterator.seek(key);
        }
        match self.iterator.status() {
            Ok(()) => Ok(self.iterator.item().filter(|(at, _)| *at == key).map(|(_, row)| row.to_vec())),
            Err(error) if error.kind() == ErrorKind::Incomplete => self.source.lookup(key),
            Err(error) => Err(error),
        }
    }
}
