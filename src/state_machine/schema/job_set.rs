//! Job sets: the commands that make jobs match their files, and the row that records what was last applied.

pub mod schedule_set;

use std::fmt;
use std::sync::Arc;

use raftsman_domain::extension::{Extension as _, extension};
use raftsman_domain::{GateLimits, GateName, JobId, JobSet, JobSpec, NodeGroup, TaskId};
use serde::{Deserialize, Serialize};

use self::schedule_set::Declarer;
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
#[derive(Clone, PartialEq, Eq)]
pub struct JobDefinition {
    pub spec: Arc<JobSpec>,
    /// The names of secret params that keep their stored values.
    pub stored_secrets: Vec<String>,
    pub extension: DefinitionExtension,
}

extension! {
    /// Further fields of a [`JobDefinition`].
    pub struct DefinitionExtension {
        /// The job's previous task id in the same node group.
        [tag 1, level 13] renamed_from: Option<TaskId> = None,
        [tag 2, level 13] suspended: bool = false,
        /// The limits with which a missing gate is created, if the job names it without declaring it.
        [tag 3, level 13] fallback_gates: Vec<(NodeGroup, GateName, GateLimits)> = Vec::new(),
        /// Whether the schedule has no occurrence left. The API decides that, because it takes a calendar to know.
        [tag 4, level 13] expired: bool = false,
    }
}

impl JobDefinition {
    pub fn new(spec: Arc<JobSpec>, stored_secrets: Vec<String>) -> JobDefinition {
        JobDefinition { spec, stored_secrets, extension: DefinitionExtension::default() }
    }

    /// The task ids under which the definition may find its job.
    pub fn task_ids(&self) -> impl Iterator<Item = &TaskId> {
        std::iter::once(&self.spec.task_id).chain(&self.extension.renamed_from)
    }

    /// The lowest feature level that knows every field in use.
    pub fn level(&self) -> u32 {
        let of_fallbacks = self.extension.fallback_gates.iter().map(|(.., limits)| limits.level());
        of_fallbacks.fold(self.spec.level().max(self.extension.level()), u32::max)
    }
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
#[derive(Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct SetMemberRow {
    /// `None` if the job was pruned or belongs to a schedule set. Such a row is removed together with the job.
    pub set: Option<JobSet>,
    pub job: JobId,
    /// The job's revision after it was last applied.
    pub revision: u32,
    /// A hash of the specification without its metadata and secret values. `None` if the job was deleted while it was
    /// active, in which case it is created again.
    pub definition: Option<u64>,
    #[serde(skip)]
    pub extension: MemberExtension,
}

extension! {
    /// Further fields of a [`SetMemberRow`].
    pub struct MemberExtension {
        /// A hash of what runs and when. If it is set, it alone decides whether an ended job is created again.
        [tag 1, level 13] work: Option<u64> = None,
        /// Whether the definition declared the job suspended, and nobody had suspended it before.
        [tag 2, level 13] declared_suspended: bool = false,
        /// Whether the job was suspended by other means when it was pruned. If it returns, it is suspended again.
        [tag 3, level 13] pruned_while_suspended: bool = false,
        /// The application that declares the job in its code. Job files that apply the job take it over.
        [tag 4, level 14] declared_by: Option<Declarer> = None,
        /// The count of the repeat schedule that `work` describes.
        [tag 10, level 17] count: Option<u64> = None,
        /// A copy from the job's run summary, which retention removes with the job.
        [tag 90, level 18] final_position: Option<super::position::FinalPosition> = None,
        /// The hash of the same work with normalised values, if it differs from `work`.
        [tag 85, level 18] normal_work: Option<u64> = None,
        /// The end of the suspension during which the job was pruned.
        [tag 230, level 20] suspended_until: Option<raftsman_domain::Timestamp> = None,
    }
}

impl MemberExtension {
    /// Whether the suspension during which the job was pruned still holds.
    pub(crate) fn returns_suspended(&self, now: raftsman_domain::Timestamp) -> bool {
        self.pruned_while_suspended && self.suspended_until.is_none_or(|until| until > now)
    }
}

impl SetMemberRow {
    pub fn is_pruned(&self) -> bool {
        self.set.is_none() && self.extension.declared_by.is_none()
    }
}

/// Omits an unused extension, because the golden files record this text.
impl fmt::Debug for JobDefinition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let JobDefinition { spec, stored_secrets, extension } = self;
        let mut shown = f.debug_struct("JobDefinition");
        shown.field("spec", spec).field("stored_secrets", stored_secrets);
        if !extension.is_empty() {
            shown.field("extension", extension);
        }
        shown.finish()
    }
}

/// Omits an unused extension, because the golden files record this text.
impl fmt::Debug for SetMemberRow {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let SetMemberRow { set, job, revision, definition, extension } = self;
        let mut shown = f.debug_struct("SetMemberRow");
        shown.field("set", set).field("job", job).field("revision", revision).field("definition", definition);
        if !extension.is_empty() {
            shown.field("extension", extension);
        }
        shown.finish()
    }
}
