//! Decides whether an operator meant a run to end without a success.

use raftsman_domain::{RunId, When};

use crate::lifecycle::gates;
use crate::rules::failures::has_failed_by_decision;
use crate::schema::level::Rule;
use crate::schema::row::{ActiveRun, FinalState};
use crate::schema::workflow::{Halt, StepState};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Intent {
    /// No decision explains the end, or the outcome is unknown.
    Unintended,
    /// An operator ended work that had already failed. No alarm is raised, but the failure stays open.
    AfterFailure,
    /// A termination, rejection, suspension or dismissed result is the only cause.
    Deliberate,
}

impl Intent {
    #[inline]
    pub(crate) fn of(
        change: &Change<'_>,
        (run, live): (RunId, &ActiveRun),
        final_state: FinalState,
    ) -> Result<Intent, BaseError> {
        if !matches!(final_state, FinalState::Failed | FinalState::Dead)
            || live.extension.outcome_unknown
            || !Rule::DeliberateEndsAreQuiet.applies_at(change.feature_level())
        {
            return Ok(Intent::Unintended);
        }
        let is_suspended =
            final_state == FinalState::Failed && gates::is_ended_by_suspension(change, run, live)?;
        let mut is_decided = live.stop.is_some() || is_suspended;
        // A retry has taken over the failure of its original.
        let mut had_failed = live.extension.resolves.is_some();
        if let Some(id) = live.parent_state().and(live.extension.workflow) {
            let (definition, workflow) = (change.required_definition(id)?, change.required_workflow(id)?);
            if live.stop.is_none() && matches!(workflow.halt, Some(Halt::Timeout | Halt::Restore)) {
                return Ok(Intent::Unintended);
            }
            let steps = definition.steps.iter().zip(&workflow.steps);
            for (step, row) in steps.filter(|(_, row)| row.state == StepState::Failed) {
                if has_failed_by_decision(change, id, row)? {
                    is_decided = true;
                } else if live.stop.is_none() || step.when != When::Success {
                    // Whoever terminates a run cannot know that its cleanup is going to fail.
                    return Ok(Intent::Unintended);
                } else {
                    had_failed = true;
                }
            }
        }
        Ok(match (is_decided, had_failed) {
            (false, _) => Intent::Unintended,
            (true, true) => Intent::AfterFailure,
            (true, false) => Intent::Deliberate,
        })
    }
}
