//! `JobService.Update`: proposes a patch of the fields that a mask names.
//!
//! The resulting job is validated as a whole, like a submitted job and including its cron schedule. The state
//! machine then writes only the named fields. A retried request gets its original response, even if the job
//! has ended since.

use std::collections::BTreeSet;

use raftsman_domain::{FieldError, JobId, JobPatch, JobSpec};
use raftsman_jobtracker::{CallerContext, Committed};
use raftsman_protocol::pb;
use raftsman_state_machine::schema::command::{RequestKey, Update};
use raftsman_state_machine::schema::reply::UpdateReply;
use raftsman_state_machine::{Command, ReadRows, Reply};
use tonic::Status;

use super::service::{parse_reason, reply_error};
use super::update_mask::{TYPE_ADVICE, patch, paths, secret_name};
use super::{schedule_check, views};
use crate::common::backend::Backend;
use crate::common::handler_support::{
    commit_info, invalid_argument, mismatch_status, parse_job_ref, propose_command, rejection_status,
    request_key, storage_error,
};
use crate::common::planning::Planning;

pub(crate) async fn update(
    planning: &Planning<'_>,
    mut request: pb::UpdateRequest,
) -> Result<pb::UpdateResponse, Status> {
    let tracker: &dyn Backend = planning;
    let reason_text = parse_reason(&request.reason)?;
    let key = request_key(request.idempotency.take(), "update", &request)?;
    let (id, task) = match request.target.take() {
        Some(pb::update_request::Target::JobId(id)) => (Some(id), None),
        Some(pb::update_request::Target::Task(task)) => (None, Some(task)),
        None => (None, None),
    };
    let job = parse_job_ref(id, task)?;
    let paths = paths(request.update_mask.take().unwrap_or_default().paths)?;
    let mut expected_revision = u32::try_from(request.expected_revision).map_err(|_| {
        let problem = format!(
            "is {}, which is out of range; give the job's current revision",
            request.expected_revision
        );
        invalid_argument(vec![FieldError::new("expected_revision", problem)])
    })?;
    let values = request.job.take().unwrap_or_default();
    tracker.catch_up(None).await?;
    let found = tracker.with_state(|machine| match machine.tables().resolve_job(&job)? {
        Some(id) => machine.tables().job(id),
        None => Ok(None),
    });
    // Validation errors would describe a job that the caller may not read.
    let current =
        found.map_err(|error| storage_error(&error))?.filter(|row| CallerContext::scope().has_job(&row.spec));
    if let Some(row) = &current
        && expected_revision == 0
        && paths.iter().any(|path| secret_name(path).is_some())
    {
        // The patch holds the other secret params as they are now, and must not undo a concurrent rotation.
        expected_revision = row.revision;
    }
    let patch = current.map(|row| checked_patch(tracker, &row.spec, values, &paths)).transpose();
    let (patch, violations) = match patch {
        Ok(patch) => (patch, None),
        Err(violations) if key == RequestKey::None => return Err(invalid_argument(violations)),
        Err(violations) => (None, Some(violations)),
    };
    let update =
        Update { request: key, job, expected_revision, patch: patch.map(Box::new), reason: reason_text };
    let done = propose_command(tracker, Command::Update(update)).await?;
    match &done.reply {
        Reply::Updated(result) => to_response(planning, &done, result, violations),
        _ => Err(reply_error(&done)),
    }
}

pub(crate) fn to_response(
    planning: &Planning<'_>,
    done: &Committed,
    result: &UpdateReply,
    violations: Option<Vec<FieldError>>,
) -> Result<pb::UpdateResponse, Status> {
    let response = |outcome: pb::UpdateOutcome, job: Option<&JobId>, revision: u32| pb::UpdateResponse {
        outcome: outcome.into(),
        job_id: job.map(ToString::to_string).unwrap_or_default(),
        revision: revision.into(),
        committed: commit_info(done),
        plan: planning.field(),
        ..pb::UpdateResponse::default()
    };
    Ok(match result {
        UpdateReply::Updated(job, revision) => {
            response(pb::UpdateOutcome::Updated, Some(job), planning.stored_revision(*revision))
        }
        UpdateReply::RevisionConflict(job, revision) => {
            response(pb::UpdateOutcome::RevisionConflict, Some(job), *revision)
        }
        UpdateReply::AlreadyFinished(job, final_state) => pb::UpdateResponse {
            finished_as: views::final_job_state(*final_state).into(),
            ..response(pb::UpdateOutcome::AlreadyFinished, Some(job), 0)
        },
        UpdateReply::NotFound => response(pb::UpdateOutcome::NotFound, None, 0),
        UpdateReply::KeyTaken(holder) => pb::UpdateResponse {
            holder_job_id: holder.to_string(),
            ..response(pb::UpdateOutcome::KeyTaken, None, 0)
        },
        UpdateReply::TypeDiffers(job) => {
            let problem = format!("would change the type of job {job}; {TYPE_ADVICE}");
            return Err(invalid_argument(vec![FieldError::new("update_mask", problem)]));
        }
        UpdateReply::Invalid(problem) => {
            return Err(invalid_argument(vec![FieldError::new("job", problem.clone())]));
        }
        UpdateReply::Refused(rejection) => return Err(rejection_status(done, rejection)),
        UpdateReply::Rejected => match violations {
            Some(violations) => return Err(invalid_argument(violations)),
            // Either the job was created between the read and the commit, or the first attempt of this
            // request was rejected.
            None if done.replayed => {
                let problem = "the update was rejected in the first attempt of this request; send it again \
                 as a new request";
                return Err(invalid_argument(vec![FieldError::new("job", problem)]));
            }
            None => return Err(mismatch_status(done)),
        },
    })
}

/// Like [`patch`], but also checks a new schedule against the job's calendar, start, end and spread.
fn checked_patch(
    tracker: &dyn Backend,
    current: &JobSpec,
    values: pb::Job,
    paths: &BTreeSet<String>,
) -> Result<JobPatch, Vec<FieldError>> {
    let now = tracker.now();
    let patch = patch(current, values, paths, now)?;
    let Ok(updated) = patch.applied_to(current) else { return Ok(patch) };
    if schedule_check::changes_timing(current, &updated) {
        schedule_check::check(tracker, &updated, now)?;
    }
    let mistakes = tracker.with_state(|machine| machine.tables().new_mistakes(&updated, Some(current), None));
    if mistakes.is_empty() { Ok(patch) } else { Err(mistakes) }
}
