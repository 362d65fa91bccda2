//! Resumes a workflow in a manual retry. Only the children that did not succeed run again, and every step after them is
//! evaluated afresh. Steps are matched by name, so the retry can use a newer revision.

use std::sync::Arc;

use raftsman_domain::{JobSpec, RunId, Step, StepName, Workflow};

use crate::schema::reply::Rejection;
use crate::schema::row::HistoryRow;
use crate::schema::workflow::{Resumption, StepChoices, StepRow, StepState, WorkflowId, WorkflowRow};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// Decides which steps the retry of `run` continues. `None` means that the retry starts from the beginning.
pub(crate) fn plan(
    change: &Change<'_>,
    (run, original): (RunId, &HistoryRow),
    spec: &JobSpec,
    steps: &StepChoices,
) -> Result<Result<Option<Arc<Resumption>>, Rejection>, BaseError> {
    let rejected = |problem: String| Ok(Err(Rejection::Workflow(problem)));
    let from_beginning = || match *steps == StepChoices::default() {
        true => Ok(Ok(None)),
        false => rejected(format!("run {run} has no steps to rerun or skip; retry it without naming steps")),
    };
    // A retry that never started stands for the run that it was to continue.
    let from = original.extension.workflow.map(|_| run.number).or(original.extension.resumes);
    let Some(from) = from.filter(|_| spec.extension.parent.is_none()) else { return from_beginning() };
    let owner = RunId { number: from, ..run };
    let Some(id) = change.tree_owned_by(owner)? else {
        let id = change.history_row(owner)?.and_then(|row| row.extension.workflow);
        let newer = id.map(|id| change.rows_before().workflow(id)).transpose()?;
        return rejected(match newer.flatten() {
            Some(row) => {
                format!("run {} has continued the steps of run {run}; retry that run instead", row.run)
            }
            None => {
                format!("the steps of run {run} have expired; trigger the job to start from the beginning")
            }
        });
    };
    let row = change.workflow(id)?;
    let definition = match spec.definition() {
        Some(definition) => definition,
        None if row.returned.is_some() => {
            let returned = change.definition(id)?;
            if let Some(problem) = returned_steps_error(&returned, spec) {
                return rejected(format!("{problem}, or trigger the job to start from the beginning"));
            }
            returned
        }
        None => return from_beginning(),
    };
    match choices_error(&definition, &row, steps) {
        Some(problem) => rejected(problem),
        None => Ok(Ok(Some(Arc::new(Resumption { from, steps: steps.clone() })))),
    }
}

/// Checks steps that an earlier execution returned against the revision that is to continue them, because an update
/// may have narrowed `may_spawn`.
pub(super) fn returned_steps_error(returned: &Workflow, spec: &JobSpec) -> Option<String> {
    let errors: Vec<String> = returned.check_returned(spec).err()?.iter().map(ToString::to_string).collect();
    Some(format!("the job no longer allows the steps that its execution returned: {}", errors.join("; ")))
}

fn choices_error(definition: &Workflow, row: &WorkflowRow, steps: &StepChoices) -> Option<String> {
    if let Some(name) = steps.rerun.iter().chain(&steps.skip).find(|name| definition.position(name).is_none())
    {
        let known: Vec<&str> = definition.steps.iter().map(|step| step.name.as_str()).collect();
        return Some(format!("the workflow has no step {name}; its steps are {}", known.join(", ")));
    }
    if let Some(name) = steps.skip.iter().find(|name| steps.rerun.contains(name)) {
        return Some(format!("step {name} cannot be both rerun and skipped"));
    }
    let has_succeeded =
        |name: &&StepName| row.step(name).is_some_and(|step| step.state == StepState::Succeeded);
    steps
        .skip
        .iter()
        .find(has_succeeded)
        .map(|name| format!("step {name} has succeeded, so it cannot be skipped"))
}

/// What a retry does with the progress of a step.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Carry {
    /// The step does not run again.
    Keep,
    /// The step keeps its successful children.
    Resume,
    /// The step starts from nothing.
    Reset,
}

/// Returns the progress with which `run` continues the workflow.
pub(super) fn resumed_row(
    change: &mut Change<'_>,
    (run, id): (RunId, WorkflowId),
    definition: &Workflow,
    choices: &StepChoices,
) -> Result<WorkflowRow, BaseError> {
    let (old, old_definition) = (change.workflow(id)?, change.definition(id)?);
    let carries = carries(definition, (&old_definition, &old), choices);
    let mut row =
        WorkflowRow { run, started: change.now(), steps: Vec::new(), halt: None, ..WorkflowRow::clone(&old) };
    for (step, carry) in definition.steps.iter().zip(carries) {
        let mut new = match (old.step(&step.name), carry) {
            (Some(old), Carry::Keep) => old.clone(),
            (Some(old), Carry::Resume) => StepRow {
                total: old.total,
                created: old.created,
                succeeded: old.succeeded,
                items: old.items,
                batch: old.batch,
                bytes: old.bytes,
                ..StepRow::pending(step.name.clone(), old.slot)
            },
            (None, _) | (_, Carry::Reset) => {
                row.next_slot += 1;
                StepRow::pending(step.name.clone(), row.next_slot - 1)
            }
        };
        new.skip |= choices.skip.contains(&step.name);
        row.steps.push(new);
    }
    // The rows of abandoned slots stay until the tree is removed, but no longer count towards its limit.
    let bytes = |row: &WorkflowRow| row.steps.iter().map(|step| step.bytes).sum::<u64>();
    change.release_tree_bytes(id.tree, bytes(&old) - bytes(&row))?;
    Ok(row)
}

/// Decides for each step of `definition` what it carries over.
fn carries(definition: &Workflow, old: (&Workflow, &WorkflowRow), choices: &StepChoices) -> Vec<Carry> {
    let mut carries: Vec<Carry> = definition.steps.iter().map(|step| own_carry(step, old, choices)).collect();
    let predecessors: Vec<Vec<usize>> = definition
        .steps
        .iter()
        .map(|step| step.predecessors().filter_map(|name| definition.position(name)).collect())
        .collect();
    // Every step that follows one that runs again starts from nothing.
    while let Some(position) = (0..carries.len()).find(|position| {
        carries[*position] != Carry::Reset
            && predecessors[*position].iter().any(|before| carries[*before] != Carry::Keep)
    }) {
        carries[position] = Carry::Reset;
    }
    carries
}

/// Decides what a step carries over, provided that none of its predecessors runs again.
fn own_carry(step: &Step, (old_definition, old): (&Workflow, &WorkflowRow), choices: &StepChoices) -> Carry {
    let Some(position) = old_definition.position(&step.name).filter(|_| !choices.rerun.contains(&step.name))
    else {
        return Carry::Reset;
    };
    match old.steps[position].state {
        StepState::Succeeded | StepState::Skipped => Carry::Keep,
        // A newer revision may have changed the condition.
        StepState::NotNeeded if old_definition.steps[position].when == step.when => Carry::Keep,
        _ if old_definition.steps[position].fan_out.children == step.fan_out.children => Carry::Resume,
        _ => Carry::Reset,
    }
}
