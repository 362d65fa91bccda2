//! An ordered map for the rows of workflow trees. A fan-out writes its items and children in ascending order, so each
//! of the two has its own [`IdMap`].

use std::collections::BTreeMap;

use super::id_map::{IdMap, Range};
use super::key_map::{groups_within, id_range, is_valid_range};
use crate::schema::workflow::{TreeId, TreePart};

#[derive(Debug)]
pub(super) struct TreeMap<V> {
    /// The maps of each tree are in key order: the rows about whole workflows, the children, the items, and the stores.
    trees: BTreeMap<TreeId, [IdMap<TreePart, V>; 4]>,
    len: usize,
}

impl<V> Default for TreeMap<V> {
    fn default() -> TreeMap<V> {
        TreeMap { trees: BTreeMap::new(), len: 0 }
    }
}

impl<V> TreeMap<V> {
    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn get(&self, tree: TreeId, part: &TreePart) -> Option<&V> {
        self.trees.get(&tree)?[map_index(part)].get(part)
    }

    /// Replaces a value with the result of `new`. `None` removes the entry.
    pub(super) fn replace(
        &mut self,
        tree: TreeId,
        part: TreePart,
        new: impl FnOnce(Option<&V>) -> Option<V>,
    ) {
        let map = &mut self.trees.entry(tree).or_default()[map_index(&part)];
        self.len -= map.len();
        map.replace(part, new);
        self.len += map.len();
    }

    /// Iterates over a range in key order. `None` is the empty range.
    pub(super) fn range(
        &self,
        range: Option<Range<(TreeId, TreePart)>>,
    ) -> impl DoubleEndedIterator<Item = (TreeId, TreePart, &V)> + use<'_, V> {
        groups_within(&self.trees, range).flat_map(|(tree, parts, maps)| {
            let rows = maps.iter().flat_map(move |map| id_range(map, Some(parts).filter(is_valid_range)));
            rows.map(|(part, value)| (*tree, *part, value))
        })
    }
}

fn map_index(part: &TreePart) -> usize {
    match part {
        TreePart::Bytes | TreePart::Workflow(_) | TreePart::Definition(_) => 0,
        TreePart::Child(..) => 1,
        TreePart::Item(..) => 2,
        TreePart::Store(_) | TreePart::Checkpoint(..) | TreePart::Signal(..) | TreePart::Receiver(..) => 3,
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use raftsman_domain::Position;

    use super::super::key_map::tests::assert_behaves_as_sorted_map;
    use super::*;
    use crate::schema::key::Key;

    fn key() -> impl Strategy<Value = Key> {
        (0..3_u64, 0..6_u8, 0..2_u64, 0..6_u32).prop_map(|(tree, part, node, number)| {
            let (tree, node) = (TreeId(Position::from_u64(tree)), Position::from_u64(node));
            match part {
                0 => Key::UnusedTree(tree),
                1 => Key::Tree(tree, TreePart::Bytes),
                2 => Key::Tree(tree, TreePart::Workflow(node)),
                3 => Key::Tree(tree, TreePart::Definition(node)),
                4 => Key::Tree(tree, TreePart::Child(node, number % 2, number)),
                _ => Key::Tree(tree, TreePart::Item(node, number)),
            }
        })
    }

    proptest! {
        #[test]
        fn rows_of_trees_behave_as_in_one_sorted_map(
            changes in prop::collection::vec((key(), prop::bool::weighted(0.7)), 0..80),
            (from, to) in (key(), prop_oneof![key(), Just(Key::end())]),
        ) {
            assert_behaves_as_sorted_map(changes, &from, &to);
        }
    }
}
