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

pub(super) type Range<K> = (Bound<K>, Bound<K>);

/// The number of tombstones that are tolerated before the vector is compacted. It is small in tests so that
/// they compact often.
const GONE_MAX: usize = if cfg!(any(test, feature = "simulation")) { 2 } else { 64 };

pub(super) struct ById<K, V> {
    /// Sorted by id. A removed entry leaves a tombstone until the next compaction.
    in_order: Vec<(K, Option<V>)>,
    /// The number of tombstones in `in_order`.
    gone: usize,
    /// Entries whose id is less than the last id of `in_order` and has no position there.
    late: BTreeMap<K, V>,
    /// The position of the last lookup.
    near: AtomicUsize,
}

impl<K, V> Default for ById<K, V> {
    fn default() -> ById<K, V> {
        ById { in_order: Vec::new(), gone: 0, late: BTreeMap::new(), near: AtomicUsize::new(0) }
    }
}

impl<K: Copy + Ord, V> ById<K, V> {
    pub(super) fn len(&self) -> usize {
        self.in_order.len() - self.gone + self.late.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub(super) fn get(&self, id: &K) -> Option<&V> {
        match self.place(id) {
            Some(place) => self.in_order[place].1.as_ref(),
            None => self.late.get(id),
        }
    }

    /// Replaces the value under `id` with the result of `new`. `None` removes the entry.
    pub(super) fn replace(&mut self, id: K, new: impl FnOnce(Option<&V>) -> Option<V>) {
        if self.in_order.last().is_none_or(|(last, _)| *last < id) {
            if let Some(value) = new(None) {
                self.in_order.push((id, Some(value)));
            }
        } else if let Some(place) = self.place(&id) {
            let value = &mut self.in_order[place].1;
            let was_gone = value.is_none();
            *value = new(value.as_ref());
            self.gone = self.gone + usize::from(value.is_none()) - usize::from(was_gone);
            self.give_back();
        } else {
            in_tree(self.late.entry(id), new);
        }
    }

    pub(super) fn insert(&mut self, id: K, value: V) {
        self.replace(id, |_| Some(value));
    }

    pub(super) fn remove(&mut self, id: &K) {
        self.replace(*id, |_| None);
    }

    /// Iterates over all entries in id order.
    pub(super) fn iter(&self) -> Walk<'_, K, V> {
        self.range((Bound::Unbounded, Bound::Unbounded))
    }

    /// Iterates over the entries in a range of ids.
    ///
    /// # Panics
    /// Panics if the range ends before its start.
    pub(super) fn range(&self, (from, to): Range<K>) -> Walk<'_, K, V> {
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
        Walk { in_order: self.in_order[first..end].iter(), late: self.late.range((from, to)) }
    }

    /// Returns the position of an id in `in_order`, even if it is a tombstone. It tries the position of the
    /// last lookup and the next one before a binary search.
    fn place(&self, id: &K) -> Option<usize> {
        let near = self.near.load(Ordering::Relaxed);
        let is_there = |place: &usize| self.in_order.get(*place).is_some_and(|(other, _)| other == id);
        let place = match [near, near + 1].into_iter().find(is_there) {
            Some(place) => place,
            None => self.in_order.binary_search_by(|(other, _)| other.cmp(id)).ok()?,
        };
        self.near.store(place, Ordering::Relaxed);
        Some(place)
    }

    /// Removes the tombstones once they are the majority. The last entry stays even if it is a tombstone,
    /// because smaller ids may be in `late`.
    fn give_back(&mut self) {
        if self.gone > GONE_MAX && self.gone > self.in_order.len() / 2 {
            let last = self.in_order.pop();
            self.in_order.retain(|(_, value)| value.is_some());
            self.gone = usize::from(last.as_ref().is_some_and(|(_, value)| value.is_none()));
            self.in_order.extend(last);
        }
    }
}

pub(super) fn in_tree<K: Ord, V>(place: Entry<'_, K, V>, new: impl FnOnce(Option<&V>) -> Option<V>) {
    match place {
        Entry::Occupied(mut place) => match new(Some(place.get())) {
            Some(value) => drop(place.insert(value)),
            None => drop(place.remove()),
        },
        Entry::Vacant(place) => {
            new(None).map(|value| place.insert(value));
        }
    }
}

/// A double-ended iterator over a range of the map.
pub(super) struct Walk<'a, K, V> {
    in_order: slice::Iter<'a, (K, Option<V>)>,
    late: btree_map::Range<'a, K, V>,
}

impl<'a, K: Ord, V> Iterator for Walk<'a, K, V> {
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

impl<K: Ord, V> DoubleEndedIterator for Walk<'_, K, V> {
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

impl<K: Copy + Ord + fmt::Debug, V: fmt::Debug> fmt::Debug for ById<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

/// Compares the entries, regardless of insertion order.
impl<K: Copy + Ord, V: PartialEq> PartialEq for ById<K, V> {
    fn eq(&self, other: &ById<K, V>) -> bool {
        self.len() == other.len() && self.iter().eq(other.iter())
    }
}

impl<K: Copy + Ord, V: Eq> Eq for ById<K, V> {}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn it_is_like_a_tree_whatever_comes_and_goes(
            steps in prop::collection::vec((0_u16..60, prop::option::weighted(0.6, any::<u8>())), 0..200),
            from in 0_u16..60,
            span in 0_u16..30,
        ) {
            let (mut map, mut tree) = (ById::default(), BTreeMap::new());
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
            let range = (Bound::Excluded(from), Bound::Included(from + span));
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
    fn what_came_late_can_go_when_all_after_it_went() {
        let mut map = ById::default();
        (0..10).for_each(|id| map.insert(id * 10, ()));
        map.insert(85, ());
        (0..10).rev().for_each(|id| map.remove(&(id * 10)));
        map.remove(&85);
        assert!(map.is_empty(), "{map:?}");
    }

    #[test]
    fn what_went_gives_its_place_back() {
        let mut map = ById::default();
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
