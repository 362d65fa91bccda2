//! Reports who approved or rejected a step.

use raftsman_protocol::{pb, timestamp};
use raftsman_state_machine::BaseError;
use raftsman_state_machine::schema::workflow::{Decision, Verdict};
use raftsman_state_machine::views::steps::StepsView;

use super::explainer::{Explainer, cause};

impl Explainer<'_> {
    /// Returns the decision of a retry that skipped the step, or otherwise the one about the step's only child.
    pub(super) fn step_decision(
        &self,
        steps: &StepsView,
        position: usize,
    ) -> Result<Option<pb::ApprovalDecision>, BaseError> {
        let Some((id, workflow)) = &steps.progress else { return Ok(None) };
        let row = &workflow.steps[position];
        // A skip takes effect only when the step's turn comes.
        if let Some(skip) = workflow.extension.skip_decisions.get(&row.slot) {
            return Ok(row.state.is_success().then(|| to_pb(skip)));
        }
        if !steps.definition.steps[position].approval || row.total != Some(1) {
            return Ok(None);
        }
        let child = self.rows.step_children((*id, row), None, 0, 1)?.rows.pop();
        Ok(child.and_then(|child| child.row.extension.decision.as_deref().map(to_pb)))
    }

    pub(super) fn decision_cause(
        &self,
        steps: &StepsView,
        position: usize,
    ) -> Result<Option<pb::Cause>, BaseError> {
        Ok(self.step_decision(steps, position)?.map(|decision| {
            let code = if decision.approved { "step_approved" } else { "step_rejected" };
            let step = steps.definition.steps[position].name.to_string();
            pb::Cause { step, ..cause(code, format!("it was {}", decision.describe()), "") }
        }))
    }
}

pub(super) fn to_pb(decision: &Decision) -> pb::ApprovalDecision {
    pb::ApprovalDecision {
        approved: decision.verdict == Verdict::Approved,
        by: decision.by.clone(),
        reason: decision.reason.clone(),
        time: Some(timestamp(decision.at)),
    }
}
