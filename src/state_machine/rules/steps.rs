//! Reads the children of a workflow's step, and the decision about a child.

use std::ops::Bound;
use std::sync::Arc;

use raftsman_domain::{JobId, Parent, RunId};

use crate::ReadRows;
use crate::rules::runs::{Page, RunState, RunView};
use crate::schema::key::Key;
use crate::schema::row::{ActiveRun, Row};
use crate::schema::workflow::{ChildRow, Decision, StepRow, TreePart, WorkflowId};
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;

/// The maximum number of children that one page scans, so that it returns quickly even if matches are rare.
const SCANNED_MAX: usize = 20_000;
/// A page ends once the results, errors and keys of its children have this size.
pub(crate) const PAGE_BYTES: usize = 1 << 20;

/// A child of a step.
#[derive(Clone, Debug)]
pub struct ChildView {
    pub index: u32,
    pub row: Arc<ChildRow>,
    /// The child's run, until it ends.
    pub active: Option<Arc<ActiveRun>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChildOutcome {
    Active,
    Succeeded,
    /// The child ended without success.
    Failed,
}

impl ChildView {
    pub fn run(&self) -> RunId {
        RunId { job: self.row.job, number: 0 }
    }

    pub(crate) fn bytes(&self) -> usize {
        self.row.key.len() + self.row.end.as_ref().map_or(0, |end| end.result.len() + end.error.len())
    }
}

impl ChildOutcome {
    fn of(row: &ChildRow) -> ChildOutcome {
        match &row.end {
            None => ChildOutcome::Active,
            Some(_) if row.has_succeeded() => ChildOutcome::Succeeded,
            Some(_) => ChildOutcome::Failed,
        }
    }
}

impl RunView {
    /// The steps that the run has started, if any.
    pub fn workflow(&self) -> Option<WorkflowId> {
        match &self.state {
            RunState::Active(active) => active.parent_state().and(active.extension.workflow),
            RunState::Ended(row) => row.extension.workflow,
        }
    }
}

impl Rows<'_> {
    /// Returns the decision about the approval of a child, unless a retry has replaced the child.
    pub(crate) fn decision_about(
        &self,
        child: JobId,
        parent: &Parent,
    ) -> Result<Option<Decision>, BaseError> {
        let Some(id) = self.run(parent.run)?.as_ref().and_then(RunView::workflow) else { return Ok(None) };
        let workflow = self.workflow(id)?;
        let Some(step) = workflow.as_ref().and_then(|row| row.step(&parent.step)) else { return Ok(None) };
        let row = self.child(id, step.slot, parent.index)?.filter(|row| row.job == child);
        Ok(row.and_then(|row| row.extension.decision.as_deref().cloned()))
    }

    /// Returns a page of a step's children, starting at the index `first`. The page's cursor is the index at which to
    /// continue. Children that a retry is going to replace are left out.
    pub fn step_children(
        &self,
        (id, step): (WorkflowId, &StepRow),
        outcome: Option<ChildOutcome>,
        first: u32,
        limit: usize,
    ) -> Result<Page<ChildView, u32>, BaseError> {
        let mut page = Page { rows: Vec::new(), next: None };
        if first >= step.created {
            return Ok(page);
        }
        let key = |index| Key::Tree(id.tree, TreePart::Child(id.node, step.slot, index));
        let (from, to, mut bytes) = (key(first), key(step.created), 0);
        for (scanned, row) in self.scan(Bound::Included(&from), &to).enumerate() {
            let (Key::Tree(_, TreePart::Child(_, _, index)), Row::Child(row)) = row? else { continue };
            if page.rows.len() >= limit || bytes >= PAGE_BYTES || scanned >= SCANNED_MAX {
                page.next = Some(index);
                break;
            }
            let is_stale = index >= step.next && !row.has_succeeded();
            if is_stale || outcome.is_some_and(|wanted| wanted != ChildOutcome::of(&row)) {
                continue;
            }
            let mut child = ChildView { index, row, active: None };
            if child.row.end.is_none() {
                child.active = self.active_run(child.run())?;
            }
            bytes += child.bytes();
            page.rows.push(child);
        }
        Ok(page)
    }
}
