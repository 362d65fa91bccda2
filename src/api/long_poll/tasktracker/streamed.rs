//! Serves a heartbeat poll for a session that has its own stream.

use raftsman_domain::{FieldError, SessionId};
use raftsman_jobtracker::JobTracker;
use raftsman_jobtracker::leader::{AdmissionQueue, LeaderHandle, ToLeader};
use raftsman_protocol::{Reason, RpcError, duration, pb};
use tokio::sync::oneshot;
use tonic::Status;

use super::TaskTrackerKey;
use crate::common::handler_support::invalid_argument;
use crate::forwarding::leader_location::not_leader;

/// The weight of a renewal in its admission queue, in bytes.
const WEIGHT: usize = 64;

pub(super) async fn renew_lease(
    tracker: &JobTracker,
    leader: &LeaderHandle,
    key: TaskTrackerKey,
    session_id: String,
) -> Result<pb::PollResponse, Status> {
    let session: SessionId = session_id
        .parse()
        .map_err(|_| invalid_argument(vec![FieldError::new("session_id", "is not the id from a welcome")]))?;
    let lost_leadership = || not_leader("this JobTracker could not confirm its leadership; retry");
    let permit = leader.admission.acquire(AdmissionQueue::Completion, WEIGHT).await;
    let (reply, is_open) = oneshot::channel();
    let renewal = ToLeader::RenewLease { session, owner: (key.node_group, key.identity), permit, reply };
    leader.messages.send(renewal).map_err(|_| lost_leadership())?;
    if !is_open.await.map_err(|_| lost_leadership())? {
        let text = format!("this TaskTracker has no open stream for session {session}; send a new hello");
        return Err(RpcError::not_applied(Reason::SessionUnknown, text).into());
    }
    tracker.raft().confirm_lease_renewal().await.map_err(|_| lost_leadership())?;
    let stop_working_after = Some(duration(tracker.options().sessions.stop_working_after.into()));
    Ok(pb::PollResponse { session_id, stop_working_after, ..pb::PollResponse::default() })
}
