//! The recent results of a periodic job. They are stored apart from the run history, which a busy node group can expire
//! within minutes.

use raftsman_domain::{Millis, Timestamp};
use serde::{Deserialize, Serialize};

use super::row::FinalState;

/// How many finished runs a summary lists.
pub const RECENT_RUNS_MAX: usize = 20;
/// The length to which errors are truncated in summaries and alarms.
pub const ERROR_EXCERPT_BYTES_MAX: usize = 512;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RunSummaryRow {
    /// Newest first. Skipped occurrences are not included.
    pub recent: Vec<RecentRun>,
    /// The number of failed or dead runs since the last success.
    pub failures_in_a_row: u32,
    pub last_success: Option<Timestamp>,
    pub last_failure: Option<RecentRun>,
    /// The error of `last_failure`.
    pub last_error: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RecentRun {
    /// The run's number within its job.
    pub number: u64,
    pub final_state: FinalState,
    pub ended: Timestamp,
    /// The duration of the last execution or, for a run with steps, of the whole run. `None` if the run never started.
    pub duration: Option<Millis>,
}
