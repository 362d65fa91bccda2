//! Tells a step that an operator has rejected or terminated from one that has failed by itself.

use raftsman_domain::RunId;

use super::RowSource;
use crate::schema::key::Key;
use crate::schema::row::{FinalState, Row};
use crate::schema::workflow::{StepRow, TreePart, Verdict, WorkflowId};
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;

/// The children that one check reads. The failure of a larger step is always reported.
const CHILDREN_MAX: u32 = 256;

impl Rows<'_> {
    /// Whether decisions of operators are the only cause of a step's failure.
    ///
    /// # Errors
    /// Fails if the disk cannot be read.
    pub fn has_failed_by_decision(&self, id: WorkflowId, step: &StepRow) -> Result<bool, BaseError> {
        has_failed_by_decision(&|key| self.get(key), id, step)
    }
}

pub(crate) fn has_failed_by_decision(
    get: RowSource<'_>,
    id: WorkflowId,
    step: &StepRow,
) -> Result<bool, BaseError> {
    if step.next > CHILDREN_MAX {
        return Ok(false);
    }
    let mut has_decision = false;
    for index in 0..step.next {
        let key = Key::Tree(id.tree, TreePart::Child(id.node, step.slot, index));
        let Some(Row::Child(child)) = get(&key)? else { continue };
        match child.end.as_ref().map(|end| end.final_state) {
            None | Some(FinalState::Succeeded) => {}
            // A workflow that stops at a rejection cancels the other children.
            Some(FinalState::Cancelled) => {
                has_decision |=
                    child.extension.decision.as_ref().is_some_and(|it| it.verdict == Verdict::Rejected);
            }
            Some(FinalState::Failed | FinalState::Dead | FinalState::Skipped { .. }) => {
                let history = get(&Key::History(RunId { job: child.job, number: 0 }))?;
                if !matches!(history, Some(Row::History(row)) if row.extension.failure_closed) {
                    return Ok(false);
                }
                has_decision = true;
            }
        }
    }
    Ok(has_decision)
}
