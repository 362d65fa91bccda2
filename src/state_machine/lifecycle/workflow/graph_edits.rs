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
            && old.1.step(&step.name).is_some_and(|row| has_progress(step, row))
            && !named[position]
            && !predecessors[position]
                .iter()
                .any(|before| replaced[*before] && has_followed(*before, position))
    };
    steps.iter().enumerate().map(is_protected).collect()
}

/// Whether starting the step from nothing would lose successful work, checkpoints or an operator's decision.
fn has_progress(step: &Step, row: &StepRow) -> bool {
    match row.state {
        StepState::Skipped => true,
        StepState::FailureIgnored => may_have_succeeded(step, row),
        _ => row.created > 0,
    }
}

/// A group that has started counts even if it failed, because some of its steps may have succeeded.
fn may_have_succeeded(step: &Step, row: &StepRow) -> bool {
    row.succeeded > 0 || step.workflow.is_some() && row.created > 0
}

/// Whether the step executes something other than cleanup, which a retry may repeat.
fn is_work(step: &Step) -> bool {
    step.when == When::Success && !step.only_waits()
}

/// Also marks every step that follows a marked one through edges for which `passes` holds.
pub(super) fn spread(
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

/// Asks for a choice if the edit may repeat successful work under another name, in another group or with other items.
/// `choices` is `None` for nested steps, which a retry cannot name.
pub(super) fn missing_choice(
    change: &Change<'_>,
    id: WorkflowId,
    definition: &Workflow,
    choices: Option<&StepChoices>,
) -> Result<Option<String>, BaseError> {
    if !Rule::GraphEditsRepeatNoStep.applies_at(change.feature_level()) {
        return Ok(None);
    }
    let (old, progress) = (change.definition(id)?, change.workflow(id)?);
    if *old == *definition {
        return Ok(None);
    }
    let none = StepChoices::default();
    let StepChoices { rerun, skip } = choices.unwrap_or(&none);
    let is_done = |(step, row): &(&Step, &StepRow)| is_work(step) && may_have_succeeded(step, row);
    let done: Vec<&Step> =
        old.steps.iter().zip(&progress.steps).filter(is_done).map(|(step, _)| step).collect();
    let vanished = done.iter().find(|step| definition.position(&step.name).is_none());
    let departed: Vec<&StepName> =
        done.iter().flat_map(|step| names_missing_from(definition, step)).collect();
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
        let source = step.items_from().filter(|source| !rerun.contains(source))?;
        let has_new_source = done
            .iter()
            .any(|earlier| earlier.name == *name && earlier.items_from().is_some_and(|old| old != source));
        (has_new_source && progress.step(name)?.state.is_failure())
            .then(|| format!("step {name} now takes its items from step {source}, so its successful children would run again"))
    };
    let mut undecided = definition
        .steps
        .iter()
        .filter(|step| !step.only_waits() && !rerun.contains(&step.name) && !skip.contains(&step.name));
    Ok(undecided.find_map(|step| {
        let (problem, name) = (problem(step)?, &step.name);
        let has_succeeded = progress.step(name).is_some_and(|row| row.state == StepState::Succeeded);
        match choices {
            // A successful group is kept as a whole.
            _ if has_succeeded => None,
            Some(_) => Some(format!(
                "{problem}; undo that edit, or retry with `--skip {name}` if all of its work is done, or with `--rerun {name}` to \
                 run it and repeat all later steps"
            )),
            None => Some(format!("{problem}; undo that edit, or name the top-level step with `--rerun` to repeat all of it")),
        }
    }))
}

/// Returns the names of a step and its nested steps, except for those that `other` has in its step of the same name.
fn names_missing_from<'a>(other: &Workflow, step: &'a Step) -> Vec<&'a StepName> {
    fn names(step: &Step) -> Vec<&StepName> {
        let nested = step.workflow.iter().flat_map(|nested| nested.all_steps());
        nested.chain([step]).filter(|step| is_work(step)).map(|step| &step.name).collect()
    }
    let present = other.position(&step.name).map(|at| names(&other.steps[at])).unwrap_or_default();
    names(step).into_iter().filter(|name| !present.contains(name)).collect()
}
