//! `ScheduleService.RollbackJob`: an ordinary update whose patch restores an earlier revision.

use raftsman_domain::{FieldError, JobPatch, JobSpec};
use raftsman_jobtracker::CallerContext;
use raftsman_protocol::pb;
use raftsman_state_machine::schema::command::{JobRef, Update};
use raftsman_state_machine::schema::level;
use raftsman_state_machine::{Command, Reply, Rows};
use tonic::Status;

use super::list_revisions::History;
use crate::common::backend::{Backend, read_snapshot};
use crate::common::handler_support::{invalid_argument, parse_job_ref, propose_command, request_key};
use crate::common::planning::Planning;
use crate::services::job::service::{check_cron, parse_reason, reply_error};
use crate::services::job::{schedule_check, update};

/// Leaves room for the words that the rollback adds to the reason.
const REASON_CHARS_MAX: usize = 200;

pub(crate) async fn rollback_job(
    planning: &Planning<'_>,
    mut request: pb::RollbackJobRequest,
) -> Result<pb::RollbackJobResponse, Status> {
    let tracker: &dyn Backend = planning;
    let key = request_key(request.idempotency.take(), "rollback_job", &request)?;
    let (id, task) = match request.target.take() {
        Some(pb::rollback_job_request::Target::JobId(id)) => (Some(id), None),
        Some(pb::rollback_job_request::Target::Task(task)) => (None, Some(task)),
        None => (None, None),
    };
    let (job, reason) = (parse_job_ref(id, task)?, reason(&request)?);
    let expected_revision = u32::try_from(request.expected_revision).map_err(|_| {
        let problem = format!(
            "is {}, which is out of range; give the job's current revision",
            request.expected_revision
        );
        invalid_argument(vec![FieldError::new("expected_revision", problem)])
    })?;
    let scope = CallerContext::scope();
    let read = |rows: &Rows<'_>| Ok((History::read(rows, &job, &scope)?, rows.first_reply(&key)?.is_some()));
    let (history, is_retry) = read_snapshot(tracker, read).await?;
    // Without a patch, the command only returns the stored reply or reports that the job does not exist.
    let mut command = Update { request: key, job, expected_revision, patch: None, reason };
    if let Some(history) = history.filter(|_| !is_retry) {
        let patch = patch(tracker, &history, request.revision).map_err(invalid_argument)?;
        command.patch = Some(Box::new(patch));
        // The patch is valid only for the job and the revision that were read.
        command.job = JobRef::Id(history.id);
        if expected_revision == 0 {
            command.expected_revision = history.job.revision;
        }
    }
    let done = propose_command(tracker, Command::Update(command)).await?;
    let Reply::Updated(result) = &done.reply else { return Err(reply_error(&done)) };
    Ok(pb::RollbackJobResponse { update: Some(update::to_response(planning, &done, result, None)?) })
}

fn reason(request: &pb::RollbackJobRequest) -> Result<String, Status> {
    let chars = request.reason.chars().count();
    if chars > REASON_CHARS_MAX {
        let problem = format!("has {chars} characters; at most {REASON_CHARS_MAX} are allowed");
        return Err(invalid_argument(vec![FieldError::new("reason", problem)]));
    }
    let given = parse_reason(&request.reason)?;
    let separator = if given.is_empty() { "" } else { ": " };
    Ok(format!("rollback to revision {}{separator}{given}", request.revision))
}

fn patch(tracker: &dyn Backend, history: &History, number: u64) -> Result<JobPatch, Vec<FieldError>> {
    let (current, restored) =
        (&history.job.spec, &history.find(number).map_err(|error| vec![error])?.protected_spec());
    if !restored.has_type_of(current) {
        let problem = format!(
            "is {number}, which was {}, but job {} is now {}; to change a job's type, apply its \
             definition or submit it with on_conflict REPLACE",
            restored.type_phrase(),
            history.id,
            current.type_phrase()
        );
        return Err(vec![FieldError::new("revision", problem)]);
    }
    let (schedule, now) = (restored.schedule.clone(), tracker.now());
    if schedule != current.schedule
        && let pb::job::Schedule::Cron(cron) = pb::job::Schedule::from(schedule)
    {
        check_cron(cron, now)?;
    }
    if schedule_check::changes_timing(current, restored) {
        schedule_check::check(tracker, restored, now)?;
    }
    Ok(restoring(current, restored))
}

pub(super) fn restoring(current: &JobSpec, restored: &JobSpec) -> JobPatch {
    // Even clearing a field needs its feature level, which the cluster may not have.
    let needed = current.level().max(restored.level()).max(level::FLOOR);
    let mut patch = JobPatch::restoring(restored).limited_to_level(needed);
    // A patch that names the gate would declare its old limits again.
    if restored.extension.gate == current.extension.gate {
        patch.extension.gate = None;
    }
    patch
}
