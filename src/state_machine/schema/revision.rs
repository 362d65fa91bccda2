//! The revision history of a job. A job that was never changed has no rows.

use std::sync::Arc;

use raftsman_domain::{JobSet, JobSpec, Timestamp};

/// How many changes of a job are retained.
pub const REVISIONS_MAX: u32 = 20;

/// The change that created a revision. The key holds the number of the new revision.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct RevisionRow {
    pub at: Timestamp,
    /// The name of the caller, or empty if the caller was not authenticated.
    pub by: String,
    pub reason: String,
    /// The job set whose files made the change.
    pub set: Option<JobSet>,
    /// The names of the secret params whose values changed while their names stayed.
    pub changed_secrets: Vec<String>,
    /// The specification before the change. Its secret params have empty values, so that a rotated secret is not retained.
    pub previous: Arc<JobSpec>,
}
