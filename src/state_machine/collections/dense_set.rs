//! A memory-efficient ordered set of many small values, stored in sorted chunks. Inserting in ascending order
//! leaves the nodes of a B-tree half full, but fills these chunks completely, so ten million waiting runs
//! take half the memory.

use std::collections::BTreeMap;
use std::ops::Bound;

/// The capacity of a chunk: large enough to keep the tree of chunks small, and small enough to shift on each
/// insert or removal.
const CHUNK_LEN: usize = 128;

#[derive(Debug)]
pub(crate) struct DenseSet<T> {
    /// Sorted, non-empty chunks. The key of a chunk is at most its first value and greater than all values of
    /// the previous chunk.
    chunks: BTreeMap<T, Vec<T>>,
    len: usize,
}

impl<T> Default for DenseSet<T> {
    fn default() -> DenseSet<T> {
        DenseSet { chunks: BTreeMap::new(), len: 0 }
    }
}

impl<T: Copy + Ord> DenseSet<T> {
    /// Builds a set from sorted values without duplicates.
    pub(crate) fn from_sorted(all: &[T]) -> DenseSet<T> {
        DenseSet {
            chunks: all.chunks(CHUNK_LEN).map(|chunk| (chunk[0], chunk.to_vec())).collect(),
            len: all.len(),
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.len
    }

    /// Inserts a value. Returns true if it was not in the set.
    pub(crate) fn insert(&mut self, new: T) -> bool {
        let Some((_, chunk)) = self.chunks.range_mut(..=new).next_back() else {
            let mut chunk = self.chunks.pop_first().map_or_else(Vec::new, |(_, chunk)| chunk);
            let rest = if chunk.len() == CHUNK_LEN { chunk.split_off(CHUNK_LEN / 2) } else { Vec::new() };
            chunk.insert(0, new);
            self.put([chunk, rest]);
            self.len += 1;
            return true;
        };
        let Err(position) = chunk.binary_search(&new) else { return false };
        self.len += 1;
        if chunk.len() < CHUNK_LEN {
            chunk.insert(position, new);
        } else if position == CHUNK_LEN {
            self.put([vec![new]]);
        } else {
            let mut rest = chunk.split_off(CHUNK_LEN / 2);
            match position.checked_sub(CHUNK_LEN / 2) {
                Some(position) => rest.insert(position, new),
                None => chunk.insert(position, new),
            }
            self.put([rest]);
        }
        true
    }

    fn put<const N: usize>(&mut self, chunks: [Vec<T>; N]) {
        self.chunks.extend(chunks.into_iter().filter_map(|chunk| Some((*chunk.first()?, chunk))));
    }

    /// Removes a value. Returns true if it was in the set.
    pub(crate) fn remove(&mut self, old: &T) -> bool {
        let Some((first, chunk)) = self.chunks.range_mut(..=*old).next_back() else { return false };
        let Ok(position) = chunk.binary_search(old) else { return false };
        chunk.remove(position);
        self.len -= 1;
        if chunk.is_empty() {
            let first = *first;
            self.chunks.remove(&first);
        }
        true
    }

    /// Iterates in order over all values, or over those greater than `after`.
    pub(crate) fn after(&self, after: Option<T>) -> impl Iterator<Item = T> {
        let chunk = after.and_then(|after| self.chunks.range(..=after).next_back());
        let rest = chunk
            .map_or(&[][..], |(_, chunk)| &chunk[chunk.partition_point(|value| Some(*value) <= after)..]);
        let from = after.map_or(Bound::Unbounded, Bound::Excluded);
        rest.iter().chain(self.chunks.range((from, Bound::Unbounded)).flat_map(|(_, chunk)| chunk)).copied()
    }
}

/// Compares the values, regardless of how they are divided into chunks.
impl<T: Copy + Ord> PartialEq for DenseSet<T> {
    fn eq(&self, other: &DenseSet<T>) -> bool {
        self.len == other.len && self.after(None).eq(other.after(None))
    }
}

impl<T: Copy + Ord> Eq for DenseSet<T> {}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn behaves_like_a_btree_set(
            first in prop::collection::btree_set(0_u32..2_000, 0..600),
            steps in prop::collection::vec((0_u32..2_000, any::<bool>()), 0..1_500),
            pattern in 0..3,
        ) {
            let mut set = DenseSet::from_sorted(&first.iter().copied().collect::<Vec<_>>());
            let mut tree = first;
            for (step, (value, is_insert)) in (0..).zip(steps) {
                let value = match pattern {
                    0 => value,
                    1 => 2_000 + step,
                    _ => 2_000 - step,
                };
                if is_insert || pattern > 0 && step % 5 > 0 {
                    prop_assert_eq!(set.insert(value), tree.insert(value));
                } else {
                    prop_assert_eq!(set.remove(&value), tree.remove(&value));
                }
                prop_assert_eq!(set.len(), tree.len());
            }
            prop_assert!(set.after(None).eq(tree.iter().copied()));
            for after in (0..4_000).step_by(97) {
                prop_assert!(set.after(Some(after)).eq(tree.range(after + 1..).copied()), "after {}", after);
            }
            let again = DenseSet::from_sorted(&tree.iter().copied().collect::<Vec<_>>());
            prop_assert!(set == again);
        }
    }

    #[test]
    fn ascending_inserts_fill_chunks() {
        let mut set = DenseSet::default();
        (0..100 * CHUNK_LEN).for_each(|value| assert!(set.insert(value)));
        assert_eq!(set.chunks.len(), 100);
        assert!(set.chunks.values().all(|chunk| chunk.capacity() == CHUNK_LEN));
        assert_eq!(BTreeSet::from_iter(set.after(None)).len(), 100 * CHUNK_LEN);
        (0..100 * CHUNK_LEN).for_each(|value| assert!(set.remove(&value)));
        assert!(set.chunks.is_empty());
    }
}
