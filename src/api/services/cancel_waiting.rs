//! `NodeService.CancelWaiting`: selects one batch of jobs that have never started, and proposes to cancel them.

use raftsman_domain::NodeGroup;
use raftsman_jobtracker::JobTracker;
use raftsman_protocol::pb;
use raftsman_state_machine::{Command, Reply, Rows};
use tonic::Status;

use super::job::service::{parse_reason, reply_error};
use crate::common::handler_support::{commit_info, invalid_argument, read_rows};
use crate::common::idempotency::IdempotencyKey;
use crate::common::pagination::FilterFingerprint;

pub(crate) async fn cancel_waiting(
    tracker: &JobTracker,
    mut request: pb::CancelWaitingRequest,
) -> Result<pb::CancelWaitingResponse, Status> {
    let key = IdempotencyKey::of(request.idempotency.take(), "cancel_waiting", &request)?;
    let node_group = NodeGroup::new(request.node_group.as_str()).map_err(|e| invalid_argument(vec![e]))?;
    let reason = parse_reason(&request.reason)?;
    let filters = FilterFingerprint::of("cancel_waiting", &request.node_group);
    let from = filters.parse_cursor(&request.page_token)?;
    let select = |rows: &Rows<'_>, ()| rows.cancel_waiting(node_group, from, reason);
    let (batch, _) = read_rows(tracker, pb::Consistency::Linearizable.into(), |_| (), select).await?;
    // An empty batch is proposed too, because a retried request must get its first response.
    let done = key.propose(tracker, Command::CancelWaiting(batch)).await?;
    let Reply::Swept(swept) = &done.reply else { return Err(reply_error(&done)) };
    Ok(pb::CancelWaitingResponse {
        cancelled: swept.cancelled,
        next_page_token: swept.next.map(|cursor| filters.token(&cursor)).unwrap_or_default(),
        committed: commit_info(&done),
    })
}
