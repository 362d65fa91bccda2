//! Lists the node history, newest first: when nodes connected and disconnected.

use raftsman_domain::{Identity, NodeGroup, Position};

use super::SCANNED_MAX;
use super::filter::TimeRange;
use crate::rules::runs::Page;
use crate::schema::key::Key;
use crate::schema::row::{NodeEvent, NodeEventRow, NodeType, Row};
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;

/// Selects node events. A field that is not set matches every event.
#[derive(Clone, Debug, Default)]
pub struct NodeEventFilter {
    pub node_type: Option<NodeType>,
    pub node_group: Option<NodeGroup>,
    pub identity: Option<Identity>,
    /// A part of the identity, in lower case.
    pub identity_part: String,
    /// Selects only connections (`true`) or only disconnections (`false`).
    pub online: Option<bool>,
    pub at: TimeRange,
}

/// A node event with its position in the Raft log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeEventView {
    pub position: Position,
    pub row: Box<NodeEventRow>,
}

impl Rows<'_> {
    /// Returns the matching events before `before`, newest first. A page other than the last may be short or
    /// even empty.
    ///
    /// # Errors
    /// Fails if the base store cannot be read.
    pub fn node_events(
        &self,
        filter: &NodeEventFilter,
        before: Option<Position>,
        limit: usize,
    ) -> Result<Page<NodeEventView, Position>, BaseError> {
        let (from, to) = (Key::NodeEvent(Position::MIN), Key::NodeEvent(before.unwrap_or(Position::MAX)));
        let mut page = Page { rows: Vec::new(), next: None };
        let mut rows = self.scan_back(&from, &to).peekable();
        for _ in 0..SCANNED_MAX {
            let Some(row) = rows.next().transpose()? else {
                page.next = None;
                return Ok(page);
            };
            let (Key::NodeEvent(position), Row::NodeEvent(row)) = row else { continue };
            page.next = Some(position);
            if filter.matches(&row) {
                page.rows.push(NodeEventView { position, row });
            }
            if page.rows.len() == limit {
                break;
            }
        }
        if rows.peek().is_none() {
            page.next = None;
        }
        Ok(page)
    }
}

impl NodeEventFilter {
    fn matches(&self, row: &NodeEventRow) -> bool {
        self.node_type.is_none_or(|node_type| node_type == row.node_type)
            && (self.node_group.is_none() || self.node_group == row.node_group)
            && self.identity.as_ref().is_none_or(|identity| *identity == row.identity)
            && row.identity.as_str().to_lowercase().contains(&self.identity_part)
            && self.online.is_none_or(|online| online == (row.event == NodeEvent::Online))
            && self.at.contains(row.at)
    }
}
