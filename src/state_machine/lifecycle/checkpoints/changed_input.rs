//! Finds checkpoints that a retry would apply to other input than they were computed from.

use raftsman_domain::{JobSpec, RunId, StepName};

use crate::ReadRows;
use crate::rules::work::has_same_input;
use crate::schema::workflow::{StepChoices, WorkflowId};
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;

/// The unsuccessful children that one retry examines. A fan-out is read in the order of its indexes.
const CHILDREN_MAX: u32 = 4096;

/// Describes the checkpoints of `run`, or of one of its steps, whose input differs in the revision `newest`.
pub(crate) fn describe(
    rows: &Rows<'_>,
    run: RunId,
    newest: &JobSpec,
    choices: &StepChoices,
) -> Result<Option<String>, BaseError> {
    let Some((run, row)) = rows.progress_owner(run)? else { return Ok(None) };
    let used = rows.finished_spec(run, &row)?;
    let new = row.extension.overrides.as_ref().map_or_else(|| newest.clone(), |it| it.applied_to(newest));
    let Some(steps) = row.extension.workflow else {
        let differs = rows.checkpoint_count(row.extension.store)? > 0
            && !has_same_input(rows.meta().feature_level, used.as_ref(), &new);
        return Ok(differs.then(|| format!("the input has changed since run {run} stored its checkpoints")));
    };
    if used.as_ref() == Some(&new) {
        return Ok(None);
    }
    let mut children_left = CHILDREN_MAX;
    let step = find_step(rows, steps, (used.as_ref(), &new), choices, &mut children_left)?;
    Ok(step
        .map(|step| format!("the input has changed since step {step} of run {run} stored its checkpoints")))
}

fn find_step(
    rows: &Rows<'_>,
    id: WorkflowId,
    (used, new): (Option<&JobSpec>, &JobSpec),
    choices: &StepChoices,
    children_left: &mut u32,
) -> Result<Option<StepName>, BaseError> {
    let Some((old, progress)) = rows.definition(id)?.zip(rows.workflow(id)?) else { return Ok(None) };
    let (definition, now) = (new.definition().unwrap_or_else(|| old.clone()), rows.meta().now);
    for (step, row) in old.steps.iter().zip(&progress.steps).filter(|(_, row)| row.state.is_failure()) {
        let is_named = choices.rerun.contains(&step.name) || choices.skip.contains(&step.name);
        let Some(position) = definition.position(&step.name).filter(|_| !is_named) else { continue };
        let (used, new) =
            (used.map(|it| step.child_spec(it, now)), definition.steps[position].child_spec(new, now));
        let count = row.created.min(*children_left);
        *children_left -= count;
        for index in 0..count {
            let Some(child) = rows.child(id, row.slot, index)?.filter(|it| !it.has_succeeded()) else {
                continue;
            };
            let differs = match child.steps_in(id) {
                Some(nested) => {
                    find_step(rows, nested, (used.as_ref(), &new), &StepChoices::default(), children_left)?
                        .is_some()
                }
                None => {
                    rows.checkpoint_count(child.store_in(id))? > 0
                        && !has_same_input(rows.meta().feature_level, used.as_ref(), &new)
                }
            };
            if differs {
                return Ok(Some(step.name.clone()));
            }
        }
    }
    Ok(None)
}
