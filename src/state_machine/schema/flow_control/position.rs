//! How far a repeat job has progressed through its schedule. `lifecycle::start::position` has the rules.

use raftsman_domain::{JobId, Timestamp};
use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct SchedulePosition {
    /// The occurrences that count towards the job's count. It is 0 while the job has none.
    pub used: u64,
    /// The last occurrence that got a run or was skipped. Once a job with a fixed delay has ended, it is the time of that end.
    pub last: Option<Timestamp>,
}

/// The position at which a job with a count or an end time has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct FinalPosition {
    pub job: JobId,
    pub position: SchedulePosition,
    /// The hash of the job's work without its count and end time.
    pub work: u64,
    pub count: Option<u64>,
    pub end: Option<Timestamp>,
    /// Whether the job was cancelled or pruned before it had reached its count.
    pub is_stopped: bool,
}
