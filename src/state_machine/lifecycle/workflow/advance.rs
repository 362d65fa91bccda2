//! One turn of the advance pass: starts a workflow, or does the pending work of one that has started.

use std::sync::Arc;

use bytes::Bytes;
use raftsman_domain::{OnFailure, RunId, When, Workflow};

use super::begin;
use super::budget::{Budget, STEPS_PER_ROW};
use super::control::{self, Control};
use super::steps::Progress;
use crate::ReadRows;
use crate::lifecycle::end::RunEnd;
use crate::lifecycle::revision::applied_work::EndedWithEdit;
use crate::rules::step_output::result_position;
use crate::schema::level::HEALTH;
use crate::schema::row::{ActiveRun, ActiveState, FinalState, StopReason};
use crate::schema::workflow::{Halt, ParentState, StepState, WorkflowId, WorkflowRow};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// Serves a run that the workflow index has selected. Each turn needs its own `Change`, because it relies on current
/// indexes. If the turn ends a run whose steps were edited, the caller passes the result to `edited_steps::after_run`.
pub(crate) fn take_turn(
    change: &mut Change<'_>,
    run: RunId,
    budget: &mut Budget,
) -> Result<Option<EndedWithEdit>, BaseError> {
    let (mut stored_bytes, mut edited) = (0, None);
    if let Some(live) = change.active_run(run)?.filter(|live| live.parent_state().is_none()) {
        stored_bytes = begin::from_ready(change, run, ActiveRun::clone(&live))?;
    }
    if let Some(live) = change.active_run(run)?
        && let (Some(state), Some(id)) = (live.parent_state(), live.extension.workflow)
    {
        edited = continue_parent(change, (run, &live), (id, state.clone()), budget)?;
    }
    budget.end_turn(stored_bytes);
    Ok(edited)
}

/// Stops all steps of a parent because a restore skips the work in flight. A root then ends as dead.
pub(crate) fn stop_for_restore(change: &mut Change<'_>, run: RunId) -> Result<(), BaseError> {
    let Some(live) = change.active_run(run)?.filter(|live| live.stop.is_none()) else { return Ok(()) };
    let Some(id) = live.extension.workflow else { return Ok(()) };
    let row =
        WorkflowRow { halt: Some(Halt::Restore), ..WorkflowRow::clone(&*change.required_workflow(id)?) };
    change.put_workflow(id, row)?;
    control::store(change, run, ActiveRun { stop: Some(StopReason::Terminate), ..ActiveRun::clone(&live) })
}

fn continue_parent(
    change: &mut Change<'_>,
    (run, live): (RunId, &ActiveRun),
    (id, mut state): (WorkflowId, ParentState),
    budget: &mut Budget,
) -> Result<Option<EndedWithEdit>, BaseError> {
    let definition = change.required_definition(id)?;
    let control = control::of(change, run)?;
    let mut row = change.required_workflow(id)?;
    let is_timed_out = state.deadline.take_if(|deadline| *deadline <= change.now()).is_some();
    if row.halt.is_none()
        && control != Control::Stop
        && let Some(halt) = halt_on_failure(&definition, &row).or(is_timed_out.then_some(Halt::Timeout))
    {
        Arc::make_mut(&mut row).halt = Some(halt);
        change.put_workflow(id, WorkflowRow::clone(&row))?;
        state.propagate_after = Some(RunId::default());
    }
    if let Some(after) = state.propagate_after {
        let halted = halted_slots(&definition, &row);
        state.propagate_after = control::propagate(change, (run, after), (control, &halted), budget)?;
        // Cancelled children have updated the counters.
        row = change.required_workflow(id)?;
    }
    let mut progress =
        Progress { run, live, id, definition: &definition, control, row: WorkflowRow::clone(&row) };
    let has_work_left = progress.advance(change, budget)?;
    let Progress { row: new_row, .. } = progress;
    budget.spend(new_row.steps.len() / STEPS_PER_ROW, 0);
    let is_over = new_row.steps.iter().all(|step| step.state.has_ended());
    let must_halt = new_row.halt.is_none()
        && control != Control::Stop
        && halt_on_failure(&definition, &new_row).is_some();
    let run_end =
        if is_over { Some(run_end(change, (id, &definition, &new_row), live, control)?) } else { None };
    if new_row != *row {
        change.put_workflow(id, new_row)?;
    }
    if let Some(run_end) = run_end {
        return super::halt::end_parent(change, (run, live), (id, control), run_end);
    }
    // A new position moves the run to the back of the queue.
    state.queued = (has_work_left || must_halt || state.propagate_after.is_some()).then(|| change.new_id());
    change.put_active(run, ActiveRun { state: ActiveState::Parent(Box::new(state)), ..live.clone() })?;
    Ok(None)
}

/// A workflow that stops on failure does so as soon as a step can no longer succeed.
pub(super) fn halt_on_failure(definition: &Workflow, row: &WorkflowRow) -> Option<Halt> {
    if definition.on_failure != OnFailure::Stop {
        return None;
    }
    let mut steps = definition.steps.iter().zip(&row.steps);
    // A step that succeeded in an earlier run stays successful, even if a newer revision tolerates fewer failures.
    let failed = steps.find(|(step, row)| {
        row.state == StepState::Failed
            || row.state == StepState::Running && !step.optional && row.failed > step.fan_out.tolerate
    });
    failed.map(|(step, _)| Halt::Failure(step.name.clone()))
}

fn halted_slots(definition: &Workflow, row: &WorkflowRow) -> Vec<u32> {
    let steps = definition.steps.iter().zip(&row.steps);
    steps
        .filter(|(step, _)| row.halt.is_some() && step.when == When::Success)
        .map(|(_, row)| row.slot)
        .collect()
}

/// Decides the final state of a workflow whose steps have all ended.
fn run_end(
    change: &Change<'_>,
    (id, definition, row): (WorkflowId, &Workflow, &WorkflowRow),
    live: &ActiveRun,
    control: Control,
) -> Result<RunEnd, BaseError> {
    if row.halt.as_ref().is_none_or(Halt::is_external)
        && !row.steps.iter().any(|step| step.state.is_failure())
    {
        let result = workflow_result(change, id, definition, row)?;
        return Ok(RunEnd { result, ..RunEnd::without_result(FinalState::Succeeded, "") });
    }
    Ok(match (&row.halt, live.stop, control) {
        (Some(Halt::Restore), ..) => RunEnd::without_result(
            FinalState::Dead,
            "the workflow was running when the snapshot was taken from which the cluster was restored",
        ),
        (_, Some(StopReason::Terminate), _) => RunEnd::without_result(FinalState::Failed, "terminated"),
        (_, _, Control::Stop) => RunEnd::without_result(FinalState::Cancelled, "cancelled"),
        (Some(Halt::Parent | Halt::Requested), ..) => super::halt::run_end(row),
        (Some(Halt::Timeout), ..) => RunEnd::without_result(FinalState::Dead, timeout_text(change, row)),
        (Some(Halt::Failure(_)) | None, ..) => RunEnd::without_result(FinalState::Dead, failure_text(row)),
    })
}

/// The result of a workflow is empty unless the step that provides it has one child.
fn workflow_result(
    change: &Change<'_>,
    id: WorkflowId,
    definition: &Workflow,
    row: &WorkflowRow,
) -> Result<Bytes, BaseError> {
    match result_position(definition, row).map(|position| (&definition.steps[position], &row.steps[position]))
    {
        Some((step, row)) if step.has_one_child() && row.state == StepState::Succeeded && row.created > 0 => {
            Ok(change
                .required_child(id, row.slot, 0)?
                .end
                .as_ref()
                .map(|end| end.result.clone())
                .unwrap_or_default())
        }
        Some(_) | None => Ok(Bytes::new()),
    }
}

/// Names a step that the timeout interrupted.
fn timeout_text(change: &Change<'_>, row: &WorkflowRow) -> String {
    let text = "the workflow did not finish within its run timeout";
    let Some(step) = row.timed_out_step().filter(|_| change.feature_level() >= HEALTH) else {
        return text.to_owned();
    };
    match row.steps.iter().filter(|step| step.state == StepState::Cancelled).count() - 1 {
        0 => format!("{text}; step {} had not ended", step.name),
        1 => format!("{text}; step {} and 1 other step had not ended", step.name),
        others => format!("{text}; step {} and {others} other steps had not ended", step.name),
    }
}

/// Names the step that failed first, and its cause.
fn failure_text(row: &WorkflowRow) -> String {
    let Some(first) = row.first_failed_step() else { return "a step did not run".to_owned() };
    let others = match row.steps.iter().filter(|step| step.state == StepState::Failed).count() - 1 {
        0 => String::new(),
        1 => " (1 other step also failed)".to_owned(),
        count => format!(" ({count} other steps also failed)"),
    };
    format!("step {} failed: {}{others}", first.name, first.error)
}
