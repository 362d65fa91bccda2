//! The error type of the JobClient. Its variants show whether a call can safely be retried.

use std::sync::Arc;

use raftsman_connection::FailStoreError;
use raftsman_domain::FieldError;
use raftsman_protocol::{Reason, RpcError, pb};

/// The reason why a JobClient call failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ClientError {
    /// The cluster rejected the request and applied nothing. Correct the request before you retry.
    #[error("{0}")]
    Refused(RpcError),
    /// The cluster was unavailable or busy, and the request was definitely not applied. Retry later.
    #[error("{}", format_not_done(.0))]
    NotDone(RpcError),
    /// The request may or may not have been applied. Read the job's state, or retry with the same task id.
    #[error("request outcome unknown: {0}")]
    Unknown(RpcError),
    /// An argument or option is invalid. Nothing was sent.
    #[error("{0}")]
    Wrong(#[from] FieldError),
    /// The FailStore directory cannot be used.
    #[error("cannot use the FailStore: {0}")]
    FailStore(#[from] Arc<FailStoreError>),
    /// The job finished without succeeding.
    #[error("job {job_id} ended as {state:?} after {attempts} attempts: {error}")]
    Unsuccessful { job_id: String, state: pb::JobState, error: String, attempts: u32 },
    /// The job's result cannot be deserialized into the requested type.
    #[error("cannot decode the result of job {job_id}: {problem}")]
    Undecodable { job_id: String, problem: String },
}

/// Formats a `NotDone` error. DEADLINE_EXCEEDED gets no prefix, because a job that was awaited keeps running.
fn format_not_done(rpc_error: &RpcError) -> String {
    if rpc_error.reason == Reason::DeadlineExceeded {
        rpc_error.to_string()
    } else {
        format!("request not applied: {rpc_error}")
    }
}

impl ClientError {
    /// Returns the error reason from docs/reference/errors.md, if the variant has one.
    pub fn reason(&self) -> Option<Reason> {
        match self {
            ClientError::Refused(rpc_error)
            | ClientError::NotDone(rpc_error)
            | ClientError::Unknown(rpc_error) => Some(rpc_error.reason),
            ClientError::Wrong(_) => Some(Reason::InvalidArgument),
            ClientError::FailStore(_)
            | ClientError::Unsuccessful { .. }
            | ClientError::Undecodable { .. } => None,
        }
    }

    /// Returns whether the call may have been applied, in which case a new call could apply it twice.
    pub fn is_unknown(&self) -> bool {
        matches!(self, ClientError::Unknown(_))
    }
}

impl From<FailStoreError> for ClientError {
    fn from(error: FailStoreError) -> ClientError {
        ClientError::FailStore(Arc::new(error))
    }
}
