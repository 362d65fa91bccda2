//! The row of a run, or of the end of its log, that `schedule_runs_min` keeps beyond the other retention limits.

use raftsman_domain::Position;
use serde::{Deserialize, Serialize};

/// What is kept of one run. The row exists while either size is above 0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct KeptRow {
    /// The size of the run if it has left the index of finished runs, and otherwise 0.
    pub run_bytes: u64,
    /// The size of the log lines that have lost their retention records. It is an upper bound, because purging a run does not
    /// update this row.
    pub log_bytes: u64,
    /// The position after the last of those lines.
    pub log_end: Position,
}

impl KeptRow {
    pub(crate) fn is_empty(&self) -> bool {
        self.run_bytes == 0 && self.log_bytes == 0
    }
}
