//! An ordered set that needs no allocation while it has at most one element.
//!
//! A gate may have a million keys with one run each, and a `BTreeSet` allocates room for eleven elements at once.

use std::collections::BTreeSet;
use std::ops::Bound;

/// Equal sets have the same variant, so the derived equality is that of the elements.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) enum SmallSet<T> {
    #[default]
    Empty,
    One(T),
    /// At least two elements.
    Many(BTreeSet<T>),
}

impl<T: Ord> SmallSet<T> {
    pub(crate) fn len(&self) -> usize {
        match self {
            SmallSet::Empty => 0,
            SmallSet::One(_) => 1,
            SmallSet::Many(set) => set.len(),
        }
    }

    pub(crate) fn insert(&mut self, value: T) {
        if let SmallSet::Many(set) = self {
            set.insert(value);
            return;
        }
        *self = match std::mem::take(self) {
            SmallSet::One(other) if other != value => SmallSet::Many([other, value].into()),
            _ => SmallSet::One(value),
        };
    }

    pub(crate) fn remove(&mut self, value: &T) {
        match self {
            SmallSet::One(only) if only == value => *self = SmallSet::Empty,
            SmallSet::Many(set) => {
                set.remove(value);
                if set.len() == 1 {
                    *self = set.pop_first().map_or(SmallSet::Empty, SmallSet::One);
                }
            }
            SmallSet::Empty | SmallSet::One(_) => {}
        }
    }

    pub(crate) fn first(&self) -> Option<&T> {
        match self {
            SmallSet::Empty => None,
            SmallSet::One(only) => Some(only),
            SmallSet::Many(set) => set.first(),
        }
    }

    /// Iterates in order, starting at the bound.
    pub(crate) fn iter_from<'a>(&'a self, from: Bound<&T>) -> impl Iterator<Item = &'a T> + use<'a, T> {
        let (one, many) = match (self, from) {
            (SmallSet::Many(set), _) => (None, Some(set.range((from, Bound::Unbounded)))),
            (SmallSet::One(only), Bound::Unbounded) => (Some(only), None),
            (SmallSet::One(only), Bound::Included(from)) => (Some(only).filter(|only| *only >= from), None),
            (SmallSet::One(only), Bound::Excluded(from)) => (Some(only).filter(|only| *only > from), None),
            (SmallSet::Empty, _) => (None, None),
        };
        one.into_iter().chain(many.into_iter().flatten())
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &T> {
        self.iter_from(Bound::Unbounded)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn behaves_like_a_btree_set(operations in prop::collection::vec((any::<bool>(), 0..4_u8), 0..30)) {
            let (mut small, mut reference) = (SmallSet::default(), BTreeSet::new());
            for (is_insert, value) in operations {
                if is_insert {
                    small.insert(value);
                    reference.insert(value);
                } else {
                    small.remove(&value);
                    reference.remove(&value);
                }
                prop_assert_eq!((small.len(), small.first()), (reference.len(), reference.first()));
                for from in [Bound::Unbounded, Bound::Included(&value), Bound::Excluded(&value)] {
                    prop_assert!(small.iter_from(from).eq(reference.range((from, Bound::Unbounded))));
                }
                let mut rebuilt = SmallSet::default();
                reference.iter().for_each(|value| rebuilt.insert(*value));
                prop_assert_eq!(&small, &rebuilt);
            }
        }
    }
}
