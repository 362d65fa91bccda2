//! Range deletions (range tombstones). Purging a thousand adjacent jobs takes one range deletion per table,
//! however many rows the jobs had.

use std::collections::BTreeMap;

use crate::schema::key::Key;

/// A set of half-open key ranges. Both ends of a range are in the same table, and ranges neither overlap nor
/// touch.
#[derive(Clone, Debug, Default)]
pub(crate) struct DeletedRanges {
    ranges: BTreeMap<Key, Key>,
    /// A bitmap of the tables that have ranges. Most lookups are in other tables and return early.
    tables: u128,
}

impl DeletedRanges {
    pub(crate) fn is_empty(&self) -> bool {
        self.tables == 0
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&Key, &Key)> {
        self.ranges.iter()
    }

    pub(crate) fn into_ranges(self) -> impl Iterator<Item = (Key, Key)> {
        self.ranges.into_iter()
    }

    /// Adds a range and merges it with the ranges that it overlaps or touches.
    pub(crate) fn add(&mut self, mut from: Key, mut to: Key) {
        self.tables |= table_bit(from.tag());
        while let Some((start, end)) = self.ranges.range(..=&to).next_back()
            && *end >= from
        {
            let start = start.clone();
            to = to.max(end.clone());
            self.ranges.remove(&start);
            from = from.min(start);
        }
        self.ranges.insert(from, to);
    }

    /// Returns the ranges that overlap `from..to`, in reverse order.
    pub(crate) fn overlapping<'a>(
        &'a self,
        from: &'a Key,
        to: &Key,
    ) -> impl Iterator<Item = (&'a Key, &'a Key)> + use<'a> {
        self.ranges.range(..to).rev().take_while(move |(_, end)| *end > from)
    }

    pub(crate) fn contains(&self, key: &Key) -> bool {
        self.range_of(key).is_some()
    }

    /// Returns the range that contains the key.
    pub(crate) fn range_of(&self, key: &Key) -> Option<(&Key, &Key)> {
        if self.tables & table_bit(key.tag()) == 0 {
            return None;
        }
        self.ranges.range(..=key).next_back().filter(|(_, to)| key < *to)
    }
}

/// Returns the bit of a table in a bitmap of tables. Tags are small enough to fit.
pub(crate) fn table_bit(table: u8) -> u128 {
    1 << table
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use raftsman_domain::JobId;

    use super::*;

    fn job(id: u64) -> Key {
        Key::Job(JobId::from_u64(id))
    }

    proptest! {
        #[test]
        fn contains_the_union_of_its_ranges(
            ranges in prop::collection::vec((0_u64..60, 1_u64..9), 0..20),
        ) {
            let mut deleted = DeletedRanges::default();
            let mut expected = std::collections::BTreeSet::new();
            for (from, count) in ranges {
                deleted.add(job(from), job(from + count));
                expected.extend(from..from + count);
            }
            for id in 0..70 {
                prop_assert_eq!(deleted.contains(&job(id)), expected.contains(&id), "{}", id);
                prop_assert!(!deleted.contains(&Key::Periodic(JobId::from_u64(id))), "a key of another table is not deleted");
            }
            for from in (0..70).step_by(7) {
                let (start, end) = (job(from), job(from + 5));
                let has = |id: &u64| deleted.overlapping(&start, &end).any(|(from, to)| (from..to).contains(&&job(*id)));
                prop_assert!((from..from + 5).all(|id| has(&id) == expected.contains(&id)), "from {}", from);
            }
            let ends: Vec<_> = deleted.iter().collect();
            prop_assert!(ends.windows(2).all(|pair| pair[0].1 < pair[1].0), "{:?}", ends);
        }
    }
}
