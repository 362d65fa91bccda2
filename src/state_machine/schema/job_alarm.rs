//! The details of alarms that are about a job.

use raftsman_domain::{JobId, Kind, NodeGroup, Owner, RunId, Tag, TaskId, Timestamp};
use serde::{Deserialize, Serialize};

use super::command::AlarmChange;

/// Introduces the error at the end of a sentence about a tripped key.
pub const LAST_ERROR: &str = "; last error";

/// The job and run that caused an alarm. It holds everything that routes need, because the job may be purged first.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct AlarmJob {
    pub node_group: NodeGroup,
    pub task_id: TaskId,
    pub kind: Kind,
    pub owner: Option<Owner>,
    pub tags: Vec<Tag>,
    pub job: JobId,
    pub run: Option<RunId>,
    /// At most [`super::run_summary::ERROR_EXCERPT_BYTES_MAX`] bytes.
    pub error: String,
    /// Whether the alarm's recovery notifies.
    pub notify_recovery: bool,
}

/// One cause of the failures that an alarm reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct AlarmCause {
    /// See [`cause_key`](crate::rules::failures::cause_key).
    pub key: u64,
    /// The last run that failed with this cause.
    pub run: RunId,
    /// When the cause appeared, or returned after a dismissal or a retry.
    pub since: Timestamp,
}

impl AlarmCause {
    /// The row of an alarm is rewritten with every failure, so it lists only this many.
    pub const PER_ALARM_MAX: usize = 32;
}

/// Like [`SetAlarms`](super::command::SetAlarms), and also stores the job of each raised alarm.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetJobAlarms {
    /// At most [`super::limits::ALARM_CHANGES_MAX`].
    pub changes: Vec<(AlarmChange, Option<AlarmJob>)>,
}
