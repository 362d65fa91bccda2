//! The replica digest: a hash over all writes, chained from entry to entry. Replicas that diverge in any row
//! have different digests from then on.
//!
//! Rows are hashed field by field, which takes a quarter of the time of encoding them first. The mixing of
//! numbers and bytes is defined here rather than by a library, because replicas of different builds compare
//! their digests.

use std::hash::{Hash, Hasher};

use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::schema::key::Key;
use crate::schema::row::Row;

/// An odd multiplier with about as many ones as zeros, so that every input bit affects the middle of the
/// product.
const FACTOR: u64 = 0x9e37_79b9_7f4a_7c15;

/// Computes the digest of one log entry.
pub(crate) struct Digest {
    previous: u64,
    mixer: Mixer,
    is_empty: bool,
}

impl Digest {
    pub(crate) fn new(previous: u64, index: u64) -> Digest {
        let mut mixer = Mixer(previous);
        mixer.write_u64(index);
        Digest { previous, mixer, is_empty: true }
    }

    pub(crate) fn add(&mut self, key: &Key, row: Option<&Row>) {
        self.is_empty = false;
        key.hash(&mut self.mixer);
        row.hash(&mut self.mixer);
    }

    /// Adds the deletion of the range `from..to`.
    pub(crate) fn add_range_deletion(&mut self, from: &Key, to: &Key) {
        self.is_empty = false;
        from.hash(&mut self.mixer);
        // The hash of a row never starts with this marker.
        self.mixer.write_u8(u8::MAX);
        to.hash(&mut self.mixer);
    }

    /// Returns the new digest. An entry that changed nothing leaves the digest unchanged.
    pub(crate) fn finish(self) -> u64 {
        if self.is_empty { self.previous } else { self.mixer.finish() }
    }
}

struct Mixer(u64);

impl Hasher for Mixer {
    fn write_u64(&mut self, number: u64) {
        // Adding the constant avoids a state of zero when the number equals the state.
        let product = u128::from(self.0 ^ number) * u128::from(FACTOR);
        self.0 = (product as u64 ^ (product >> 64) as u64).wrapping_add(FACTOR);
    }

    fn write(&mut self, bytes: &[u8]) {
        self.0 = xxh3_64_with_seed(bytes, self.0);
    }

    fn write_u8(&mut self, number: u8) {
        self.write_u64(number.into());
    }

    fn write_u16(&mut self, number: u16) {
        self.write_u64(number.into());
    }

    fn write_u32(&mut self, number: u32) {
        self.write_u64(number.into());
    }

    fn write_usize(&mut self, number: usize) {
        self.write_u64(number as u64);
    }

    fn finish(&self) -> u64 {
        self.0
    }
}

#[cfg(test)]
mod tests {
    use raftsman_domain::{JobId, Position, RunId};

    use super::*;

    fn digest(previous: u64, index: u64, written: &[(Key, Option<Row>)]) -> u64 {
        let mut digest = Digest::new(previous, index);
        written.iter().for_each(|(key, row)| digest.add(key, row.as_ref()));
        digest.finish()
    }

    #[test]
    fn any_difference_changes_the_digest() {
        let run = |number| RunId { job: JobId(Position::new(1, 0)), number };
        let key = |number| Key::History(run(number));
        let task = |job| Some(Row::TaskKey(JobId(Position::new(job, 0))));
        let written: [&[_]; 6] = [
            &[(key(1), task(1))],
            &[(key(2), task(1))],
            &[(key(1), task(2))],
            &[(key(1), None)],
            &[(key(1), task(1)), (key(2), None)],
            &[(key(2), None), (key(1), task(1))],
        ];
        let mut digests: Vec<u64> = written.iter().map(|written| digest(7, 1, written)).collect();
        digests.extend([digest(8, 1, written[0]), digest(7, 2, written[0])]);
        let distinct: std::collections::BTreeSet<u64> = digests.iter().copied().collect();
        assert_eq!(distinct.len(), digests.len(), "{digests:x?}");
        assert_eq!(digest(7, 1, &[]), 7, "an entry without writes keeps the digest");
    }
}
