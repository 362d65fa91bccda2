//! Job sets: the commands that make jobs match their files, and the row that records what was last applied.

use std::sync::Arc;

use raftsman_domain::{JobId, JobSet, JobSpec, NodeGroup, TaskId};
use serde::{Deserialize, Serialize};

use super::command::RequestKey;

/// The maximum number of jobs in one [`ApplyJobs`] or [`PruneJobs`].
pub const JOBS_PER_COMMAND_MAX: usize = 1000;

/// Creates or updates jobs so that they match their definitions. If any is refused, nothing changes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ApplyJobs {
    pub request: RequestKey,
    pub set: JobSet,
    /// Whether jobs of other sets move to this one.
    pub take_over: bool,
    pub reason: String,
    /// No two have the same node group and task id.
    pub jobs: Vec<JobDefinition>,
}

/// The desired specification of one job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JobDefinition {
    pub spec: Arc<JobSpec>,
    /// The names of secret params that keep their stored values.
    pub stored_secrets: Vec<String>,
}

/// Removes jobs from a set and ends their schedules. Runs that are already due finish.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PruneJobs {
    pub request: RequestKey,
    pub set: JobSet,
    pub reason: String,
    pub tasks: Vec<(NodeGroup, TaskId)>,
}

/// The result for one [`JobDefinition`].
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct AppliedJob {
    pub outcome: ApplyOutcome,
    /// `None` if the job does not exist and was not created.
    pub job: Option<JobId>,
    /// 0 if the job does not exist.
    pub revision: u32,
    pub suspended: bool,
    /// Whether the job was not yet a member of the set.
    pub joined: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ApplyOutcome {
    Created,
    Updated,
    Unchanged,
    /// A job with this definition has ended, so it is not created again.
    Ended,
    Refused(ApplyRefusal),
}

/// Why a valid definition cannot be applied.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ApplyRefusal {
    /// The job belongs to this other set.
    OtherSet(JobSet),
    /// This secret param has no stored value to keep.
    MissingSecret(String),
    /// The job type would change while a run is due, executing or waiting for a retry.
    TypeChangeWhileBusy,
    /// The job was cancelled, and its last run has not finished yet.
    BeingCancelled,
    /// The job violates a limit once the stored secret values are added.
    Invalid(String),
}

/// What was last applied under a task key. It outlives the job, so that an ended job is not created again.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct SetMemberRow {
    /// `None` once the job was pruned. Such a row is removed together with the job.
    pub set: Option<JobSet>,
    pub job: JobId,
    /// The job's revision after it was last applied.
    pub revision: u32,
    /// A hash of the fields that decide what runs and when. It excludes the description, owner, tags, notification
    /// policy and secret values, so that changing those never repeats a job that has ended. `None` if the job was deleted
    /// while it was active, in which case it is created again.
    pub definition: Option<u64>,
}
