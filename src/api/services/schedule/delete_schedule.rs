//! `ScheduleService.DeleteSchedule`: deletes a schedule, or cancels it while a run is executing.

use raftsman_protocol::pb;
use raftsman_state_machine::schema::command::TaskHolder;
use raftsman_state_machine::schema::command::{Cancel, JobOperation, JobRef};
use raftsman_state_machine::schema::reply::OperationReply;
use raftsman_state_machine::{Command, Reply};
use tonic::Status;

use super::task_holder::{Stored, decide_and_propose, not_a_schedule};
use crate::common::backend::Backend;
use crate::common::handler_support::{commit_info, parse_task_key, request_key};
use crate::services::job::service::{parse_reason, reply_error};

pub(crate) async fn delete_schedule(
    tracker: &dyn Backend,
    mut request: pb::DeleteScheduleRequest,
) -> Result<pb::DeleteScheduleResponse, Status> {
    let reason = parse_reason(&request.reason)?;
    let key = request_key(request.idempotency.take(), "delete_schedule", &request)?;
    let (group, task) = parse_task_key("task", request.task.unwrap_or_default())?;
    let decide = |stored: &Stored| {
        let (request, reason) = (key.clone(), reason.clone());
        match stored.holder {
            _ if stored.job.is_none() => Ok(None),
            TaskHolder::None | TaskHolder::Ended(_) => Ok(None),
            TaskHolder::Other(_) => Err(not_a_schedule(&task)),
            TaskHolder::Schedule { job, is_executing: true } => Ok(Some(Command::Cancel(Cancel {
                request,
                job: JobRef::Id(job),
                reason,
                rejects_approval: false,
            }))),
            TaskHolder::Schedule { job, is_executing: false } => Ok(Some(Command::Delete(JobOperation {
                request,
                job: JobRef::Id(job),
                expected_revision: 0,
                reason,
            }))),
        }
    };
    let (_, Some(done)) = decide_and_propose(tracker, (&group, &task), &key, decide).await? else {
        return Ok(pb::DeleteScheduleResponse::default());
    };
    let deleted = match &done.reply {
        Reply::Cancelled(_) | Reply::Operation(OperationReply::Deleted(_)) => true,
        Reply::Operation(OperationReply::NotFound) => false,
        _ => return Err(reply_error(&done)),
    };
    Ok(pb::DeleteScheduleResponse { deleted, committed: commit_info(&done) })
}
