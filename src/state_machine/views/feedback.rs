//! Lists the feedback of a group of JobClients, and its counters.

use std::ops::Bound;
use std::sync::Arc;

use raftsman_domain::{JobId, NodeGroup, Position, RunId};

use crate::ReadRows;
use crate::rules::runs::{Order, Page};
use crate::schema::key::Key;
use crate::schema::row::{FeedbackGroupRow, FeedbackRow, FeedbackState, Row};
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;

/// The maximum number of rows that one page scans, so that it returns quickly even if matches are rare.
const SCANNED_MAX: usize = 20_000;

impl Rows<'_> {
    /// Returns a page of a group's feedback after `after`, ordered by run id. `dead` selects only dead
    /// letters or only pending items; `None` selects both.
    pub fn feedback(
        &self,
        group: &NodeGroup,
        dead: Option<bool>,
        order: Order,
        after: Option<RunId>,
        limit: usize,
    ) -> Result<Page<(RunId, Arc<FeedbackRow>), RunId>, BaseError> {
        let key = |run| Key::Feedback(group.clone(), run);
        let (first, end) = (key(RunId::default()), key(RunId::of_whole(JobId(Position::MAX))));
        let rows: Box<dyn Iterator<Item = Result<(Key, Row), BaseError>>> = match (order, after) {
            (Order::Oldest, None) => Box::new(self.scan(Bound::Included(&first), &end)),
            (Order::Oldest, Some(after)) => Box::new(self.scan(Bound::Excluded(&key(after)), &end)),
            (Order::Newest, after) => Box::new(self.scan_back(&first, &after.map_or(end, key))),
        };
        let mut rows = rows.peekable();
        let mut page = Page { rows: Vec::new(), next: None };
        for _ in 0..SCANNED_MAX {
            let Some(row) = rows.next().transpose()? else { break };
            let (Key::Feedback(_, run), Row::Feedback(row)) = row else { continue };
            let is_dead = matches!(row.state, FeedbackState::Dead { .. });
            page.next = Some(run);
            if dead.is_none_or(|wanted| wanted == is_dead) {
                page.rows.push((run, row));
            }
            if page.rows.len() == limit {
                break;
            }
        }
        page.next = page.next.filter(|_| rows.peek().is_some());
        Ok(page)
    }

    /// The counters of a group's feedback.
    pub fn feedback_group(&self, group: &NodeGroup) -> Result<FeedbackGroupRow, BaseError> {
        Ok(*self.feedback_group_row(group)?.unwrap_or_default())
    }

    /// The counters of all groups that have, or had, feedback.
    pub fn feedback_groups(&self) -> Result<Vec<(NodeGroup, FeedbackGroupRow)>, BaseError> {
        let (from, to) = (Key::first_feedback_group(), Key::after_feedback_groups());
        let mut groups = Vec::new();
        for row in self.scan(Bound::Included(&from), &to) {
            if let (Key::FeedbackGroup(group), Row::FeedbackGroup(row)) = row? {
                groups.push((group, *row));
            }
        }
        Ok(groups)
    }
}
