//! An ordered map for ids that are mostly inserted in ascending order, such as the ids of jobs, runs and
//! executions. Inserts append to a vector, and a lookup first tries the position of the previous lookup and
//! the one after it. A B-tree would search from its root each time, about a dozen times per job.
//!
//! An id that is inserted after a greater id goes into a separate B-tree.

use std::collections::BTreeMap;
use std::collections::btree_map::{self, Entry};
use std::fmt;
use std::ops::Bound;
use std::slice;
use std::sync::atomic::{AtomicUsize, Ordering};

use crate::threshold::Threshold;

pub(crate) type Range<K> = (Bound<K>, Bound<K>);

/// The number of tombstones that are tolerated before the vector is compacted. It is small in tests so that
/// they compact often.
const TOMBSTONES_MAX: Threshold = Threshold { normal: 64, small: 2 };

pub(crate) struct IdMap<K, V> {
    /// Sorted by id. A removed entry leaves a tombstone until the next compaction.
    in_order: Vec<(K, Option<V>)>,
    /// The number of tombstones in `in_order`.
    tombstones: usize,
    /// Entries whose id is less than the last id of `in_order` and has no position there.
    late: BTreeMap<K, V>,
    /// The position of the last lookup.
    last_position: AtomicUsize,
}

impl<K, V> Default for IdMap<K, V> {
    fn default() -> IdMap<K, V> {
        IdMap {
            in_order: Vec::new(),
            tombstones: 0,
            late: BTreeMap::new(),
            last_position: AtomicUsize::new(0),
        }
    }
}

impl<K: Copy + Ord, V> IdMap<K, V> {
    pub(crate) fn len(&self) -> usize {
        self.in_order.len() - self.tombstones + self.late.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub(crate) fn get(&self, id: &K) -> Option<&V> {
        match self.position(id) {
            Some(position) => self.in_order[position].1.as_ref(),
            None => self.late.get(id),
        }
    }

    /// Replaces the value under `id` with the result of `new`. `None` removes the entry.
    pub(crate) fn replace(&mut self, id: K, new: impl FnOnce(Option<&V>) -> Option<V>) {
        if self.in_order.last().is_none_or(|(last, _)| *last < id) {
            if let Some(value) = new(None) {
                self.in_order.push((id, Some(value)));
            }
        } else if let Some(position) = self.position(&id) {
            let value = &mut self.in_order[position].1;
            let was_tombstone = value.is_none();
            *value = new(value.as_ref());
            self.tombstones = self.tombstones + usize::from(value.is_none()) - usize::from(was_tombstone);
            self.compact();
        } else {
            replace_in_tree(self.late.entry(id), new);
        }
    }

    pub(crate) fn insert(&mut self, id: K, value: V) {
        self.replace(id, |_| Some(value));
    }

    pub(crate) fn remove(&mut self, id: &K) {
        self.replace(*id, |_| None);
    }

    /// Iterates over all entries in id order.
    pub(crate) fn iter(&self) -> RangeIter<'_, K, V> {
        self.range((Bound::Unbounded, Bound::Unbounded))
    }

    /// Iterates over the entries in a range of ids.
    ///
    /// # Panics
    /// Panics if the range ends before its start.
    pub(crate) fn range(&self, (from, to): Range<K>) -> RangeIter<'_, K, V> {
        let first = match from {
            Bound::Included(from) => self.in_order.partition_point(|(id, _)| *id < from),
            Bound::Excluded(from) => self.in_order.partition_point(|(id, _)| *id <= from),
            Bound::Unbounded => 0,
        };
        let end = match to {
            Bound::Included(to) => self.in_order.partition_point(|(id, _)| *id <= to),
            Bound::Excluded(to) => self.in_order.partition_point(|(id, _)| *id < to),
            Bound::Unbounded => self.in_order.len(),
        };
        RangeIter { in_order: self.in_order[first..end].iter(), late: self.late.range((from, to)) }
    }

    /// Returns the position of an id in `in_order`, even if it is a tombstone. It tries the position of the
    /// last lookup and the next one before a binary search.
    fn position(&self, id: &K) -> Option<usize> {
        let last_position = self.last_position.load(Ordering::Relaxed);
        let is_there = |position: &usize| self.in_order.get(*position).is_some_and(|(other, _)| other == id);
        let position = match [last_position, last_position + 1].into_iter().find(is_there) {
            Some(position) => position,
            None => self.in_order.binary_search_by(|(other, _)| other.cmp(id)).ok()?,
        };
        self.last_position.store(position, Ordering::Relaxed);
        Some(position)
    }

    /// Removes the tombstones once they are the majority. The last entry stays even if it is a tombstone,
    /// because smaller ids may be in `late`.
    fn compact(&mut self) {
        if self.tombstones > TOMBSTONES_MAX.get() && self.tombstones > self.in_order.len() / 2 {
            let last = self.in_order.pop();
            self.in_order.retain(|(_, value)| value.is_some());
            self.tombstones = usize::from(last.as_ref().is_some_and(|(_, value)| value.is_none()));
            self.in_order.extend(last);
        }
    }
}

pub(crate) fn replace_in_tree<K: Ord, V>(
    position: Entry<'_, K, V>,
    new: impl FnOnce(Option<&V>) -> Option<V>,
) {
    match position {
        Entry::Occupied(mut position) => match new(Some(position.get())) {
            Some(value) => drop(position.insert(value)),
            None => drop(position.remove()),
        },
        Entry::Vacant(position) => {
            new(None).map(|value| position.insert(value));
        }
    }
}

/// A double-ended iterator over a range of the map.
pub(crate) struct RangeIter<'a, K, V> {
    in_order: slice::Iter<'a, (K, Option<V>)>,
    late: btree_map::Range<'a, K, V>,
}

impl<'a, K: Ord, V> Iterator for RangeIter<'a, K, V> {
    type Item = (&'a K, &'a V);

    fn next(&mut self) -> Option<Self::Item> {
        let late = self.late.clone().next().map(|(id, _)| id);
        while let Some((id, value)) = self.in_order.as_slice().first() {
            if late.is_some_and(|late| late < id) {
                break;
            }
            self.in_order.next();
            if let Some(value) = value {
                return Some((id, value));
            }
        }
        self.late.next()
    }
}

impl<K: Ord, V> DoubleEndedIterator for RangeIter<'_, K, V> {
    fn next_back(&mut self) -> Option<Self::Item> {
        let late = self.late.clone().next_back().map(|(id, _)| id);
        while let Some((id, value)) = self.in_order.as_slice().last() {
            if late.is_some_and(|late| late > id) {
                break;
            }
            self.in_order.next_back();
            if let Some(value) = value {
                return Some((id, value));
            }
        }
        self.late.next_back()
    }
}

impl<K: Copy + Ord + fmt::Debug, V: fmt::Debug> fmt::Debug for IdMap<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

/// Compares the entries, regardless of insertion order.
impl<K: Copy + Ord, V: PartialEq> PartialEq for IdMap<K, V> {
    fn eq(&self, other: &IdMap<K, V>) -> bool {
        self.len() == other.len() && self.iter().eq(other.iter())
    }
}

impl<K: Copy + Ord, V: Eq> Eq for IdMap<K, V> {}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn behaves_like_a_btree_map(
            steps in prop::collection::vec((0_u16..60, prop::option::weighted(0.6, any::<u8>())), 0..200),
            from in 0_u16..60,
            width in 0_u16..30,
        ) {
            let (mut map, mut tree) = (IdMap::default(), BTreeMap::new());
            for (step, (id, value)) in (0_u16..).zip(steps) {
                // The ids grow, but some arrive out of order.
                let id = step / 2 + id;
                prop_assert_eq!(map.get(&id), tree.get(&id));
                map.replace(id, |old| {
                    assert_eq!(old, tree.get(&id));
                    value
                });
                match value {
                    Some(value) => drop(tree.insert(id, value)),
                    None => drop(tree.remove(&id)),
                }
                prop_assert_eq!(map.len(), tree.len());
            }
            prop_assert!(map.iter().eq(&tree));
            prop_assert!(map.iter().rev().eq(tree.iter().rev()));
            let range = (Bound::Excluded(from), Bound::Included(from + width));
            prop_assert!(map.range(range).eq(tree.range(range)));
            let mut both = (map.range(range), tree.range(range));
            while let Some(next) = both.1.next() {
                prop_assert_eq!(both.0.next(), Some(next));
                prop_assert_eq!(both.0.next_back(), both.1.next_back());
            }
            prop_assert_eq!(both.0.next(), None);
        }
    }

    #[test]
    fn late_entry_can_be_removed_after_all_greater_ids() {
        let mut map = IdMap::default();
        (0..10).for_each(|id| map.insert(id * 10, ()));
        map.insert(85, ());
        (0..10).rev().for_each(|id| map.remove(&(id * 10)));
        map.remove(&85);
        assert!(map.is_empty(), "{map:?}");
    }

    #[test]
    fn tombstones_are_compacted() {
        let mut map = IdMap::default();
        for id in 0..100_000 {
            map.insert(id, ());
            if id >= 100 {
                map.remove(&(id - 100));
            }
        }
        assert_eq!(map.len(), 100);
        assert!(map.in_order.len() <= 130, "{} positions for 100 entries", map.in_order.len());
    }
}
