//! Copies the outcomes of the steps that a retry starts again to the history of the retried run, before the retry overwrites them.

use std::sync::Arc;

use bytes::Bytes;

use crate::ReadRows;
use crate::rules::steps::ChildOutcome;
use crate::schema::level::Rule;
use crate::schema::row::HistoryRow;
use crate::schema::workflow::{ChildRow, ReplacedStep, StepRow, WorkflowId, WorkflowRow};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// `resumed` is the progress with which the retry begins. It must not be stored yet.
pub(crate) fn record(
    change: &mut Change<'_>,
    id: WorkflowId,
    resumed: &WorkflowRow,
) -> Result<(), BaseError> {
    if !Rule::RetriedRunsKeepTheirSteps.applies_at(change.feature_level()) {
        return Ok(());
    }
    let old = change.required_workflow(id)?;
    let Some(retried) = change.history_row(old.run)? else { return Ok(()) };
    let replaced = old.steps.iter().filter(|step| resumed.step(&step.name) != Some(step));
    let steps = replaced.map(|step| outcome(change, id, step)).collect::<Result<Vec<_>, _>>()?;
    let mut row = HistoryRow::clone(&retried);
    row.extension.replaced_steps = Some(Arc::new(steps));
    change.update_history(old.run, retried, row)
}

fn outcome(change: &Change<'_>, id: WorkflowId, step: &StepRow) -> Result<ReplacedStep, BaseError> {
    let mut replaced = ReplacedStep { row: step.clone(), child: None, decision: None };
    let wanted = match step.total {
        Some(1) => None,
        _ if step.failed > 0 => Some(ChildOutcome::Failed),
        _ => return Ok(replaced),
    };
    if let Some(found) = change.rows_before().step_children((id, step), wanted, 0, 1)?.rows.pop() {
        let mut child = ChildRow::clone(&found.row);
        replaced.decision = std::mem::take(&mut child.extension).decision.map(|decision| *decision);
        if let Some(end) = &mut child.end {
            end.result = Bytes::new();
        }
        replaced.child = Some((found.index, child));
    }
    Ok(replaced)
}
