//! Restricts the decision about a step to its named approvers.
//!
//! Besides a resume and a cancel, this covers the detours with the same effect: changing the child or the work that it
//! releases, stopping a group around it, and a retry that skips or reuses the approval. Stopping the root is never
//! restricted, because no later step runs after that.

use raftsman_domain::workflow::Condition;
use raftsman_domain::{Children, JobSpec, RunId, Step, StepName, Workflow};

use super::reapproval::{done_work, with_successors};
use super::retry::Carry;
use crate::ReadRows;
use crate::schema::reply::Rejection;
use crate::schema::row::ActiveRun;
use crate::schema::workflow::{ChildLink, StepState, WorkflowRow};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// What a command does to a child.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ChildOperation {
    /// Approves the child, if it is waiting for that.
    Release,
    /// Rejects the child, or ends the approvals within it.
    Stop,
    /// Changes the child's input, deadline or steps.
    Edit,
}

/// A step, and the only callers who may decide it.
type Restriction<'a> = (&'a StepName, &'a [String]);

/// Returns the rejection if the caller may not do this to the active run of a child.
pub(crate) fn check_child(
    change: &Change<'_>,
    (run, live): (RunId, &ActiveRun),
    operation: ChildOperation,
) -> Result<Option<Rejection>, BaseError> {
    let Some(link) = &live.extension.child else { return Ok(None) };
    let (definition, row) =
        (change.required_definition(link.workflow)?, change.required_workflow(link.workflow)?);
    let mut steps = definition.steps.iter().zip(&row.steps);
    let Some((step, _)) = steps.find(|(_, row)| row.slot == link.slot) else { return Ok(None) };
    // The child of a backfill is a whole run of the backfilled job.
    let is_whole_run = matches!(step.fan_out.children, Children::PlannedTimes(_));
    match operation {
        ChildOperation::Release | ChildOperation::Stop if live.awaits_approval() => {
            Ok(refusal(change, own(step), "approve or reject it"))
        }
        ChildOperation::Release => Ok(None),
        ChildOperation::Stop if is_whole_run => Ok(None),
        ChildOperation::Stop => check_contents(change, (run, live), "stop a group that contains it"),
        ChildOperation::Edit => {
            let group_action = "change a group that contains it";
            let rejection = refusal(change, own(step), "change its children")
                .or(check_contents(change, (run, live), group_action)?)
                .or_else(|| refusal(change, declared(step).chain(returned(step, &row)), group_action));
            match rejection {
                None => check_dependencies(change, link),
                rejection => Ok(rejection),
            }
        }
    }
}

/// Checks the approvals that a child depends on: those of its step, of the steps around it, and of all steps before these.
fn check_dependencies(change: &Change<'_>, link: &ChildLink) -> Result<Option<Rejection>, BaseError> {
    let mut next = Some(link.clone());
    while let Some(link) = next {
        let (definition, row) =
            (change.required_definition(link.workflow)?, change.required_workflow(link.workflow)?);
        if let Some(position) = row.steps.iter().position(|step| step.slot == link.slot) {
            let before = predecessors_of(&definition, position).into_iter();
            let restrictions = before.flat_map(|step| declared(step).chain(returned(step, &row)));
            let restrictions = own(&definition.steps[position]).into_iter().chain(restrictions);
            if let Some(rejection) = refusal(change, restrictions, "change the work that depends on it") {
                return Ok(Some(rejection));
            }
        }
        next = parent_link(change, &link)?;
    }
    Ok(None)
}

/// Returns the steps that the step at `position` depends on, directly or through others.
fn predecessors_of(definition: &Workflow, position: usize) -> Vec<&Step> {
    let (mut found, mut next) = (vec![position], 0);
    while let Some(step) = found.get(next).map(|at| &definition.steps[*at]) {
        for at in step.predecessors().filter_map(|name| definition.position(name)) {
            if !found.contains(&at) {
                found.push(at);
            }
        }
        next += 1;
    }
    found[1..].iter().map(|at| &definition.steps[*at]).collect()
}

/// Returns the link of the child's parent, unless that is the root.
fn parent_link(change: &Change<'_>, link: &ChildLink) -> Result<Option<ChildLink>, BaseError> {
    Ok(change.active_run(link.parent)?.and_then(|parent| parent.extension.child.as_deref().cloned()))
}

/// Checks the steps of a child that can still ask for an approval.
fn check_contents(
    change: &Change<'_>,
    (run, live): (RunId, &ActiveRun),
    action: &str,
) -> Result<Option<Rejection>, BaseError> {
    let has_started = live.parent_state().is_some();
    if !has_started
        && let Some(steps) = &change.spec_of(run.job, live.revision)?.extension.workflow
        && let Some(rejection) = refusal(change, steps.steps.iter().flat_map(declared), action)
    {
        return Ok(Some(rejection));
    }
    let Some(id) = live.extension.workflow else { return Ok(None) };
    let (definition, row) = (change.required_definition(id)?, change.required_workflow(id)?);
    // A child that has not started is going to resume its unsuccessful steps.
    let is_over = |state: StepState| if has_started { state.has_ended() } else { state.is_success() };
    let open = definition.steps.iter().zip(&row.steps).filter(|(_, row)| !is_over(row.state));
    Ok(refusal(change, open.flat_map(|(step, _)| declared(step).chain(returned(step, &row))), action))
}

/// Returns the rejection if the caller may not skip these steps. Both the steps of the retry and those that it continues
/// count. So do the steps that take data from a skipped one, because they may be left out for lack of it.
pub(super) fn check_skips(
    change: &Change<'_>,
    definitions: [&Workflow; 2],
    earlier: &WorkflowRow,
    skipped: &[StepName],
) -> Option<Rejection> {
    definitions.into_iter().find_map(|definition| {
        let mut affected: Vec<&Step> =
            definition.steps.iter().filter(|step| skipped.contains(&step.name)).collect();
        while let Some(step) = definition.steps.iter().find(|step| {
            !affected.iter().any(|other| other.name == step.name)
                && step.data_sources().any(|name| affected.iter().any(|other| other.name == *name))
        }) {
            affected.push(step);
        }
        let restrictions =
            affected.into_iter().flat_map(|step| declared(step).chain(returned(step, earlier)));
        refusal(change, restrictions, "skip it or a step whose data it needs")
    })
}

/// Returns the rejection if the caller may not repeat successful work under an approval that the retry keeps.
pub(super) fn check_rerun(
    change: &Change<'_>,
    spec: &JobSpec,
    (definition, carries): (&Workflow, &[Carry]),
    (old, earlier): (&Workflow, &WorkflowRow),
) -> Option<Rejection> {
    let row_of = |position: usize| earlier.step(&definition.steps[position].name);
    let is_granted = |position: usize| {
        carries[position] == Carry::Keep
            && row_of(position)
                .is_some_and(|row| matches!(row.state, StepState::Succeeded | StepState::Skipped))
    };
    let is_done = done_work(spec, definition, (old, earlier));
    let is_repeated = |position: usize| carries[position] == Carry::Reset && is_done[position];
    let mut granted = definition.steps.iter().enumerate().filter(|(position, _)| is_granted(*position));
    granted.find_map(|(position, step)| {
        let action = format!("reuse its approval; add `--rerun {}` to ask for a new one", step.name);
        refusal(change, declared(step).chain(returned(step, earlier)), &action)
            .filter(|_| with_successors(definition, position).into_iter().any(is_repeated))
    })
}

/// Records the approvers of steps that a child has returned in the progress of all its ancestors, whose definitions do not
/// show them. Only the names that all lists have in common are kept, which bounds the record.
pub(super) fn note_returned(
    change: &mut Change<'_>,
    link: Option<&ChildLink>,
    steps: &Workflow,
) -> Result<(), BaseError> {
    let lists: Vec<&[String]> = steps.steps.iter().flat_map(declared).map(|(_, names)| names).collect();
    let Some(first) = lists.first() else { return Ok(()) };
    let mut next = link.cloned();
    while let Some(link) = next {
        let mut row = WorkflowRow::clone(&*change.required_workflow(link.workflow)?);
        let common = row.extension.returned_approvers.entry(link.slot).or_insert_with(|| first.to_vec());
        common.retain(|name| lists.iter().all(|list| list.contains(name)));
        change.put_workflow(link.workflow, row)?;
        next = parent_link(change, &link)?;
    }
    Ok(())
}

fn own(step: &Step) -> Option<Restriction<'_>> {
    (!step.approvers.is_empty()).then_some((&step.name, &step.approvers))
}

/// The restrictions of a step and of its nested steps.
fn declared(step: &Step) -> impl Iterator<Item = Restriction<'_>> {
    let nested = step.workflow.as_deref().map(Workflow::all_steps).unwrap_or_default();
    std::iter::once(step).chain(nested).filter_map(own)
}

/// The restriction from the steps that the descendants of a step have returned.
fn returned<'a>(step: &'a Step, progress: &'a WorkflowRow) -> Option<Restriction<'a>> {
    let names = progress.extension.returned_approvers.get(&progress.step(&step.name)?.slot)?;
    Some((&step.name, names))
}

/// Describes the first restriction that does not name the caller.
fn refusal<'a>(
    change: &Change<'_>,
    restrictions: impl IntoIterator<Item = Restriction<'a>>,
    action: &str,
) -> Option<Rejection> {
    let (step, names) = restrictions.into_iter().find(|(_, names)| !names_caller(change, names))?;
    let caller = match change.caller() {
        "" => "the caller is not authenticated".to_owned(),
        name => format!("the caller is {name}"),
    };
    let names = if names.is_empty() { "none in common".to_owned() } else { names.join(", ") };
    Some(Rejection::OutOfScope(format!(
        "{caller}, but only the approvers of step {step} ({names}) may {action}"
    )))
}

/// A person also matches by the verified email address, which their login session stores as JSON.
fn names_caller(change: &Change<'_>, names: &[String]) -> bool {
    let session = change.caller_token().filter(|id| id.is_login_session());
    let session = session.and_then(|id| change.indexes().token(id));
    let email = session.and_then(|row| Condition::value_in(row.token.by.as_bytes(), "email").ok());
    names.iter().any(|name| {
        name == change.caller() || email.as_ref().is_some_and(|email| email.eq_ignore_ascii_case(name))
    })
}
