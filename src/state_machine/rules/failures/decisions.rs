//! Tells a step that an operator has rejected or terminated from one that has failed by itself.

use raftsman_domain::RunId;

use crate::ReadRows;
use crate::schema::row::FinalState;
use crate::schema::workflow::{StepRow, Verdict, WorkflowId};
use crate::tables::base_store::BaseError;

/// The children that one check reads. The failure of a larger step is always reported.
const CHILDREN_MAX: u32 = 256;

/// Whether decisions of operators are the only cause of a step's failure.
///
/// # Errors
/// Fails if the disk cannot be read.
pub fn has_failed_by_decision(
    rows: &impl ReadRows,
    id: WorkflowId,
    step: &StepRow,
) -> Result<bool, BaseError> {
    if step.next > CHILDREN_MAX {
        return Ok(false);
    }
    let mut has_decision = false;
    for index in 0..step.next {
        let Some(child) = rows.child(id, step.slot, index)? else { continue };
        match child.end.as_ref().map(|end| end.final_state) {
            None | Some(FinalState::Succeeded) => {}
            // A workflow that stops at a rejection cancels the other children.
            Some(FinalState::Cancelled) => {
                has_decision |=
                    child.extension.decision.as_ref().is_some_and(|it| it.verdict == Verdict::Rejected);
            }
            Some(FinalState::Failed | FinalState::Dead | FinalState::Skipped { .. }) => {
                let history = rows.history_row(RunId { job: child.job, number: 0 })?;
                if !history.is_some_and(|row| row.extension.failure_closed) {
                    return Ok(false);
                }
                has_decision = true;
            }
        }
    }
    Ok(has_decision)
}
