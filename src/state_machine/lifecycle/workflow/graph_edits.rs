//! Keeps a retry from repeating a step only because a newer revision has changed the steps before it.

use raftsman_domain::{Step, StepName, When, Workflow};

use crate::schema::level::Rule;
use crate::schema::workflow::{StepChoices, StepRow, StepState, WorkflowId, WorkflowRow};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// Returns for each step of `definition` whether it keeps its progress although a predecessor runs.
///
/// A step loses its progress if the retry names it or a step before it, or if it ran after an outcome that the retry replaces.
/// `replaced` marks the steps whose own outcome is replaced.
pub(super) fn protected_steps(
    (definition, predecessors): (&Workflow, &[Vec<usize>]),
    old: (&Workflow, &WorkflowRow),
    rerun: &[StepName],
    replaced: Vec<bool>,
) -> Vec<bool> {
    let steps = &definition.steps;
    let has_followed =
        |before: usize, position: usize| has_followed(old, &steps[before].name, &steps[position].name);
    let named =
        spread(steps.iter().map(|step| rerun.contains(&step.name)).collect(), predecessors, |_, _| true);
    let replaced = spread(replaced, predecessors, has_followed);
    let is_protected = |(position, step): (usize, &Step)| {
        // Cleanup follows the new steps too, and an earlier approval did not cover them.
        step.when == When::Success
            && !(step.approval && step.only_waits())
            && old.1.step(&step.name).is_some_and(|row| row.created > 0)
            && !named[position]
            && !predecessors[position]
                .iter()
                .any(|before| replaced[*before] && has_followed(*before, position))
    };
    steps.iter().enumerate().map(is_protected).collect()
}

/// Also marks every step that follows a marked one through edges for which `passes` holds.
fn spread(
    mut marked: Vec<bool>,
    predecessors: &[Vec<usize>],
    passes: impl Fn(usize, usize) -> bool,
) -> Vec<bool> {
    let mut pending: Vec<usize> = (0..marked.len()).filter(|position| marked[*position]).collect();
    while let Some(before) = pending.pop() {
        for (position, edges) in predecessors.iter().enumerate() {
            if !marked[position] && edges.contains(&before) && passes(before, position) {
                marked[position] = true;
                pending.push(position);
            }
        }
    }
    marked
}

/// Whether the stored progress of a step rests on the stored outcome of `before`. It does not if the step ran first, or ran
/// although that outcome would have blocked it, because an edit has then added the dependency.
fn has_followed(
    (definition, progress): (&Workflow, &WorkflowRow),
    before: &StepName,
    name: &StepName,
) -> bool {
    let (Some(position), Some(earlier)) = (definition.position(name), progress.step(before)) else {
        return false;
    };
    let (step, row) = (&definition.steps[position], &progress.steps[position]);
    step.predecessors().any(|predecessor| predecessor == before)
        && earlier.ended <= row.started.or(row.ended)
        && (step.when != When::Success || earlier.state.is_success())
}

/// Returns the states of the steps that have yet to succeed before the predecessors that a retry has kept. The step must
/// wait for them, as it would in a new run.
pub(super) fn open_ancestors(
    change: &Change<'_>,
    definition: &Workflow,
    progress: &WorkflowRow,
    step: &Step,
) -> Vec<StepState> {
    if !Rule::GraphEditsRepeatNoStep.applies_at(change.feature_level()) {
        return Vec::new();
    }
    let is_kept = |at: usize| {
        let row = &progress.steps[at];
        definition.steps[at].when == When::Success
            && row.state.is_success()
            && row.ended <= Some(progress.started)
    };
    let mut kept: Vec<usize> =
        step.predecessors().filter_map(|name| definition.position(name)).filter(|at| is_kept(*at)).collect();
    let (mut open, mut next) = (Vec::new(), 0);
    while let Some(&position) = kept.get(next) {
        for before in definition.steps[position].predecessors().filter_map(|name| definition.position(name)) {
            let state = progress.steps[before].state;
            if !state.has_ended() || state.is_failure() {
                open.push(state);
            } else if is_kept(before) && !kept.contains(&before) {
                kept.push(before);
            }
        }
        next += 1;
    }
    open
}

/// Asks for a choice if a step with successful work has vanished and a new one has appeared, because it may have been
/// renamed. `choices` is `None` for nested steps, which a retry cannot name.
pub(super) fn rename_error(
    change: &Change<'_>,
    id: WorkflowId,
    definition: &Workflow,
    choices: Option<&StepChoices>,
) -> Result<Option<String>, BaseError> {
    if !Rule::GraphEditsRepeatNoStep.applies_at(change.feature_level()) {
        return Ok(None);
    }
    let (old, progress) = (change.definition(id)?, change.workflow(id)?);
    let has_vanished = |(step, row): &(&Step, &StepRow)| {
        let has_done_work = row.succeeded > 0 || step.workflow.is_some() && row.created > 0;
        !step.only_waits() && has_done_work && definition.position(&step.name).is_none()
    };
    let is_undecided = |step: &&Step| {
        let is_named =
            choices.is_some_and(|it| it.rerun.contains(&step.name) || it.skip.contains(&step.name));
        !step.only_waits() && old.position(&step.name).is_none() && !is_named
    };
    let vanished = old.steps.iter().zip(&progress.steps).find(has_vanished);
    Ok(vanished.zip(definition.steps.iter().find(is_undecided)).map(|((gone, _), new)| {
        let (gone, new) = (&gone.name, &new.name);
        let alternative = match choices {
            Some(_) => format!(
                "retry with `--skip {new}` if its work is done, or with `--rerun {new}` to run it and repeat all later steps"
            ),
            None => "name the top-level step with `--rerun` to repeat all of it".to_owned(),
        };
        format!("the new step {new} may repeat the work of step {gone}, which the job no longer has; restore step {gone}, or {alternative}")
    }))
}
