//! Removes the rows of workflows whose root run has been purged.

use std::ops::Bound;

use raftsman_domain::Position;

use crate::schema::effect::Effect;
use crate::schema::key::Key;
use crate::schema::level::{CHECKPOINTS, WORKFLOWS};
use crate::schema::limits::EXPIRE_MAX;
use crate::schema::workflow::{TreeId, TreePart};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// A tree with at least this many rows takes one range delete. Smaller trees are common, and a range tombstone for each
/// of them would slow down reads.
const LARGE_TREE_ROWS: usize = 32;

/// Removes whole trees until [`EXPIRE_MAX`] rows have been read.
pub(super) fn purge(change: &mut Change<'_>) -> Result<(), BaseError> {
    if change.feature_level() < WORKFLOWS {
        return Ok(());
    }
    let (from, to) = Key::unused_trees();
    let mut rows = 0;
    for (key, _) in change.scan(&from, &to, EXPIRE_MAX)? {
        let Key::UnusedTree(tree) = key else { continue };
        rows += 1 + remove_tree(change, tree)?;
        change.delete(key)?;
        if rows >= EXPIRE_MAX {
            change.effect(Effect::MoreToExpire);
            break;
        }
    }
    Ok(())
}

/// Returns the number of rows that it read.
fn remove_tree(change: &mut Change<'_>, tree: TreeId) -> Result<usize, BaseError> {
    let (from, mut to) = Key::tree(tree);
    // The bounds of a range delete are part of the digest, which nodes of earlier releases compare.
    if change.feature_level() < CHECKPOINTS {
        to = Key::Tree(tree, TreePart::Item(Position::MAX, u32::MAX));
    }
    // Items and results can be large, so the rows are not decoded. This command has not written to the tree.
    let rows = change.rows_before().scan_undecoded(Bound::Included(&from), &to).take(LARGE_TREE_ROWS);
    let keys = rows.map(|row| row.map(|(key, _)| key)).collect::<Result<Vec<Key>, BaseError>>()?;
    let count = keys.len();
    if count == LARGE_TREE_ROWS {
        change.delete_range(from, to);
    } else {
        keys.into_iter().try_for_each(|key| change.delete(key))?;
    }
    Ok(count)
}
