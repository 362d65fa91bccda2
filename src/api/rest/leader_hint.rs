//! Names the leader in a follower's HTTP responses, so that a client can skip the forwarding from then on.

use axum::http::HeaderValue;
use axum::response::Response;
use raftsman_jobtracker::JobTracker;

const LEADER_HEADER: &str = "x-raftsman-leader";

/// Only successful responses get the header, so that a caller without a valid token does not learn the address.
pub(crate) fn add(tracker: &JobTracker, mut response: Response) -> Response {
    if response.status().is_success()
        && let Some(leader) = &tracker.leadership().borrow().leader
        && leader.id != tracker.raft().id()
        && let Ok(address) = HeaderValue::from_str(&leader.node.client_addr)
    {
        response.headers_mut().insert(LEADER_HEADER, address);
    }
    response
}
