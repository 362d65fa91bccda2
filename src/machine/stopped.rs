//! Finds the reason that is sent to a TaskTracker when an execution must stop.

use super::base::BaseError;
use super::key::Key;
use super::row::{JobAct, JobLogKind, Row, Stop};
use super::tables::Tables;
use crate::domain::{ExecutionId, Position, RunId};

/// The number of most recent job log lines to search. That is enough because the stop was requested recently.
const LINES_MAX: usize = 256;

impl Tables {
    /// Returns the reason that the requester of the stop gave, or a default text.
    ///
    /// # Errors
    /// Fails if the disk fails.
    pub fn why_stopped(&self, run: RunId, execution: ExecutionId) -> Result<String, BaseError> {
        let live = self.live_run(run)?;
        let live = live.filter(|live| live.execution().is_some_and(|(current, _)| current == execution));
        let (about, act, otherwise) = match live.and_then(|live| live.stop) {
            Some(Stop::Terminate) => (run, JobAct::Terminated(execution), "by an operator"),
            Some(Stop::Cancel) => (RunId::of_whole(run.job), JobAct::Cancelled, "cancelled"),
            None => return Ok("reclaimed".to_owned()),
        };
        let reason = self.last_reason(about, act)?.filter(|reason| !reason.is_empty());
        Ok(reason.unwrap_or_else(|| otherwise.to_owned()))
    }

    fn last_reason(&self, about: RunId, act: JobAct) -> Result<Option<String>, BaseError> {
        let (from, to) = (Key::JobLog(about, Position::MIN), Key::JobLog(about, Position::MAX));
        for row in self.scan_back(&from, &to).take(LINES_MAX) {
            if let (_, Row::JobLog(row)) = row?
                && let JobLogKind::Act { act: done, why } = row.what
                && done == act
            {
                return Ok(Some(why.reason));
            }
        }
        Ok(None)
    }
}
