//! Records who approved or rejected a step. The record is in the workflow's tree, so it outlives the child's job.

use raftsman_domain::{RunId, StepName, Workflow};

use super::enabled_steps::declares_approval;
use crate::ReadRows;
use crate::schema::level::HEALTH;
use crate::schema::row::ActiveRun;
use crate::schema::workflow::{ChildLink, ChildRow, Decision, Verdict, WorkflowRow};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// Records the caller's decision about a child.
pub(crate) fn record(
    change: &mut Change<'_>,
    link: &ChildLink,
    verdict: Verdict,
    reason: &str,
) -> Result<(), BaseError> {
    let mut child = ChildRow::clone(&*change.required_child(link.workflow, link.slot, link.index)?);
    child.extension.decision = Some(Box::new(of_caller(change, verdict, reason)));
    change.put_child(link.workflow, (link.slot, link.index), child)
}

/// Notes who requested a retry that skips steps, because skipping an approval grants it. The retry may start much later.
pub(crate) fn note_skip(change: &mut Change<'_>, retry: RunId, reason: &str) -> Result<(), BaseError> {
    let Some(live) = change.active_run(retry)?.filter(|_| change.feature_level() >= HEALTH) else {
        return Ok(());
    };
    let mut live = ActiveRun::clone(&live);
    live.extension.skip_decision = Some(Box::new(of_caller(change, Verdict::Approved, reason)));
    change.put_active(retry, live)
}

/// Copies the decision that [`note_skip`] noted to the skipped steps that need an approval.
pub(super) fn record_skips(
    row: &mut WorkflowRow,
    definition: &Workflow,
    skipped: &[StepName],
    decision: &Decision,
) {
    for (step, progress) in definition.steps.iter().zip(&row.steps) {
        if skipped.contains(&step.name) && declares_approval(step) {
            row.extension.skip_decisions.insert(progress.slot, decision.clone());
        }
    }
}

fn of_caller(change: &Change<'_>, verdict: Verdict, reason: &str) -> Decision {
    Decision { verdict, by: change.caller().to_owned(), reason: reason.to_owned(), at: change.now() }
}
