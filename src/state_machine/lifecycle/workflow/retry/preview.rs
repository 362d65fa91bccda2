//! Looks at the retry of an edit before it starts by itself, because such a retry must never repeat a success.

use raftsman_domain::{Step, StepName, When, Workflow};

use super::gaps::Gaps;
use super::{Carry, carries};
use crate::lifecycle::workflow::{data_flow, graph_edits};
use crate::rules::work::step_edits::step_of;
use crate::schema::workflow::{RetryScope, StepChoices, WorkflowId};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// The nested workflows that one preview examines. Any others check the edit when they start.
const WORKFLOWS_MAX: u32 = 256;

pub(crate) struct Preview {
    /// The top-level steps that do not run.
    pub(crate) kept: Vec<StepName>,
    /// The top-level steps that may repeat a success, each with the reason.
    pub(crate) risks: Vec<(StepName, String)>,
}

pub(crate) fn of_edit(
    change: &Change<'_>,
    id: WorkflowId,
    definition: &Workflow,
) -> Result<Preview, BaseError> {
    let none = StepChoices::default();
    let carries = carries(change, (id, RetryScope::Edit), definition, (&none, &[]))?;
    let mut risks = graph_edits::missing_choices(change, (id, RetryScope::Edit), definition, Some(&none))?;
    let (mut kept, mut workflows_left) = (Vec::new(), WORKFLOWS_MAX);
    for (step, carry) in definition.steps.iter().zip(carries) {
        if carry == Carry::Keep {
            kept.push(step.name.clone());
        } else if risks.iter().all(|(name, _)| *name != step.name) {
            let risk = risk_of_step(change, id, (step, carry), &mut workflows_left)?;
            risks.extend(risk.map(|risk| (step.name.clone(), risk)));
        }
    }
    Ok(Preview { kept, risks })
}

fn risk_of_step(
    change: &Change<'_>,
    id: WorkflowId,
    (step, carry): (&Step, Carry),
    workflows_left: &mut u32,
) -> Result<Option<String>, BaseError> {
    let (old, progress) = (change.required_definition(id)?, change.required_workflow(id)?);
    let Some((before, row)) = step_of(&old, &step.name).zip(progress.step(&step.name)) else {
        return Ok(None);
    };
    if carry == Carry::Reset {
        let repeats =
            step.when == When::Success && change.rows_before().step_has_partial_work(id, before, row)?;
        return Ok(repeats
            .then(|| format!("step {} would start from nothing, although it has done work", step.name)));
    }
    let Some(definition) = step.workflow.as_deref().filter(|_| carry == Carry::Resume) else {
        return Ok(None);
    };
    for index in 0..row.created {
        let Some(left) = workflows_left.checked_sub(1) else { break };
        *workflows_left = left;
        let child = change.required_child(id, row.slot, index)?;
        let continues =
            !child.has_succeeded() || Gaps::new(RetryScope::Edit).in_child(change, id, step, &child)?;
        if let Some(nested) = child.steps_in(id).filter(|_| continues)
            && let Some(risk) = risk_of_group(change, nested, definition, workflows_left)?
        {
            return Ok(Some(format!("in step {}, {risk}", step.name)));
        }
    }
    Ok(None)
}

fn risk_of_group(
    change: &Change<'_>,
    id: WorkflowId,
    definition: &Workflow,
    workflows_left: &mut u32,
) -> Result<Option<String>, BaseError> {
    let carries = carries(change, (id, RetryScope::Edit), definition, (&StepChoices::default(), &[]))?;
    let mut risk = graph_edits::missing_choice(change, (id, RetryScope::Edit), definition, None)?;
    if risk.is_none() {
        risk = data_flow::discarded_results_error(change, id, definition, |at| carries[at] == Carry::Reset)?
            .map(|_| {
                "a new step needs results that were not stored; name the top-level step with `--rerun`"
                    .to_owned()
            });
    }
    for step in definition.steps.iter().zip(carries) {
        if risk.is_none() {
            risk = risk_of_step(change, id, step, workflows_left)?;
        }
    }
    Ok(risk)
}
