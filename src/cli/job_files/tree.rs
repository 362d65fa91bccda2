//! The tree that the YAML and JSON parsers build, with the position and the source text of each value.
//!
//! Scalars have no type here, because the field that receives one decides what it means. An alias shares the node
//! of its anchor, and is charged its expanded size, so a file cannot make later steps do unbounded work.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use raftsman_protocol::json::excerpt;

use super::documents::PROBLEMS_MAX;

/// A job needs five levels, and two more for each level of steps. The rest is for structured payloads, and the limit bounds all recursion over a tree.
pub(super) const DEPTH_MAX: usize = 64;
/// The bytes that aliases, variables and `defaults` may add to all files together: enough for 100,000 jobs with common fields.
pub(super) const EXPANSION_BYTES_MAX: usize = 64 << 20;
/// The size that a node is charged in addition to its text.
const NODE_BYTES: usize = 16;
/// The most keys and values in a file. Each takes about 100 bytes of memory, however short it is. A file of typical jobs
/// reaches its size limit first.
const NODES_MAX: usize = 4_000_000;
/// The most keys and values directly in one list or mapping, which is copied when it ends.
pub(super) const CHILDREN_MAX: usize = 1_000_000;
pub(super) const DATA_ADVICE: &str =
    "split the file, or move it away from the job files if it holds other data";

/// A line and a column, both starting at 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Position {
    pub(super) line: usize,
    pub(super) column: usize,
}

/// An error at a position in a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Problem {
    pub(super) at: Position,
    pub(super) text: String,
}

impl Position {
    pub(super) const START: Position = Position { line: 1, column: 1 };

    pub(super) fn problem(self, text: impl Into<String>) -> Problem {
        Problem { at: self, text: text.into() }
    }
}

#[derive(Clone, Debug)]
pub(super) struct Node {
    pub(super) at: Position,
    pub(super) content: Content,
    /// The size with all aliases expanded.
    pub(super) bytes: usize,
    /// The number of levels of lists and mappings.
    height: usize,
}

#[derive(Clone, Debug)]
pub(super) enum Content {
    /// A scalar without quotes, which may stand for null, a boolean or a number.
    Plain(Rc<str>),
    /// A scalar that can only be text.
    Quoted(Rc<str>),
    List(Rc<[Node]>),
    Map(Rc<[Entry]>),
}

#[derive(Clone, Debug)]
pub(super) struct Entry {
    pub(super) key: Rc<str>,
    /// The position of the key.
    pub(super) at: Position,
    pub(super) value: Node,
}

impl Node {
    pub(super) fn new(at: Position, content: Content) -> Node {
        let (bytes, height) = match &content {
            Content::Plain(text) | Content::Quoted(text) => (text.len(), 0),
            Content::List(items) => (
                items.iter().map(|item| item.bytes).sum(),
                1 + items.iter().map(|item| item.height).max().unwrap_or(0),
            ),
            Content::Map(entries) => (
                entries.iter().map(|entry| entry.key.len() + entry.value.bytes).sum(),
                1 + entries.iter().map(|entry| entry.value.height).max().unwrap_or(0),
            ),
        };
        Node { at, content, bytes: bytes + NODE_BYTES, height }
    }

    pub(super) fn is_null(&self) -> bool {
        matches!(&self.content, Content::Plain(text) if ["", "~", "null", "Null", "NULL"].contains(&&**text))
    }

    pub(super) fn text(&self) -> Option<&str> {
        match &self.content {
            Content::Plain(text) | Content::Quoted(text) => Some(&**text),
            Content::List(_) | Content::Map(_) => None,
        }
    }

    pub(super) fn items(&self) -> Option<&[Node]> {
        if let Content::List(items) = &self.content { Some(&**items) } else { None }
    }

    pub(super) fn entries(&self) -> Option<&[Entry]> {
        if let Content::Map(entries) = &self.content { Some(&**entries) } else { None }
    }

    pub(super) fn entry(&self, key: &str) -> Option<&Entry> {
        self.entries()?.iter().find(|entry| &*entry.key == key)
    }

    /// Calls `visitor` for this node and for every value in it.
    pub(super) fn visit(&self, visitor: &mut impl FnMut(&Node)) {
        visitor(self);
        self.items().unwrap_or_default().iter().for_each(|item| item.visit(visitor));
        self.entries().unwrap_or_default().iter().for_each(|entry| entry.value.visit(visitor));
    }

    /// Describes a node of the wrong shape without repeating its content.
    pub(super) fn is_not(&self, expected: &str) -> String {
        let found = match &self.content {
            Content::List(_) => "a list",
            Content::Map(_) => "a mapping",
            _ if self.is_null() => "empty",
            Content::Plain(text) if text.contains(":\u{a0}") => {
                "a single value, because a no-break space follows its colon"
            }
            _ => "a single value",
        };
        format!("is {found}; expected {expected}")
    }

    /// Returns the position of the field with a path such as `steps[2].kind`, or of its nearest parent in the file.
    pub(super) fn locate(&self, path: &str) -> Position {
        if let (Some(items), Some((index, rest))) = (self.items(), path.split_once(']')) {
            let item = index.parse::<usize>().ok().and_then(|index| items.get(index));
            return item.map_or(self.at, |item| item.locate(rest.trim_start_matches('.')));
        }
        if let Some(entry) = self.entry(path) {
            return entry.at;
        }
        let Some((first, rest)) = path.split_once(['.', '[']) else { return self.at };
        self.entry(first).map_or(self.at, |entry| entry.value.locate(rest))
    }
}

/// The bytes that aliases, variables and `defaults` may still add.
#[derive(Debug)]
pub(super) struct Budget(pub(super) usize);

impl Budget {
    /// Charges one more use of `node`.
    pub(super) fn charge(&mut self, node: &Node, at: Position) -> Result<(), Problem> {
        self.charge_bytes(node.bytes, at)
    }

    pub(super) fn charge_bytes(&mut self, bytes: usize, at: Position) -> Result<(), Problem> {
        self.0 = self.0.checked_sub(bytes).ok_or_else(|| {
            at.problem(format!(
                "aliases, variables, defaults and inherited settings expand to more than {} MiB; repeat less content",
                EXPANSION_BYTES_MAX >> 20
            ))
        })?;
        Ok(())
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Collection {
    List,
    Map,
}

/// A collection whose end has not been reached. The children of a mapping alternate between keys and values.
struct Open {
    collection: Collection,
    at: Position,
    anchor: usize,
    children: Vec<Node>,
}

/// Builds the documents of one file from parser events. A method fails if parsing cannot continue. Anchor 0 means none.
pub(super) struct Builder<'a> {
    pub(super) documents: Vec<Node>,
    /// The errors after which parsing continued.
    pub(super) problems: Vec<Problem>,
    open: Vec<Open>,
    nodes: usize,
    anchors: BTreeMap<usize, Node>,
    budget: &'a mut Budget,
}

impl<'a> Builder<'a> {
    pub(super) fn new(budget: &'a mut Budget) -> Builder<'a> {
        Builder {
            documents: Vec::new(),
            problems: Vec::new(),
            open: Vec::new(),
            nodes: 0,
            anchors: BTreeMap::new(),
            budget,
        }
    }

    pub(super) fn add(&mut self, node: Node, anchor: usize) -> Result<(), Problem> {
        let siblings = self.open.last_mut().map_or(&mut self.documents, |parent| &mut parent.children);
        if siblings.len() == CHILDREN_MAX {
            return Err(node.at.problem(format!(
                "a list or mapping has more than {CHILDREN_MAX} keys and values; {DATA_ADVICE}"
            )));
        }
        if self.nodes == NODES_MAX {
            return Err(node
                .at
                .problem(format!("the file has more than {NODES_MAX} keys and values; {DATA_ADVICE}")));
        }
        self.nodes += 1;
        if anchor != 0 {
            self.anchors.insert(anchor, node.clone());
        }
        siblings.push(node);
        Ok(())
    }

    pub(super) fn alias(&mut self, anchor: usize, at: Position) -> Result<(), Problem> {
        let node = self.anchors.get(&anchor).cloned();
        let node = node.ok_or_else(|| at.problem("the alias is inside its own anchor; move it outside"))?;
        self.check_depth(node.height, at)?;
        self.budget.charge(&node, at)?;
        self.add(Node { at, ..node }, 0)
    }

    pub(super) fn start(
        &mut self,
        collection: Collection,
        anchor: usize,
        at: Position,
    ) -> Result<(), Problem> {
        self.check_depth(1, at)?;
        self.open.push(Open { collection, at, anchor, children: Vec::new() });
        Ok(())
    }

    pub(super) fn end(&mut self) -> Result<(), Problem> {
        let Some(open) = self.open.pop() else { return Ok(()) };
        let content = match open.collection {
            Collection::List => Content::List(open.children.into()),
            Collection::Map => Content::Map(self.entries(open.children).into()),
        };
        self.problems.truncate(PROBLEMS_MAX);
        self.add(Node::new(open.at, content), open.anchor)
    }

    fn check_depth(&self, height: usize, at: Position) -> Result<(), Problem> {
        if self.open.len() + height <= DEPTH_MAX {
            return Ok(());
        }
        Err(at.problem(format!(
            "values are nested more than {DEPTH_MAX} levels deep; write a deep payload as text"
        )))
    }

    /// Pairs keys with values and resolves merge keys. A mapping's own keys win, and then those of earlier merges.
    fn entries(&mut self, children: Vec<Node>) -> Vec<Entry> {
        let (mut entries, mut merged) = (Vec::new(), Vec::new());
        let mut seen = BTreeMap::<Rc<str>, Position>::new();
        let mut children = children.into_iter();
        while let (Some(key), Some(mut value)) = (children.next(), children.next()) {
            // The parser places a missing value at the next token, which may be on a later line.
            if value.text() == Some("") {
                value.at = key.at;
            }
            let (Content::Plain(name) | Content::Quoted(name)) = &key.content else {
                self.problems
                    .push(key.at.problem("a key must be text; quote a value that starts with { or ["));
                continue;
            };
            if let Some(Position { line, column }) = seen.get(name) {
                let name = excerpt(name);
                let text = format!("the key {name:?} is already at line {line}, column {column}; remove one");
                self.problems.push(key.at.problem(text));
                continue;
            }
            seen.insert(Rc::clone(name), key.at);
            if &**name != "<<" || matches!(key.content, Content::Quoted(_)) {
                entries.push(Entry { key: Rc::clone(name), at: key.at, value });
                continue;
            }
            for source in value.items().unwrap_or(std::slice::from_ref(&value)) {
                match source.entries() {
                    Some(more) => merged.extend_from_slice(more),
                    None => self.problems.push(key.at.problem(format!("<<: {}", source.is_not("a mapping")))),
                }
            }
        }
        let mut taken: BTreeSet<Rc<str>> = seen.into_keys().collect();
        entries.extend(merged.into_iter().filter(|entry| taken.insert(Rc::clone(&entry.key))));
        entries
    }
}
