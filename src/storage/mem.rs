//! An in-memory base store for tests and the simulation.
//!
//! The conformance test below checks that it returns the same results as RocksDB, including after RocksDB is
//! reopened.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::RwLock;
use raftsman_state_machine::{BaseError, BaseStore, RawRow};

#[derive(Debug, Default)]
pub struct MemBase {
    rows: RwLock<BTreeMap<Vec<u8>, Bytes>>,
}

impl MemBase {
    /// Applies one batch of changes: `Some` stores a row and `None` deletes it.
    pub fn write(&self, changes: impl Iterator<Item = (Vec<u8>, Option<Bytes>)>) {
        let mut rows = self.rows.write();
        for (key, row) in changes {
            match row {
                Some(row) => rows.insert(key, row),
                None => rows.remove(&key),
            };
        }
    }

    /// Deletes all rows in the given key ranges. The end of each range is exclusive.
    pub fn clear(&self, ranges: impl Iterator<Item = (Vec<u8>, Vec<u8>)>) {
        let mut rows = self.rows.write();
        ranges.for_each(|(from, to)| rows.retain(|key, _| !(&from..&to).contains(&key)));
    }

    pub fn len(&self) -> usize {
        self.rows.read().len()
    }

    pub fn is_empty(&self) -> bool {
        self.rows.read().is_empty()
    }
}

impl BaseStore for MemBase {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, BaseError> {
        Ok(self.rows.read().get(key).map(|row| row.to_vec()))
    }

    fn scan(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<RawRow>, BaseError> {
        if from >= to {
            return Ok(Vec::new());
        }
        let rows = self.rows.read();
        let range = rows.range::<[u8], _>((Bound::Included(from), Bound::Excluded(to)));
        Ok(range.take(limit).map(|(key, row)| (key.clone(), row.to_vec())).collect())
    }

    fn scan_back(&self, from: &[u8], to: &[u8], limit: usize) -> Result<Vec<RawRow>, BaseError> {
        if from >= to {
            return Ok(Vec::new());
        }
        let rows = self.rows.read();
        let range = rows.range::<[u8], _>((Bound::Included(from), Bound::Excluded(to))).rev();
        Ok(range.take(limit).map(|(key, row)| (key.clone(), row.to_vec())).collect())
    }

    fn snapshot(&self) -> Arc<dyn BaseStore + '_> {
        Arc::new(MemBase { rows: RwLock::new(self.rows.read().clone()) })
    }
}

#[cfg(test)]
#[cfg(feature = "server")]
mod tests {
    use super::super::engine::StateEngine as _;
    use super::super::rocks::RocksBase;
    use super::super::tests::seed;
    use super::*;

    /// Generates short keys from a small alphabet, so that keys often collide, share prefixes or are empty.
    fn key(random: &mut fastrand::Rng) -> Vec<u8> {
        (0..random.usize(0..4)).map(|_| *random.choice(&[0, 1, b'a', 255]).unwrap()).collect()
    }

    fn batch(random: &mut fastrand::Rng) -> Vec<(Vec<u8>, Option<Bytes>)> {
        let change = |random: &mut fastrand::Rng| {
            let row = random.bool().then(|| Bytes::from(vec![random.u8(..); random.usize(0..300)]));
            (key(random), row)
        };
        (0..random.usize(0..20)).map(|_| change(random)).collect()
    }

    fn compare(memory: &MemBase, disk: &RocksBase, random: &mut fastrand::Rng) {
        let (one, other) = (key(random), key(random));
        assert_eq!(memory.get(&one), disk.get(&one));
        let limit = random.usize(0..40);
        assert_eq!(memory.scan(&one, &other, limit), disk.scan(&one, &other, limit));
        assert_eq!(memory.scan_back(&one, &other, limit), disk.scan_back(&one, &other, limit));
        let everything = (&[][..], &[255; 8][..]);
        assert_eq!(
            memory.scan(everything.0, everything.1, 1000),
            disk.scan(everything.0, everything.1, 1000)
        );
    }

    #[test]
    fn memory_and_rocksdb_return_same_results() {
        let mut random = fastrand::Rng::with_seed(seed("store_mem_conformance"));
        let dir = tempfile::tempdir().unwrap();
        let memory = MemBase::default();
        let mut disk = RocksBase::open(dir.path()).unwrap();
        let mut reopened = 0;
        for _ in 0..2000 {
            match random.u8(0..100) {
                0 => {
                    disk.flush().unwrap();
                    drop(disk);
                    disk = RocksBase::open(dir.path()).unwrap();
                    reopened += 1;
                }
                1..5 => disk.flush().unwrap(),
                5..50 => {
                    let batch = batch(&mut random);
                    memory.write(batch.clone().into_iter());
                    disk.write_bytes(batch).unwrap();
                }
                _ => compare(&memory, &disk, &mut random),
            }
        }
        assert!(
            reopened > 3 && !memory.is_empty(),
            "too little coverage: {reopened} reopens, {} rows",
            memory.len()
        );
    }
}
