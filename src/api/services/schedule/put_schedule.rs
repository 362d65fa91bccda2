//! `ScheduleService.PutSchedule`: creates or changes a schedule. Sending an unchanged schedule never starts a run.

use std::sync::Arc;

use raftsman_domain::extension::PatchExtension;
use raftsman_domain::{FieldError, JobPatch, JobSpec, Timestamp, WarningCode, Workflow};
use raftsman_jobtracker::Committed;
use raftsman_protocol::payload::is_same_json;
use raftsman_protocol::{RpcError, pb};
use raftsman_state_machine::schema::command::TaskHolder;
use raftsman_state_machine::schema::command::{JobRef, RequestKey, Submit, Update};
use raftsman_state_machine::{Command, Reply};
use tonic::{Request, Status};

use super::task_holder::{Stored, decide_and_propose, not_a_schedule};
use crate::common::backend::Backend;
use crate::common::handler_support::{
    commit_info, invalid_argument, mismatch_status, parse_task_key, request_key, storage_error,
};
use crate::common::planning::Planning;
use crate::services::job::service::{reply_error, submitter};
use crate::services::job::{submit, trace_context, update};

pub(crate) async fn put_schedule(
    planning: &Planning<'_>,
    request: Request<pb::PutScheduleRequest>,
) -> Result<pb::PutScheduleResponse, Status> {
    let (metadata, _, mut request) = request.into_parts();
    let trace = request.job.as_mut().and_then(|job| job.trace.take());
    let key = request_key(request.idempotency.take(), "put_schedule", &request)?;
    let mut job = request.job.take().unwrap_or_default();
    job.trace = trace.or_else(|| trace_context::from_metadata(&metadata));
    job.set_on_conflict(pb::OnConflict::Continue);
    check_request(&request, &job)?;
    let task = pb::TaskKey { node_group: job.node_group.clone(), task_id: job.task_id.clone() };
    let parsed = submit::validate(planning, job, planning.now(), &submitter());
    let has_ended = |violation: &FieldError| violation.reason() == Some(FieldError::NO_OCCURRENCE);
    let end_reason = match &parsed {
        Ok(_) => "it has reached its count or end time".to_owned(),
        Err(violations) if request.declared && violations.iter().all(has_ended) => {
            Vec::from_iter(violations.iter().map(ToString::to_string)).join("; ")
        }
        Err(violations) => return Err(invalid_argument(violations.clone())),
    };
    let (group, task) = parse_task_key("job", task)?;
    let decide = |stored: &Stored| match (&parsed, stored.holder) {
        (Err(_), _) => Ok(end_now(stored, &key, planning.now())),
        (Ok(_), TaskHolder::Other(_)) => Err(not_a_schedule(&task)),
        (Ok(spec), _) => {
            let mut spec = spec.clone();
            if let Some(job) = &stored.job {
                keep_stored_encoding(&mut spec, &job.spec, &request.unordered_arrays);
            }
            let is_skipped = has_finished(planning, &spec, stored, &request.ignored_changes)?;
            Ok((!is_skipped).then(|| submit_of(spec, key.clone())))
        }
    };
    let (stored, done) = decide_and_propose(planning, (&group, &task), &key, decide).await?;
    let ended = pb::PutScheduleResponse { end_reason, ..pb::PutScheduleResponse::default() };
    let Some(done) = done else {
        return Ok(match (stored.holder.job(), stored.job) {
            (Some(id), Some(job)) if !request.declared => pb::PutScheduleResponse {
                outcome: pb::SubmitOutcome::Replaced.into(),
                job_id: id.to_string(),
                revision: job.revision.into(),
                unchanged: true,
                ..pb::PutScheduleResponse::default()
            },
            _ => ended,
        });
    };
    if let Reply::Updated(reply) = &done.reply {
        let committed = update::to_response(planning, &done, reply, None)?.committed;
        return Ok(pb::PutScheduleResponse { committed, ..ended });
    }
    response(planning, &done, &stored)
}

fn check_request(request: &pb::PutScheduleRequest, job: &pb::Job) -> Result<(), Status> {
    let mut violations = Vec::new();
    if job.on_demand()
        || !matches!(job.schedule, Some(pb::job::Schedule::Cron(_) | pb::job::Schedule::Repeat(_)))
    {
        violations.push(FieldError::new("cron", "is missing; a schedule needs cron or repeat"));
    }
    let is_known =
        |name: &&String| ["payload", "params"].contains(&name.as_str()) || name.starts_with("params.");
    if let Some(name) = request.ignored_changes.iter().find(|name| !is_known(name)) {
        let problem = format!("has {name:.64}; give payload, params or params.NAME");
        violations.push(FieldError::new("ignored_changes", problem));
    }
    if violations.is_empty() { Ok(()) } else { Err(invalid_argument(violations)) }
}

fn submit_of(spec: JobSpec, request: RequestKey) -> Command {
    Command::Submit(Submit::new(request, vec![Arc::new(spec)]))
}

/// Ends the stored schedule, if it is active. Unlike a cancel, this lets its runs finish.
fn end_now(stored: &Stored, key: &RequestKey, now: Timestamp) -> Option<Command> {
    let (TaskHolder::Schedule { job, .. }, Some(row)) = (stored.holder, &stored.job) else { return None };
    if row.spec.extension.end.is_some_and(|end| end <= now) {
        return None;
    }
    let extension = PatchExtension { start: Some(None), end: Some(Some(now)), ..PatchExtension::default() };
    Some(Command::Update(Update {
        request: key.clone(),
        job: JobRef::Id(job),
        expected_revision: 0,
        patch: Some(Box::new(JobPatch { extension, ..JobPatch::default() })),
        reason: "its declaration has no occurrence left".into(),
    }))
}

/// Takes over the stored payloads where they mean the same, because other bytes would be a new revision and new work.
fn keep_stored_encoding(spec: &mut JobSpec, stored: &JobSpec, unordered_arrays: &[String]) {
    // Text that was stored without a media type stays the same work when it gets one.
    if spec.payload == stored.payload
        && spec.content_type.as_str().starts_with("text/plain")
        && stored.content_type.as_str() == "application/octet-stream"
    {
        spec.content_type = stored.content_type.clone();
    }
    let is_unordered = |path: &str| unordered_arrays.iter().any(|unordered| unordered == path);
    if spec.content_type == stored.content_type
        && spec.content_type.as_str().contains("json")
        && is_same_json(&spec.payload, &stored.payload, is_unordered)
    {
        spec.payload = stored.payload.clone();
    }
    if let (Some(new), Some(old)) = (&spec.extension.workflow, &stored.extension.workflow)
        && step_names(new).eq(step_names(old))
        && new.normal_form() == old.normal_form()
    {
        spec.extension.workflow = Some(Arc::clone(old));
    }
}

fn step_names(workflow: &Workflow) -> impl Iterator<Item = &str> {
    workflow.steps.iter().map(|step| step.name.as_str())
}

/// Whether submitting the job would start a schedule again that has had all its occurrences.
fn has_finished(
    tracker: &dyn Backend,
    spec: &JobSpec,
    stored: &Stored,
    ignored: &[String],
) -> Result<bool, Status> {
    let (TaskHolder::Ended(_), Some(old), false) = (stored.holder, &stored.job, stored.is_pruned) else {
        return Ok(false);
    };
    let mut compared = spec.clone();
    for name in ignored {
        match name.strip_prefix("params.") {
            Some(name) => {
                compared.params.remove(name);
                compared
                    .params
                    .extend(old.spec.params.get(name).map(|value| (name.to_owned(), value.clone())));
            }
            None if name == "params" => compared.params.clone_from(&old.spec.params),
            None => compared.payload = old.spec.payload.clone(),
        }
    }
    let (command, now) = (submit_of(compared, RequestKey::None), tracker.now());
    let trial = tracker
        .read(|machine| machine.tables().plan(&command.into(), now))
        .map_err(|error| storage_error(&error))?;
    Ok(trial
        .plans
        .iter()
        .flat_map(|plan| &plan.warnings)
        .any(|it| it.code == WarningCode::RepeatsFinishedSchedule))
}

fn response(
    planning: &Planning<'_>,
    done: &Committed,
    stored: &Stored,
) -> Result<pb::PutScheduleResponse, Status> {
    let Reply::Submitted(replies) = &done.reply else { return Err(reply_error(done)) };
    let result = submit::submitted(replies.first().ok_or_else(|| mismatch_status(done))?);
    if let Some(refusal) = result.refusal {
        return Err(RpcError::from(refusal).into());
    }
    Ok(pb::PutScheduleResponse {
        outcome: result.outcome,
        job_id: result.job_id,
        revision: result.revision,
        committed: commit_info(done),
        unchanged: result.unchanged,
        plan: planning.field(),
        end_reason: String::new(),
        job_set: stored.job_set.as_ref().map(ToString::to_string).unwrap_or_default(),
    })
}
