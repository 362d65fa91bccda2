//! The commands of a large bulk request, which exist from feature level 19 on.

use raftsman_domain::{JobId, RequestId, Scope};
use serde::{Deserialize, Serialize};

use super::{Command, RequestKey};

/// Marks a command as part of a large bulk request. The parts share one summary in the audit log, and their own records are
/// the first to go when the log is full. `Guarded` and `Audited` go around this wrapper.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InBulk {
    /// The same in all parts and in their retries. The number of the summary is stored under this id, like a response.
    pub request: RequestId,
    pub inner: Box<Command>,
}

/// Cancels those of the jobs that are one-shot jobs as they were submitted, and have never started. Each ends as after a `Cancel`.
/// The others are left alone, so that the caller can send a `Cancel` for each.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CancelJobs {
    pub request: RequestKey,
    /// At most [`crate::schema::limits::CANCEL_WAITING_MAX`].
    pub jobs: Vec<JobId>,
    /// The scope of the caller. A job outside it is left alone.
    pub scope: Scope,
    pub reason: String,
}

impl Command {
    /// The id of the large bulk request to which the command belongs.
    pub(crate) fn bulk_request(&self) -> Option<&RequestId> {
        match self {
            Command::InBulk(part) => Some(&part.request),
            Command::Guarded(guarded) => guarded.inner.bulk_request(),
            _ => None,
        }
    }
}
