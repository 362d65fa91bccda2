//! A memory-efficient ordered set of many small values, stored in sorted chunks. Inserting in ascending order
//! leaves the nodes of a B-tree half full, but fills these chunks completely, so ten million waiting runs
//! take half the memory.

use std::collections::BTreeMap;
use std::ops::Bound;

/// The capacity of a chunk: large enough to keep the tree of chunks small, and small enough to shift on each
/// insert or removal.
const CHUNK: usize = 128;

#[derive(Debug)]
pub(super) struct DenseSet<T> {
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
    pub(super) fn of_sorted(all: &[T]) -> DenseSet<T> {
        DenseSet {
            chunks: all.chunks(CHUNK).map(|chunk| (chunk[0], chunk.to_vec())).collect(),
            len: all.len(),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    /// Inserts a value. Returns true if it was not in the set.
    pub(super) fn insert(&mut self, new: T) -> bool {
        let Some((_, chunk)) = self.chunks.range_mut(..=new).next_back() else {
            let mut chunk = self.chunks.pop_first().map_or_else(Vec::new, |(_, chunk)| chunk);
            let rest = if chunk.len() == CHUNK { chunk.split_off(CHUNK / 2) } else { Vec::new() };
            chunk.insert(0, new);
            self.put([chunk, rest]);
            self.len += 1;
            return true;
        };
        let Err(place) = chunk.binary_search(&new) else { return false };
        self.len += 1;
        if chunk.len() < CHUNK {
            chunk.insert(place, new);
        } else if place == CHUNK {
            self.put([vec![new]]);
        } else {
            let mut rest = chunk.split_off(CHUNK / 2);
            match place.checked_sub(CHUNK / 2) {
                Some(place) => rest.insert(place, new),
                None => chunk.insert(place, new),
            }
            self.put([rest]);
        }
        true
    }

    fn put<const N: usize>(&mut self, chunks: [Vec<T>; N]) {
        self.chunks.extend(chunks.into_iter().filter_map(|chunk| Some((*chunk.first()?, chunk))));
    }

    /// Removes a value. Returns true if it was in the set.
    pub(super) fn remove(&mut self, old: &T) -> bool {
        let Some((first, chunk)) = self.chunks.range_mut(..=*old).next_back() else { return false };
        let Ok(place) = chunk.binary_search(old) else { return false };
        chunk.remove(place);
        self.len -= 1;
        if chunk.is_empty() {
            let first = *first;
            self.chunks.remove(&first);
        }
        true
    }

    /// Iterates in order over all values, or over those greater than `after`.
    pub(super) fn after(&self, after: Option<T>) -> impl Iterator<Item = T> {
        let chunk = after.and_then(|after| self.chunks.range(..=after).next_back());
        let rest =
            chunk.map_or(&[][..], |(_, chunk)| &chunk[chunk.partition_point(|one| Some(*one) <= after)..]);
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
        fn it_is_like_a_tree_whatever_comes_and_goes(
            first in prop::collection::btree_set(0_u32..2_000, 0..600),
            steps in prop::collection::vec((0_u32..2_000, any::<bool>()), 0..1_500),
            way in 0..3,
        ) {
            let mut set = DenseSet::of_sorted(&first.iter().copied().collect::<Vec<_>>());
            let mut tree = first;
            for (step, (one, comes)) in (0..).zip(steps) {
                let one = match way {
                    0 => one,
                    1 => 2_000 + step,
                    _ => 2_000 - step,
                };
                if comes || way > 0 && step % 5 > 0 {
                    prop_assert_eq!(set.insert(one), tree.insert(one));
                } else {
                    prop_assert_eq!(set.remove(&one), tree.remove(&one));
                }
                prop_assert_eq!(set.len(), tree.len());
            }
            prop_assert!(set.after(None).eq(tree.iter().copied()));
            for after in (0..4_000).step_by(97) {
                prop_assert!(set.after(Some(after)).eq(tree.range(after + 1..).copied()), "after {}", after);
            }
            let again = DenseSet::of_sorted(&tree.iter().copied().collect::<Vec<_>>());
            prop_assert!(set == again);
        }
    }

    #[test]
    fn what_comes_in_order_fills_its_chunks() {
        let mut set = DenseSet::default();
        (0..100 * CHUNK).for_each(|one| assert!(set.insert(one)));
        assert_eq!(set.chunks.len(), 100);
        assert!(set.chunks.values().all(|chunk| chunk.capacity() == CHUNK));
        assert_eq!(BTreeSet::from_iter(set.after(None)).len(), 100 * CHUNK);
        (0..100 * CHUNK).for_each(|one| assert!(set.remove(&one)));
        assert!(set.chunks.is_empty());
    }
}
