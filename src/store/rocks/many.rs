//! Reads many rows at once.
//!
//! Rows that are requested together usually have adjacent keys, such as jobs that were submitted
//! consecutively. One iterator pass finds them and opens each SST block only once. If the keys turn out to be
//! scattered, the remaining rows are fetched with point lookups.

use rocksdb::{DB, DBRawIterator, Error, ErrorKind, ReadOptions, Snapshot};

/// The minimum number of keys for which an iterator pays off.
const WALK_KEYS: usize = 16;
/// The number of rows to step over before seeking to the next key instead.
const STEPS: usize = 4;
/// The number of tombstones that one iterator step may skip. There can be millions of consecutive tombstones.
const DELETED_ROWS: u64 = 64;
/// The number of seeks that are allowed before the keys may be considered scattered.
const SOUGHT: usize = 4;

/// A source of rows: the live database or a RocksDB snapshot.
pub(super) trait Source {
    fn one(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Error>;
    fn some<'k>(&self, keys: impl Iterator<Item = &'k Vec<u8>>) -> Vec<Result<Option<Vec<u8>>, Error>>;
    fn walk(&self, options: ReadOptions) -> DBRawIterator<'_>;
}

/// The live database, with read options that are reused for every row.
impl Source for (&DB, &ReadOptions) {
    fn one(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        self.0.get_opt(key, self.1)
    }

    fn some<'k>(&self, keys: impl Iterator<Item = &'k Vec<u8>>) -> Vec<Result<Option<Vec<u8>>, Error>> {
        self.0.multi_get_opt(keys, self.1)
    }

    fn walk(&self, options: ReadOptions) -> DBRawIterator<'_> {
        self.0.raw_iterator_opt(options)
    }
}

impl Source for Snapshot<'_> {
    fn one(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        self.get(key)
    }

    fn some<'k>(&self, keys: impl Iterator<Item = &'k Vec<u8>>) -> Vec<Result<Option<Vec<u8>>, Error>> {
        self.multi_get(keys)
    }

    fn walk(&self, options: ReadOptions) -> DBRawIterator<'_> {
        self.raw_iterator_opt(options)
    }
}

/// Returns the row of each key, in the same order as `keys`.
pub(super) fn get_many(source: &impl Source, keys: &[Vec<u8>]) -> Result<Vec<Option<Vec<u8>>>, Error> {
    if keys.len() < WALK_KEYS {
        return source.some(keys.iter()).into_iter().collect();
    }
    let mut sorted: Vec<usize> = (0..keys.len()).collect();
    sorted.sort_unstable_by_key(|at| &keys[*at]);
    let mut rows = vec![None; keys.len()];
    let mut walk = Walk::along(source);
    for (walked, at) in sorted.iter().enumerate() {
        if walk.sought > SOUGHT.max(walked / 2) {
            let rest = &sorted[walked..];
            let found = source.some(rest.iter().map(|at| &keys[*at]));
            for (at, row) in rest.iter().zip(found) {
                rows[*at] = row?;
            }
            break;
        }
        rows[*at] = walk.row(&keys[*at])?;
    }
    Ok(rows)
}

struct Walk<'a, S> {
    source: &'a S,
    place: DBRawIterator<'a>,
    /// The number of keys that required a seek.
    sought: usize,
}

impl<'a, S: Source> Walk<'a, S> {
    fn along(source: &'a S) -> Walk<'a, S> {
        let mut options = ReadOptions::default();
        options.set_max_skippable_internal_keys(DELETED_ROWS);
        Walk { source, place: source.walk(options), sought: 0 }
    }

    /// Returns the row of `key`. Keys must be passed in ascending order.
    fn row(&mut self, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        for _ in 0..STEPS {
            if self.place.key().is_none_or(|at| at >= key) {
                break;
            }
            self.place.next();
        }
        if self.place.key().is_none_or(|at| at < key) {
            self.sought += 1;
            self.place.seek(key);
        }
        match self.place.status() {
            Ok(()) => Ok(self.place.item().filter(|(at, _)| *at == key).map(|(_, row)| row.to_vec())),
            Err(error) if error.kind() == ErrorKind::Incomplete => self.source.one(key),
            Err(error) => Err(error),
        }
    }
}
