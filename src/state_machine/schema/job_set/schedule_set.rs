//! Schedule sets: the command that records which application declares a schedule in its code, and that prunes it.
//!
//! The membership is stored in [`MemberExtension::declared_by`](super::MemberExtension::declared_by).

use raftsman_domain::{JobId, JobSet, Millis, NodeGroup, TaskId};
use serde::{Deserialize, Serialize};

/// Changes the membership of schedules. The reply is `Reply::Pruned`, which states for each job whether it changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangeScheduleSet {
    pub set: JobSet,
    pub change: MembershipChange,
    pub jobs: Vec<ScheduleRef>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum MembershipChange {
    /// Jobs without an owner become members, and members get this waiting time.
    Join { prune_after: Millis },
    /// The members move to another set, which still declares them.
    Transfer(Declarer),
    /// The members' schedules end. Runs that are already due finish.
    Prune { undeclared_for: Millis },
}

/// A set that declares a schedule, and how long the schedule must be undeclared before it is pruned.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Declarer {
    pub set: JobSet,
    pub prune_after: Millis,
}

/// A schedule as the leader saw it. The command skips a job that has changed since then.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScheduleRef {
    pub node_group: NodeGroup,
    pub task_id: TaskId,
    pub job: JobId,
    pub revision: u32,
}
