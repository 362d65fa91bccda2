//! Bounded searches in the past of a job: its newest runs, its successes and the operations on it.

use std::collections::BTreeSet;
use std::ops::Range;

use raftsman_domain::{JobId, Position, RunId, Timestamp};

use super::listing::Order;
use super::lookup::{RunState, RunView};
use crate::schema::key::Key;
use crate::schema::row::{FinalState, JobLogKind, LoggedOperation, Requester, Row};
use crate::tables::base_store::BaseError;
use crate::tables::row_reader::Rows;

/// The number of most recent runs to search. Consecutive skips for the same reason are one run.
const RUNS_MAX: usize = 16;
/// The number of most recent job log lines to search.
const LINES_MAX: usize = 256;
/// The maximum number of finished runs that the search for successes reads.
const SUCCESSES_SCANNED_MAX: usize = 500_000;

impl Rows<'_> {
    /// Returns the newest run of a job that was not skipped.
    ///
    /// # Errors
    /// Fails if the disk fails, as do all other reads in this file.
    pub fn newest_unskipped_run(&self, job: JobId) -> Result<Option<RunView>, BaseError> {
        let is_skipped = |run: &RunView| match &run.state {
            RunState::Ended(row) => matches!(row.final_state, FinalState::Skipped { .. }),
            RunState::Active(_) => false,
        };
        Ok(self.runs(job, Order::Newest, None, RUNS_MAX)?.rows.into_iter().find(|run| !is_skipped(run)))
    }

    /// Returns the scheduled times in `range` for which the job has a retained successful run, or `None` if the job
    /// has too many newer runs to search.
    pub fn succeeded_times(
        &self,
        job: JobId,
        range: &Range<Timestamp>,
    ) -> Result<Option<BTreeSet<Timestamp>>, BaseError> {
        let (from, to) = (Key::History(RunId { job, number: 0 }), Key::History(RunId::of_whole(job)));
        let mut times = BTreeSet::new();
        for (scanned, row) in self.scan_back(&from, &to).enumerate() {
            let (_, Row::History(row)) = row? else { continue };
            // All earlier runs were created before the range began.
            if row.ended < range.start {
                break;
            }
            if scanned >= SUCCESSES_SCANNED_MAX {
                return Ok(None);
            }
            if row.final_state == FinalState::Succeeded && range.contains(&row.planned()) {
                times.insert(row.planned());
            }
        }
        Ok(Some(times))
    }

    /// Returns when and by whom an operation was last performed on a run or, with [`RunId::of_whole`], on a job.
    pub fn last_operation(
        &self,
        about: RunId,
        operation: LoggedOperation,
    ) -> Result<Option<(Timestamp, Requester)>, BaseError> {
        let (from, to) = (Key::JobLog(about, Position::MIN), Key::JobLog(about, Position::MAX));
        for row in self.scan_back(&from, &to).take(LINES_MAX) {
            if let (_, Row::JobLog(row)) = row?
                && let JobLogKind::Operation { operation: logged, requester } = &row.kind
                && *logged == operation
            {
                return Ok(Some((row.at, requester.clone())));
            }
        }
        Ok(None)
    }
}
