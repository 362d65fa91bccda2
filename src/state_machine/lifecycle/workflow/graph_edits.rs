//! Keeps a retry from repeating a step only because a newer revision has changed the steps before it.

mod choice;
pub(crate) mod cleanup;

use raftsman_domain::{Step, StepName, When, Workflow};

use crate::schema::level::Rule;
use crate::schema::workflow::{StepRow, StepState, WorkflowRow};
use crate::tables::transaction::Change;

pub(super) use choice::{missing_choice, missing_choices, removed_steps};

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
        let is_unfinished_work = old
            .0
            .position(&step.name)
            .is_some_and(|at| old.0.steps[at].when == When::Success && old.1.steps[at].state.is_failure());
        // Cleanup follows the new steps too, and an earlier approval did not cover them.
        (step.when == When::Success
            || step.when == When::Always
                && (is_unfinished_work || feeds_unfinished_fan_out(definition, old.1, step)))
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

/// Whether a fan-out over the step's items has succeeded only in part. With new items, it would start from nothing.
fn feeds_unfinished_fan_out(definition: &Workflow, progress: &WorkflowRow, source: &Step) -> bool {
    let mut readers = definition.steps.iter().filter(|step| step.items_from() == Some(&source.name));
    readers.any(|step| {
        progress.step(&step.name).is_some_and(|row| row.state.is_failure() && may_have_succeeded(step, row))
    })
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
        progress.steps[at].state.is_success() && progress.steps[at].ended <= Some(progress.started)
    };
    let needs_success = |at: usize| definition.steps[at].when == When::Success;
    // Each kept step comes with whether a failure before it reaches `step`. It does not pass through a cleanup step.
    let direct = step.predecessors().filter_map(|name| definition.position(name));
    let mut kept: Vec<(usize, bool)> =
        direct.filter(|at| is_kept(*at)).map(|at| (at, needs_success(at))).collect();
    let (mut open, mut next) = (Vec::new(), 0);
    while let Some(&(position, passes_failure)) = kept.get(next) {
        for before in definition.steps[position].predecessors().filter_map(|name| definition.position(name)) {
            let (state, entry) =
                (progress.steps[before].state, (before, passes_failure && needs_success(before)));
            if !state.has_ended() || state.is_failure() && passes_failure {
                open.push(state);
            } else if is_kept(before) && !kept.contains(&entry) {
                kept.push(entry);
            }
        }
        next += 1;
    }
    open
}
