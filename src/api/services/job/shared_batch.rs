//! Keeps the batches that SDKs form from single submits within the rate limits.
//!
//! A rate limit admits a request of any size, and makes later requests wait for the excess. Callers that submit single jobs must
//! not cause such a wait because their SDK happened to combine them.

use raftsman_jobtracker::JobTracker;
use raftsman_protocol::{Reason, RpcError, SHARED_HEADER, pb};
use tonic::Request;

/// Rejects a shared batch with more jobs than a rate limit allows in one second.
pub(super) fn check(tracker: &JobTracker, request: &Request<pb::SubmitRequest>) -> Result<(), RpcError> {
    if !request.metadata().contains_key(SHARED_HEADER) {
        return Ok(());
    }
    let jobs = request.get_ref().jobs.len();
    if jobs > jobs_max(tracker) {
        let text = format!(
            "the shared request has {jobs} jobs, which is more than a rate limit allows per second; send each alone"
        );
        return Err(RpcError::not_applied(Reason::RequestTooLarge, text));
    }
    Ok(())
}

/// Returns the number of jobs that the strictest rate limit allows in one second.
pub(crate) fn jobs_max(tracker: &JobTracker) -> usize {
    let limits = tracker.with_state(|machine| machine.tables().meta().limits);
    let rate =
        [limits.group_submits_max, limits.token_submits_max].into_iter().filter(|rate| *rate > 0).min();
    rate.and_then(|rate| usize::try_from(rate).ok()).unwrap_or(usize::MAX)
}
