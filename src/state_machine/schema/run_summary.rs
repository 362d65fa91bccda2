//! The recent results of a periodic job. They are stored apart from the run history, which a busy node group can expire
//! within minutes.

mod failed_run;
mod successful_times;

use std::fmt;

use raftsman_domain::extension::{Extension as _, extension};
use raftsman_domain::{JobId, Millis, RunId, Timestamp};
use serde::{Deserialize, Serialize};

pub use self::failed_run::ClosingSuccess;
pub use self::successful_times::SuccessfulTimes;
use super::row::FinalState;

/// How many finished runs a summary lists.
pub const RECENT_RUNS_MAX: usize = 20;
/// The length to which errors are truncated in summaries and alarms.
pub const ERROR_EXCERPT_BYTES_MAX: usize = 512;

#[derive(Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RunSummaryRow {
    /// Newest first. Skipped occurrences are not included.
    pub recent: Vec<RecentRun>,
    /// The number of failed or dead runs since the last success, or since all of them were closed.
    pub failures_in_a_row: u32,
    pub last_success: Option<Timestamp>,
    pub last_failure: Option<RecentRun>,
    /// The error of `last_failure`.
    pub last_error: String,
    #[serde(skip)]
    pub extension: SummaryExtension,
}

extension! {
    /// Further fields of a [`RunSummaryRow`].
    pub struct SummaryExtension {
        /// The scheduled times that succeeded with the job's own input, in its runs or in its backfills.
        [tag 1, level 17] successful_times: Option<SuccessfulTimes> = None,
        /// For an on-demand job: the runs whose failure may be open, oldest first, each with a hash of its input.
        [tag 2, level 17] failed_triggers: Vec<(u64, u64)> = Vec::new(),
        /// Where the schedule of a repeat job has ended.
        [tag 90, level 18] final_position: Option<super::position::FinalPosition> = None,
        /// The success that has closed the failures before it.
        [tag 160, level 19] closing_success: Option<ClosingSuccess> = None,
    }
}

impl RunSummaryRow {
    /// Returns the job's last failed run, unless the job has stopped failing. The run may no longer be retained.
    pub fn failing_run(&self, job: JobId) -> Option<RunId> {
        self.last_failure
            .filter(|_| self.failures_in_a_row > 0)
            .map(|last| RunId { job, number: last.number })
    }

    /// Returns the record of successful times. It lacks the successes from before feature level 17.
    pub fn successful_times(&self) -> SuccessfulTimes {
        self.extension.successful_times.clone().unwrap_or_else(|| SuccessfulTimes::new(self.last_success))
    }

    pub(crate) fn successful_times_mut(&mut self) -> &mut SuccessfulTimes {
        self.extension.successful_times.get_or_insert_with(|| SuccessfulTimes::new(self.last_success))
    }
}

/// Omits an unused extension, because the golden files record this text.
impl fmt::Debug for RunSummaryRow {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let RunSummaryRow { recent, failures_in_a_row, last_success, last_failure, last_error, extension } =
            self;
        let mut shown = f.debug_struct("RunSummaryRow");
        shown.field("recent", recent).field("failures_in_a_row", failures_in_a_row);
        shown
            .field("last_success", last_success)
            .field("last_failure", last_failure)
            .field("last_error", last_error);
        if !extension.is_empty() {
            shown.field("extension", extension);
        }
        shown.finish()
    }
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
