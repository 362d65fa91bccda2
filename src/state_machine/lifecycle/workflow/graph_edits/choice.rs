//! Finds the edits after which a retry cannot tell whether a step has already done its work.

use raftsman_domain::{Step, StepName, When, Workflow};

use super::may_have_succeeded;
use crate::schema::level::Rule;
use crate::schema::workflow::{RetryScope, StepChoices, StepRow, StepState, WorkflowId};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// Bounds the names of removed steps in a workflow's row, which is rewritten whenever a child ends.
const REMOVED_STEPS_MAX: usize = 256;

/// Returns the first question of [`missing_choices`].
pub(crate) fn missing_choice(
    change: &Change<'_>,
    steps: (WorkflowId, RetryScope),
    definition: &Workflow,
    choices: Option<&StepChoices>,
) -> Result<Option<String>, BaseError> {
    Ok(missing_choices(change, steps, definition, choices)?.into_iter().next().map(|(_, question)| question))
}

/// Asks for a choice about each step that may repeat successful work under another name, in another group or with other items.
/// `choices` is `None` for nested steps, which a retry cannot name.
pub(crate) fn missing_choices(
    change: &Change<'_>,
    (id, scope): (WorkflowId, RetryScope),
    definition: &Workflow,
    choices: Option<&StepChoices>,
) -> Result<Vec<(StepName, String)>, BaseError> {
    if !Rule::GraphEditsRepeatNoStep.applies_at(change.feature_level()) {
        return Ok(Vec::new());
    }
    let (old, progress) = (change.required_definition(id)?, change.required_workflow(id)?);
    if *old == *definition {
        return Ok(Vec::new());
    }
    let none = StepChoices::default();
    let StepChoices { rerun, skip } = choices.unwrap_or(&none);
    let (mut done, mut departed) = (Vec::new(), Vec::new());
    for (step, row) in old.steps.iter().zip(&progress.steps) {
        let names = done_names(change, id, step, row)?;
        done.extend((!names.is_empty()).then_some(step));
        departed.extend(names_missing_from(definition, step).into_iter().filter(|name| names.contains(name)));
    }
    let vanished = done.iter().find(|step| definition.position(&step.name).is_none());
    let problem = |step: &Step| {
        let name = &step.name;
        if let Some(gone) = vanished.filter(|_| old.position(name).is_none()) {
            return Some(format!(
                "the new step {name} may repeat the work of step {}, which the job no longer has",
                gone.name
            ));
        }
        if let Some(moved) = names_missing_from(&old, step).into_iter().find(|name| departed.contains(name)) {
            return Some(format!("step {moved} has moved into or out of a group, so it would run again"));
        }
        let was_removed = |name: &&StepName| progress.extension.removed_steps.contains(name);
        if let Some(restored) = names_missing_from(&old, step).into_iter().find(was_removed) {
            return Some(format!(
                "step {restored} ran before an earlier edit removed it, so it would run again"
            ));
        }
        let source = step.items_from().filter(|source| !rerun.contains(source))?;
        let has_new_source = done
            .iter()
            .any(|earlier| earlier.name == *name && earlier.items_from().is_some_and(|old| old != source));
        (has_new_source && progress.step(name)?.state.is_failure())
            .then(|| format!("step {name} now takes its items from step {source}, so its successful children would run again"))
    };
    let undecided = definition
        .steps
        .iter()
        .filter(|step| !step.only_waits() && !rerun.contains(&step.name) && !skip.contains(&step.name));
    let question = |step: &Step| {
        let (problem, name) = (problem(step)?, &step.name);
        let has_succeeded = progress.step(name).is_some_and(|row| row.state == StepState::Succeeded);
        match choices {
            // Other retries do not run the steps that a successful group has gained.
            _ if has_succeeded && scope != RetryScope::Edit => None,
            Some(_) => Some(format!(
                "{problem}; undo that edit, or retry with `--skip {name}` if all of its work is done, or with `--rerun {name}` to \
                 run it and repeat all later steps"
            )),
            None => Some(format!(
                "{problem}; undo that edit, or name the top-level step with `--rerun` to repeat all of it"
            )),
        }
    };
    Ok(undecided.filter_map(|step| Some((step.name.clone(), question(step)?))).collect())
}

/// Adds the steps that have done work, and that `definition` lacks, to those that earlier retries have removed.
pub(crate) fn removed_steps(
    change: &Change<'_>,
    id: WorkflowId,
    definition: &Workflow,
) -> Result<Vec<StepName>, BaseError> {
    let (old, progress) = (change.required_definition(id)?, change.required_workflow(id)?);
    let mut removed = progress.extension.removed_steps.clone();
    for (step, row) in old.steps.iter().zip(&progress.steps) {
        // A group that remains keeps its own list.
        if definition.position(&step.name).is_none() {
            removed.extend(done_names(change, id, step, row)?);
        }
    }
    Ok(removed.split_off(removed.len().saturating_sub(REMOVED_STEPS_MAX)))
}

/// Returns the names of the step and of its nested steps that may have done work. Checkpoints and returned steps count. The
/// children of a fan-out are too many to read, so all of its steps count.
fn done_names(
    change: &Change<'_>,
    id: WorkflowId,
    step: &Step,
    row: &StepRow,
) -> Result<Vec<StepName>, BaseError> {
    let all_if = |is_done: bool| Ok(names(step).into_iter().filter(|_| is_done).cloned().collect());
    if !is_work(step) || row.created != 1 || row.succeeded > 0 {
        return all_if(is_work(step) && may_have_succeeded(step, row));
    }
    let child = change.required_child(id, row.slot, 0)?;
    let Some(node) = child.end.as_ref().and_then(|end| end.node) else {
        return all_if(child.extension.store.is_some());
    };
    let (id, mut done) = (WorkflowId { node, ..id }, Vec::new());
    let (nested, progress) = (change.required_definition(id)?, change.required_workflow(id)?);
    if progress.returned.is_some() {
        return all_if(true);
    }
    for (step, row) in nested.steps.iter().zip(&progress.steps) {
        done.extend(done_names(change, id, step, row)?);
    }
    if !done.is_empty() {
        done.push(step.name.clone());
    }
    Ok(done)
}

/// Returns the names of a step and its nested steps, except for those that `other` has in its step of the same name.
fn names_missing_from<'a>(other: &Workflow, step: &'a Step) -> Vec<&'a StepName> {
    let present = other.position(&step.name).map(|at| names(&other.steps[at])).unwrap_or_default();
    names(step).into_iter().filter(|name| !present.contains(name)).collect()
}

fn names(step: &Step) -> Vec<&StepName> {
    let nested = step.workflow.iter().flat_map(|nested| nested.all_steps());
    nested.chain([step]).filter(|step| is_work(step)).map(|step| &step.name).collect()
}

/// Whether the step executes something other than cleanup, which a retry may repeat.
fn is_work(step: &Step) -> bool {
    step.when == When::Success && !step.only_waits()
}
