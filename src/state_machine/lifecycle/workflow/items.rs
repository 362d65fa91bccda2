//! Counts and reads the items of a step, including those that were emitted inside its nested or returned steps.
//!
//! Items stay where they were emitted. A depth-first traversal finds them, once to count them and once to create the
//! children. Its cursor is stored, so a traversal can span any number of log entries.

use std::sync::Arc;

use raftsman_domain::Item;

use super::budget::{Budget, STEPS_PER_ROW};
use crate::schema::workflow::{
    ItemBatch, ItemCursor, ItemFindings, NestedCursor, StepRow, StepState, WorkflowId,
};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// The step whose items are traversed, and its workflow.
type Source<'a> = (WorkflowId, &'a StepRow);

pub(super) enum Count {
    Complete(u32),
    /// The budget ran out.
    Later,
    /// A group within this child of the source has no items, and one of its optional steps failed.
    Missing {
        child: u32,
    },
}

impl ItemCursor {
    pub(super) fn count(
        &mut self,
        change: &Change<'_>,
        source: Source<'_>,
        findings: &mut Vec<ItemFindings>,
        budget: &mut Budget,
    ) -> Result<Count, BaseError> {
        while self.child < source.1.created || !self.path.is_empty() {
            if !budget.has_room() {
                return Ok(Count::Later);
            }
            let innermost = self.path.last().copied().zip(findings.last().copied());
            let found = self.advance(change, source, budget)?.map_or(0, |batch| batch.count);
            self.number = self.number.saturating_add(found);
            let left = innermost.filter(|_| self.path.len() < findings.len());
            findings.resize(self.path.len(), ItemFindings::default());
            findings.iter_mut().for_each(|group| group.has_items |= found > 0);
            let id = |nested: &NestedCursor| WorkflowId { node: nested.node, ..source.0 };
            if let Some((left, ItemFindings { has_items: false, has_failure })) = left
                && source.1.state == StepState::Succeeded
                && (has_failure || has_failed_producer(change, id(&left), budget)?)
            {
                // The other steps of an enclosing group may be the producers, but each group of a fan-out stands alone.
                if let Some((outer, group)) = self.path.last().zip(findings.last_mut())
                    && change.required_workflow(id(outer))?.steps[outer.step as usize].total == Some(1)
                {
                    group.has_failure = true;
                } else {
                    return Ok(Count::Missing { child: self.child - 1 });
                }
            }
        }
        Ok(Count::Complete(self.number))
    }

    /// Returns the next item, which must exist, or `None` if the budget ran out.
    pub(super) fn next_item(
        &mut self,
        change: &Change<'_>,
        source: Source<'_>,
        budget: &mut Budget,
    ) -> Result<Option<Arc<Item>>, BaseError> {
        loop {
            if let Some(batch) = self.batch.filter(|batch| self.number < batch.count) {
                self.number += 1;
                return change.required_item(source.0.tree, batch.id, self.number - 1).map(Some);
            }
            if !budget.has_room() {
                return Ok(None);
            }
            (self.batch, self.number) = (self.advance(change, source, budget)?, 0);
        }
    }

    /// Moves past one child, step or workflow, and returns the items that it finds there.
    fn advance(
        &mut self,
        change: &Change<'_>,
        source: Source<'_>,
        budget: &mut Budget,
    ) -> Result<Option<ItemBatch>, BaseError> {
        let Some(nested) = self.path.last_mut() else {
            self.child += 1;
            return self.visit(change, source, self.child - 1, budget);
        };
        let id = WorkflowId { node: nested.node, ..source.0 };
        let workflow = change.required_workflow(id)?;
        budget.spend(1 + workflow.steps.len() / STEPS_PER_ROW, 0);
        let Some(row) = workflow.steps.get(nested.step as usize) else {
            self.path.pop();
            return Ok(None);
        };
        let index = nested.child;
        if index >= row.created || index == 0 && !passes_items_on(change, (id, row), budget)? {
            (nested.step, nested.child) = (nested.step + 1, 0);
            return Ok(None);
        }
        nested.child += 1;
        self.visit(change, (id, row), index, budget)
    }

    /// Returns the items of the child's own execution, and enters its steps if it has any.
    fn visit(
        &mut self,
        change: &Change<'_>,
        (id, row): Source<'_>,
        index: u32,
        budget: &mut Budget,
    ) -> Result<Option<ItemBatch>, BaseError> {
        let child = change.required_child(id, row.slot, index)?;
        let Some(end) = &child.end else { return Ok(None) };
        budget.spend(1, end.result.len());
        // Like a failed fan-out, a failed group still has the items of its successful children, for example for a
        // cleanup step. A failure that a fan-out tolerates has none.
        let is_failed_group = row.total == Some(1) && row.state != StepState::Succeeded;
        let Some(node) = end.node.filter(|_| child.has_succeeded() || is_failed_group) else {
            return Ok(end.items);
        };
        self.path.push(NestedCursor { node, step: 0, child: 0 });
        Ok(change.required_workflow(WorkflowId { node, ..id })?.returned)
    }
}

/// Whether an optional step has failed whose items would have left the group.
fn has_failed_producer(change: &Change<'_>, id: WorkflowId, budget: &mut Budget) -> Result<bool, BaseError> {
    for (position, row) in change.required_workflow(id)?.steps.iter().enumerate() {
        if row.state == StepState::FailureIgnored
            && passes_items_on(change, (id, row), budget)?
            && !change.required_definition(id)?.steps[position].only_waits()
        {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Items leave a group unless one of its own steps fans out over them.
fn passes_items_on(
    change: &Change<'_>,
    (id, row): Source<'_>,
    budget: &mut Budget,
) -> Result<bool, BaseError> {
    let definition = change.required_definition(id)?;
    budget.spend(1, definition.bytes());
    Ok(row.state != StepState::ConditionUnmet
        && definition.steps.iter().all(|step| step.items_from() != Some(&row.name)))
}
