//! Deduplicates operations that do not go through the log as a command, such as a test notification. The
//! JobTracker that runs one caches the response in memory and returns it to retries.

use bytes::Bytes;
use prost::Message;
use raftsman_jobtracker::{CachedResponse, JobTracker, with_current_caller};
use raftsman_protocol::{Certainty, Reason, RpcError};
use raftsman_state_machine::schema::reply::Rejection;
use tonic::Status;

use super::handler_support::rejection_error;
use super::idempotency::IdempotencyKey;

/// Runs `operation` unless the same request was seen before. The operation continues even if the caller
/// disconnects.
pub(crate) async fn run_once<A: Message + Default + 'static>(
    tracker: &JobTracker,
    key: IdempotencyKey,
    operation: impl Future<Output = Result<A, Status>> + Send + 'static,
) -> Result<A, Status> {
    // The operation runs in its own task, so it needs the caller's context.
    let operation = with_current_caller(operation);
    let operation = async move {
        operation.await.map(|response| response.encode_to_vec().into()).map_err(RpcError::from)
    };
    match tracker
        .local_responses()
        .run_once(key.for_local_operation(tracker), operation, was_not_applied)
        .await
    {
        CachedResponse::Fresh(response) | CachedResponse::Replayed(response) => {
            Ok(A::decode(response?).expect("a message that was just encoded can be decoded"))
        }
        CachedResponse::Mismatch => Err(rejection_error(&Rejection::RequestMismatch).into()),
        CachedResponse::Lost => Err(RpcError::unknown(
            Reason::OutcomeUnknown,
            "the operation ended without a result and may have been applied; check its effect \
         before you retry",
        )
        .into()),
    }
}

fn was_not_applied(response: &Result<Bytes, RpcError>) -> bool {
    response.as_ref().is_err_and(|rpc_error| rpc_error.certainty == Certainty::NotApplied)
}
