//! Finds the reason that is sent to a TaskTracker when an execution must stop.

use crate::domain::{ExecutionId, Position, RunId};
use crate::state_machine::schema::key::Key;
use crate::state_machine::schema::row::{JobLogKind, LoggedOperation, Row, StopReason};
use crate::state_machine::tables::base_store::BaseError;
use crate::state_machine::tables::state::Tables;

/// The number of most recent job log lines to search. That is enough because the stop was requested recently.
const LINES_MAX: usize = 256;

impl Tables {
    /// Returns the reason that the requester of the stop gave, or a default text.
    ///
    /// # Errors
    /// Fails if the disk fails.
    pub fn stop_reason(&self, run: RunId, execution: ExecutionId) -> Result<String, BaseError> {
        let active = self.active_run(run)?;
        let active =
            active.filter(|active| active.execution().is_some_and(|(current, _)| current == execution));
        let (about, operation, otherwise) = match active.and_then(|active| active.stop) {
            Some(StopReason::Terminate) => (run, LoggedOperation::Terminated(execution), "by an operator"),
            Some(StopReason::Cancel) => (RunId::of_whole(run.job), LoggedOperation::Cancelled, "cancelled"),
            None => return Ok("reclaimed".to_owned()),
        };
        let reason = self.last_reason(about, operation)?.filter(|reason| !reason.is_empty());
        Ok(reason.unwrap_or_else(|| otherwise.to_owned()))
    }

    fn last_reason(&self, about: RunId, operation: LoggedOperation) -> Result<Option<String>, BaseError> {
        let (from, to) = (Key::JobLog(about, Position::MIN), Key::JobLog(about, Position::MAX));
        for row in self.scan_back(&from, &to).take(LINES_MAX) {
            if let (_, Row::JobLog(row)) = row?
                && let JobLogKind::Operation { operation: logged, requester } = row.kind
                && logged == operation
            {
                return Ok(Some(requester.reason));
            }
        }
        Ok(None)
    }
}
