//! The write set of one command. Keys are in the order of their first write, which is the same on every
//! replica.

use std::collections::BTreeSet;
use std::ops::Bound;

use foldhash::fast::RandomState;
use indexmap::IndexMap;
use indexmap::map::Entry;
use parking_lot::Mutex;
use raftsman_domain::NodeGroup;

use super::deleted_ranges::{DeletedRanges, table_bit};
use crate::schema::key::Key;
use crate::schema::row::Row;

#[derive(Debug, Default)]
pub(crate) struct WriteSet {
    rows: IndexMap<Key, Write, RandomState>,
    /// A bitmap of the tables that have writes.
    tables: u128,
    /// The keys in key order. This set is updated lazily, only when a written table is scanned, because a
    /// command that writes thousands of rows mostly scans other tables.
    sorted: Mutex<BTreeSet<Key>>,
    /// Range deletions. The entries in `rows` take precedence over them.
    deleted_ranges: DeletedRanges,
}

/// The change to one key: the new row (`None` for a deletion), and the old row if an index needs it.
#[derive(Debug)]
pub(crate) struct Write {
    pub(crate) new: Option<Row>,
    pub(crate) old: Option<Row>,
    /// Whether the key has never been used before.
    pub(crate) is_new: bool,
}

impl WriteSet {
    pub(crate) fn get(&self, key: &Key) -> Option<&Write> {
        // Most lookups are in tables that the command has not written to.
        if self.tables & table_bit(key.tag()) == 0 { None } else { self.rows.get(key) }
    }

    pub(crate) fn get_mut(&mut self, key: &Key) -> Option<&mut Write> {
        self.rows.get_mut(key)
    }

    /// Returns the position of a key in the write set. It stays valid until the command ends.
    pub(crate) fn position(&self, key: &Key) -> Option<usize> {
        self.rows.get_index_of(key)
    }

    pub(crate) fn at(&mut self, position: usize) -> Option<(&Key, &mut Write)> {
        self.rows.get_index_mut(position)
    }

    /// Sets the new row of a key. For the key's first write, `first` creates the entry.
    pub(crate) fn put<E>(
        &mut self,
        key: Key,
        new: Option<Row>,
        first: impl FnOnce(&Key, Option<Row>) -> Result<Write, E>,
    ) -> Result<(), E> {
        match self.rows.entry(key) {
            Entry::Occupied(mut write) => write.get_mut().new = new,
            Entry::Vacant(position) => {
                let write = first(position.key(), new)?;
                self.tables |= table_bit(position.key().tag());
                position.insert(write);
            }
        }
        Ok(())
    }

    /// Deletes all rows in the range `from..to`. Both keys must be in the same table.
    pub(crate) fn delete_range(&mut self, from: Key, to: Key) {
        self.deleted_ranges.add(from, to);
    }

    /// Whether the key is in a deleted range.
    pub(crate) fn is_range_deleted(&self, key: &Key) -> bool {
        self.deleted_ranges.contains(key)
    }

    /// Removes and returns the deleted ranges, in key order.
    pub(crate) fn take_deleted_ranges(&mut self) -> impl Iterator<Item = (Key, Key)> + use<> {
        std::mem::take(&mut self.deleted_ranges).into_ranges()
    }

    /// Returns the writes in the range `from..to`, in key order.
    pub(crate) fn range(&self, from: &Key, to: &Key) -> Vec<(&Key, &Write)> {
        if (from.tag()..=to.tag()).all(|table| self.tables & table_bit(table) == 0) {
            return Vec::new();
        }
        let mut sorted = self.sorted.lock();
        let known = sorted.len();
        sorted.extend(self.rows.keys().skip(known).cloned());
        let keys = sorted.range((Bound::Included(from), Bound::Excluded(to.max(from))));
        keys.filter_map(|key| self.rows.get_key_value(key)).collect()
    }

    /// Returns the node groups in which a gate, a key of a gate or an existing gated run has changed.
    pub(crate) fn groups_of_gates(&self) -> Vec<NodeGroup> {
        let mut groups = Vec::new();
        for (key, write) in &self.rows {
            let group = match (key, &write.old) {
                (Key::Gate(group, _), _) => group,
                (Key::GateKey(id), _) => &id.node_group,
                (_, Some(Row::Active(live))) if live.extension.gate.is_some() => &live.node_group,
                _ => continue,
            };
            if groups.last() != Some(group) {
                groups.push(group.clone());
            }
        }
        groups
    }

    /// Iterates over the writes, in the order of their first write.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&Key, &Write)> {
        self.rows.iter()
    }

    /// Removes and returns all writes, in the order of their first write.
    pub(crate) fn drain(&mut self) -> impl Iterator<Item = (Key, Write)> {
        self.sorted.get_mut().clear();
        self.tables = 0;
        self.rows.drain(..)
    }
}
