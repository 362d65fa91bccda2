//! A mapping of the tree that can be edited.

use crate::job_files::tree::{Content, Entry, Node, Position};

#[derive(Debug)]
pub(super) struct Mapping {
    at: Position,
    entries: Vec<Entry>,
}

impl Mapping {
    /// Copies the entries of a node. Any other node has none.
    pub(super) fn of(node: &Node) -> Mapping {
        Mapping { at: node.at, entries: node.entries().unwrap_or_default().to_vec() }
    }

    pub(super) fn into_node(self) -> Node {
        Node::new(self.at, Content::Map(self.entries.into()))
    }

    /// The size of the entries, as in [`Node::bytes`].
    pub(super) fn bytes(&self) -> usize {
        self.entries.iter().map(|entry| entry.key.len() + entry.value.bytes).sum()
    }

    pub(super) fn get(&self, key: &str) -> Option<&Entry> {
        self.entries.iter().find(|entry| &*entry.key == key)
    }

    /// Returns an entry unless it is null.
    pub(super) fn given(&self, key: &str) -> Option<&Entry> {
        self.get(key).filter(|entry| !entry.value.is_null())
    }

    pub(super) fn take(&mut self, key: &str) -> Option<Entry> {
        let index = self.entries.iter().position(|entry| &*entry.key == key)?;
        Some(self.entries.remove(index))
    }

    /// Adds an entry whose key is not in the mapping. Its key is not a path.
    pub(super) fn push(&mut self, entry: Entry) {
        self.entries.push(entry);
    }

    /// Sets the field with a path such as `retry.fixed`. The entries that this creates are located at `at`.
    pub(super) fn set(&mut self, path: &str, at: Position, value: Node) {
        let Some((key, rest)) = path.split_once('.') else {
            self.take(path);
            self.entries.push(Entry { key: path.into(), at, value });
            return;
        };
        let (key_at, mut inner) = match self.get(key) {
            Some(parent) => (parent.at, Mapping::of(&parent.value)),
            None => (at, Mapping { at, entries: Vec::new() }),
        };
        inner.set(rest, at, value);
        self.set(key, key_at, inner.into_node());
    }
}

pub(super) fn text_node(at: Position, text: &str) -> Node {
    Node::new(at, Content::Quoted(text.into()))
}
