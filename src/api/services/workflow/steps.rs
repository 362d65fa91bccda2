//! `WorkflowService.GetSteps` and `WorkflowService.ListChildren`.

use raftsman_domain::presentation::error_line;
use raftsman_domain::{Children, Step, StepName};
use raftsman_jobtracker::JobTracker;
use raftsman_protocol::{pb, timestamp};
use raftsman_state_machine::rules::steps::{ChildOutcome, ChildView};
use raftsman_state_machine::schema::workflow::{StepRow, StepState};
use raftsman_state_machine::{BaseError, RunView};
use tonic::Status;

use super::decisions;
use super::explainer::{AWAITING_APPROVAL, Explainer};
use super::nested_path::NestedChild;
use super::step_causes::StepsContext;
use super::subject::{Subject, Target, step_position};
use crate::common::handler_support::invalid_argument;
use crate::common::pagination::{self, FilterFingerprint};
use crate::services::job::views;

/// The part of a child's result that a listing shows.
const RESULT_BYTES_MAX: usize = 4 << 10;

pub(super) async fn get_steps(
    tracker: &JobTracker,
    request: pb::GetStepsRequest,
) -> Result<pb::GetStepsResponse, Status> {
    let named = match request.target {
        Some(pb::get_steps_request::Target::RunId(run)) => (Some(run), None, None),
        Some(pb::get_steps_request::Target::JobId(job)) => (None, Some(job), None),
        Some(pb::get_steps_request::Target::Task(task)) => (None, None, Some(task)),
        None => (None, None, None),
    };
    let target = Target::parse_with_path(named, Target::NewestUnskipped)?;
    let (response, read) = target.read(tracker, request.consistency, read_steps).await?;
    Ok(pb::GetStepsResponse { read, ..response })
}

pub(super) fn read_steps(
    explainer: &Explainer<'_>,
    subject: &Subject,
) -> Result<pb::GetStepsResponse, BaseError> {
    let spec = &subject.job.row.spec;
    let mut response = pb::GetStepsResponse {
        run: subject
            .run
            .as_ref()
            .map(|run| views::run(spec, run))
            .or_else(|| subject.expired.as_ref().map(expired_run)),
        parent: subject.parent().map(pb::Parent::from),
        ..pb::GetStepsResponse::default()
    };
    let Some(context) = explainer.steps_context(subject)? else { return Ok(response) };
    if let Some((_, row)) = &context.steps.progress {
        response.start_time = Some(timestamp(row.started));
        if subject.run.as_ref().is_some_and(|run| run.id != row.run) {
            response.continued_by = row.run.to_string();
        }
    }
    for position in 0..context.steps.definition.steps.len() {
        response.steps.push(step_status(explainer, &context, position)?);
    }
    for replaced in subject.run.iter().flat_map(RunView::replaced_steps) {
        // A step that a later revision has removed has no definition.
        let Some(position) = context.steps.definition.position(&replaced.row.name) else { continue };
        let step = &context.steps.definition.steps[position];
        response.replaced_steps.push(pb::StepStatus {
            child: replaced.child_view().map(|view| child(step, &view)),
            decision: replaced.decision.as_ref().map(decisions::to_pb),
            ..with_progress(pending(step), &replaced.row)
        });
    }
    Ok(response)
}

/// Returns what the tree still knows about the run of an expired child.
fn expired_run(child: &NestedChild) -> pb::Run {
    let state = child.row.end.as_ref().map(|end| views::final_run_state(end.final_state));
    pb::Run {
        run_id: child.run().to_string(),
        job_id: child.row.job.to_string(),
        count: 1,
        state: state.unwrap_or(pb::RunState::Unspecified).into(),
        has_steps: child.workflow.is_some(),
        ..pb::Run::default()
    }
}

fn step_status(
    explainer: &Explainer<'_>,
    context: &StepsContext,
    position: usize,
) -> Result<pb::StepStatus, BaseError> {
    let step = &context.steps.definition.steps[position];
    let mut status = pending(step);
    let Some((id, workflow)) = &context.steps.progress else { return Ok(status) };
    let row = &workflow.steps[position];
    let causes = explainer.step_causes(context, position)?;
    status.awaiting_approval = causes.iter().any(|cause| cause.code == AWAITING_APPROVAL);
    // The failure of a step is in `error`.
    if row.state != StepState::Failed {
        status.why = causes.into_iter().next().map(|cause| cause.description).unwrap_or_default();
    }
    if row.total == Some(1) {
        let children = explainer.rows.step_children((*id, row), None, 0, 1)?.rows;
        status.child = children.first().map(|only| child(step, only));
    }
    status.decision = explainer.step_decision(&context.steps, position)?;
    Ok(with_progress(status, row))
}

fn pending(step: &Step) -> pb::StepStatus {
    let mut definition = pb::Step::from(step);
    omit_input(&mut definition);
    pb::StepStatus {
        step: Some(definition),
        state: pb::StepState::Pending.into(),
        predecessors: distinct_predecessors(step).into_iter().map(ToString::to_string).collect(),
        ..pb::StepStatus::default()
    }
}

fn with_progress(status: pb::StepStatus, row: &StepRow) -> pb::StepStatus {
    let error = if row.state == StepState::ConditionUnmet { String::new() } else { row.error.clone() };
    pb::StepStatus {
        state: step_state(row.state).into(),
        total: row.total.unwrap_or(0),
        active: row.active,
        succeeded: row.succeeded,
        failed: row.failed,
        items: row.items,
        start_time: row.started.map(timestamp),
        end_time: row.ended.map(timestamp),
        error_line: error_line(&error),
        error,
        ..status
    }
}

pub(super) fn distinct_predecessors(step: &Step) -> Vec<&StepName> {
    let mut names = Vec::new();
    for name in step.predecessors() {
        if !names.contains(&name) {
            names.push(name);
        }
    }
    names
}

fn omit_input(step: &mut pb::Step) {
    step.payload = None;
    step.params.clear();
    step.steps.iter_mut().for_each(omit_input);
}

pub(super) fn step_state(state: StepState) -> pb::StepState {
    match state {
        StepState::Pending => pb::StepState::Pending,
        StepState::Running => pb::StepState::Running,
        StepState::Succeeded => pb::StepState::Succeeded,
        StepState::Failed | StepState::FailureIgnored => pb::StepState::Failed,
        StepState::Blocked => pb::StepState::Blocked,
        StepState::NotNeeded => pb::StepState::NotNeeded,
        StepState::Skipped | StepState::ConditionUnmet => pb::StepState::Skipped,
        StepState::Cancelled => pb::StepState::Cancelled,
    }
}

pub(super) async fn list_children(
    tracker: &JobTracker,
    request: pb::ListChildrenRequest,
) -> Result<pb::ListChildrenResponse, Status> {
    let target = Target::parse_with_path((Some(request.run_id.clone()), None, None), Target::Newest)?;
    let without_paging = pb::ListChildrenRequest {
        page_size: 0,
        page_token: String::new(),
        consistency: 0,
        ..request.clone()
    };
    let filters = FilterFingerprint::of("children", &without_paging);
    let first = filters.parse_cursor::<u32>(&request.page_token)?.unwrap_or(0);
    let limit = pagination::size(request.page_size);
    let outcome = match request.filter() {
        pb::ChildFilter::Unspecified => None,
        pb::ChildFilter::Active => Some(ChildOutcome::Active),
        pb::ChildFilter::Succeeded => Some(ChildOutcome::Succeeded),
        pb::ChildFilter::Failed => Some(ChildOutcome::Failed),
    };
    let read_page = |explainer: &Explainer<'_>, subject: &Subject| {
        let steps = subject.steps(explainer.rows)?;
        let position = match step_position(steps.as_ref().map(|steps| &*steps.definition), &request.step) {
            Ok(position) => position,
            Err(error) => return Ok(Err(error)),
        };
        let mut response = pb::ListChildrenResponse::default();
        if let Some(steps) = &steps
            && let Some((id, workflow)) = &steps.progress
        {
            let page =
                explainer.rows.step_children((*id, &workflow.steps[position]), outcome, first, limit)?;
            let step = &steps.definition.steps[position];
            response.children = page.rows.iter().map(|view| child(step, view)).collect();
            response.next_page_token = page.next.map(|index| filters.token(&index)).unwrap_or_default();
        }
        Ok(Ok(response))
    };
    let (response, read) = target.read(tracker, request.consistency, read_page).await?;
    Ok(pb::ListChildrenResponse { read, ..response.map_err(|error| invalid_argument(vec![error]))? })
}

fn child(step: &Step, view: &ChildView) -> pb::Child {
    let end = view.row.end.as_ref();
    let is_parent = view.active.as_ref().is_some_and(|active| active.parent_state().is_some());
    pb::Child {
        index: view.index,
        job_id: view.row.job.to_string(),
        state: child_state(view).into(),
        key: child_key(step, view),
        create_time: Some(timestamp(view.row.created)),
        end_time: end.map(|end| timestamp(end.at)),
        result: end.map(|end| end.result.slice(..end.result.len().min(RESULT_BYTES_MAX))).unwrap_or_default(),
        error: end.map(|end| end.error.clone()).unwrap_or_default(),
        error_line: end.map(|end| error_line(&end.error)).unwrap_or_default(),
        has_steps: is_parent || end.is_some_and(|end| end.node.is_some()),
        decision: view.row.extension.decision.as_deref().map(decisions::to_pb),
    }
}

pub(super) fn child_state(view: &ChildView) -> pb::RunState {
    match (&view.row.end, &view.active) {
        (Some(end), _) => views::final_run_state(end.final_state),
        (None, Some(active)) => views::active_run_state(active),
        (None, None) => pb::RunState::Unspecified,
    }
}

fn child_key(step: &Step, view: &ChildView) -> String {
    match &step.fan_out.children {
        Children::PlannedTimes(times) => {
            times.get(view.index as usize).map(ToString::to_string).unwrap_or_default()
        }
        _ => view.row.key.clone(),
    }
}
