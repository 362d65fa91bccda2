//! The fast path of a large bulk cancel: one command cancels a batch of plain waiting jobs.

use raftsman_jobtracker::CallerContext;
use raftsman_protocol::pb;
use raftsman_state_machine::schema::command::CancelJobs;
use raftsman_state_machine::schema::limits::CANCEL_WAITING_MAX;
use raftsman_state_machine::{Command, Reply};
use tokio::time::Instant;
use tonic::Status;

use super::{OPERATIONS_MAX, until_deadline};
use crate::common::backend::Backend;
use crate::common::handler_support::{invalid_argument, propose_command};
use crate::common::idempotency::IdempotencyKey;
use crate::services::job::service::{parse_reason, reply_error};

/// Cancels the plain waiting jobs among `ids`, and returns for each id whether its job was one.
///
/// The batches are proposed one after the other, so that each entry of the log has room for the work of other node groups.
pub(super) async fn cancel_waiting_jobs(
    tracker: &dyn Backend,
    request: &pb::ActOnJobsRequest,
    ids: &[String],
    key: &IdempotencyKey,
    deadline: Instant,
) -> Result<Vec<bool>, Status> {
    let mut cancelled = Vec::with_capacity(ids.len());
    // The single operations have the lower step numbers.
    for (step, ids) in (OPERATIONS_MAX..).zip(ids.chunks(CANCEL_WAITING_MAX)) {
        let jobs: Result<_, _> = ids.iter().map(|id| raftsman_protocol::parse_id("ids", id)).collect();
        let command = Command::CancelJobs(CancelJobs {
            request: key.step(step).into(),
            jobs: jobs.map_err(|problem| invalid_argument(vec![problem]))?,
            scope: CallerContext::scope(),
            reason: parse_reason(&request.reason)?,
        });
        let done = until_deadline(deadline, || propose_command(tracker, command.clone())).await?;
        let Reply::JobsCancelled(results) = &done.reply else { return Err(reply_error(&done)) };
        cancelled.extend(results);
    }
    Ok(cancelled)
}
