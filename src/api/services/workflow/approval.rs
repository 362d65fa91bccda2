//! `WorkflowService.GetApproval`, which returns what an approver decides about, and `WorkflowService.Reject`.

use std::collections::BTreeSet;

use bytes::Bytes;
use raftsman_domain::{Step, StepName, When};
use raftsman_jobtracker::JobTracker;
use raftsman_protocol::pb;
use raftsman_state_machine::schema::command::Cancel;
use raftsman_state_machine::schema::reply::{CancelReply, Rejection};
use raftsman_state_machine::views::steps::StepsView;
use raftsman_state_machine::{BaseError, Command, ReadRows, Reply, Rows, RunState};
use tonic::Status;

use super::explainer::Explainer;
use super::steps::step_state;
use super::subject::{Subject, Target};
use crate::common::handler_support::{
    commit_info, parse_job_ref, propose_command, rejection_status, request_key,
};
use crate::services::job::service::{parse_reason, reply_error};
use crate::services::job::views;

/// The part of the payload that is shown. It holds a script or a short document.
const PAYLOAD_BYTES_MAX: usize = 4 << 10;
/// The part of each result that is shown. A workflow can have hundreds of results.
const RESULT_BYTES_MAX: usize = 1 << 10;

pub(super) async fn get_approval(
    tracker: &JobTracker,
    request: pb::GetApprovalRequest,
) -> Result<pb::GetApprovalResponse, Status> {
    let target = Target::parse((Some(request.run_id), None, None), Target::Newest)?;
    let (approval, read) = target.read(tracker, pb::Consistency::Linearizable.into(), read_approval).await?;
    Ok(pb::GetApprovalResponse { approval, read })
}

pub(super) async fn reject(
    tracker: &JobTracker,
    mut request: pb::RejectRequest,
) -> Result<pb::RejectResponse, Status> {
    let reason = parse_reason(&request.reason)?;
    let key = request_key(request.idempotency.take(), "reject", &request)?;
    let cancel = Cancel {
        request: key,
        job: parse_job_ref(Some(request.job_id), None)?,
        reason,
        rejects_approval: false,
    };
    let done = propose_command(tracker, Command::Cancel(Cancel { rejects_approval: true, ..cancel })).await?;
    let rejection = match &done.reply {
        Reply::Cancelled(CancelReply::Cancelled(job) | CancelReply::CancelRequested(job)) => {
            return Ok(pb::RejectResponse { job_id: job.to_string(), committed: commit_info(&done) });
        }
        Reply::Cancelled(CancelReply::AlreadyFinished(job, _)) => {
            Rejection::Workflow(format!("job {job} has ended; nothing changed"))
        }
        Reply::Cancelled(CancelReply::NotFound) => Rejection::UnknownJob,
        _ => return Err(reply_error(&done)),
    };
    Err(rejection_status(&done, &rejection))
}

fn read_approval(explainer: &Explainer<'_>, subject: &Subject) -> Result<Option<pb::Approval>, BaseError> {
    let rows = explainer.rows;
    let levels = enclosing_steps(rows, subject)?;
    let own = levels.first().map(|(steps, position)| &steps.definition.steps[*position]);
    let Some((own, parent)) = own.filter(|step| step.approval).zip(subject.parent()) else { return Ok(None) };
    let spec = &subject.job.row.spec;
    let shown_bytes = if spec.extension.secret_payload { 0 } else { PAYLOAD_BYTES_MAX };
    let (payload, payload_bytes) = start_of(&spec.payload, shown_bytes);
    let mut approval = pb::Approval {
        run_id: parent.root.to_string(),
        planned_time: rows.run(parent.root)?.and_then(|run| views::run(spec, &run).planned_time),
        params: spec.params.clone(),
        payload,
        payload_bytes,
        approvers: own.approvers.clone(),
        ..pb::Approval::default()
    };
    let mut prefix = String::new();
    for (depth, (view, position)) in levels.iter().enumerate().rev() {
        let steps = &view.definition.steps[..];
        let name = &steps[*position].name;
        let released = with_successors(steps, name);
        let is_listed = |step: &&Step| {
            if step.name == *name { depth == 0 && !step.only_waits() } else { released.contains(&step.name) }
        };
        // Inner steps run before the successors of their group.
        let paths = steps.iter().filter(is_listed).map(|step| format!("{prefix}{}", step.name));
        approval.released_steps = paths.chain(approval.released_steps).collect();
        approval.results.extend(results(rows, view, &with_predecessors(steps, released), &prefix)?);
        prefix = format!("{prefix}{name}/");
    }
    Ok(Some(approval))
}

/// Returns the step of an active child and those of its ancestors, the innermost first.
fn enclosing_steps(rows: &Rows<'_>, subject: &Subject) -> Result<Vec<(StepsView, usize)>, BaseError> {
    let mut levels = Vec::new();
    let mut next = match subject.run.as_ref().map(|run| &run.state) {
        Some(RunState::Active(active)) => active.extension.child.clone(),
        Some(RunState::Ended(_)) | None => None,
    };
    while let Some(link) = next {
        levels.extend(rows.step_of_child(&link)?);
        next = rows.active_run(link.parent)?.and_then(|parent| parent.extension.child.clone());
    }
    Ok(levels)
}

/// Returns a step and all steps that follow it, except those that handle failures.
fn with_successors<'a>(steps: &'a [Step], first: &'a StepName) -> BTreeSet<&'a StepName> {
    let (mut found, mut pending) = (BTreeSet::from([first]), vec![first]);
    while let Some(name) = pending.pop() {
        let follows = |step: &&Step| step.when != When::Failure && step.predecessors().any(|it| it == name);
        pending.extend(steps.iter().filter(follows).map(|step| &step.name).filter(|it| found.insert(*it)));
    }
    found
}

fn with_predecessors<'a>(steps: &'a [Step], mut found: BTreeSet<&'a StepName>) -> BTreeSet<&'a StepName> {
    let mut pending: Vec<&StepName> = found.iter().copied().collect();
    while let Some(name) = pending.pop() {
        let earlier = steps.iter().filter(|step| step.name == *name).flat_map(Step::predecessors);
        pending.extend(earlier.filter(|it| found.insert(*it)));
    }
    found
}

/// Returns the outcomes of the named steps that have ended.
fn results(
    rows: &Rows<'_>,
    view: &StepsView,
    names: &BTreeSet<&StepName>,
    prefix: &str,
) -> Result<Vec<pb::StepResult>, BaseError> {
    let mut results = Vec::new();
    let Some((id, workflow)) = &view.progress else { return Ok(results) };
    for row in workflow.steps.iter().filter(|row| row.state.has_ended() && names.contains(&row.name)) {
        let only = rows.step_children((*id, row), None, 0, 1)?.rows.pop().filter(|_| row.total == Some(1));
        let end = only.as_ref().and_then(|child| child.row.end.as_ref());
        let (result, result_bytes) =
            end.map(|end| start_of(&end.result, RESULT_BYTES_MAX)).unwrap_or_default();
        results.push(pb::StepResult {
            step: format!("{prefix}{}", row.name),
            state: step_state(row.state).into(),
            result,
            result_bytes,
            items: row.items,
        });
    }
    Ok(results)
}

/// Returns the start of the data, without splitting a character of a text, and the size of all of it.
fn start_of(data: &Bytes, bytes_max: usize) -> (Bytes, u32) {
    let start = &data[..data.len().min(bytes_max)];
    let length = match std::str::from_utf8(start) {
        Err(error) if error.error_len().is_none() => error.valid_up_to(),
        Ok(_) | Err(_) => start.len(),
    };
    (data.slice(..length), u32::try_from(data.len()).unwrap_or(u32::MAX))
}
