//! Finds out what has become of the executions whose runs ended with an unknown outcome.

use raftsman_domain::{Action, Identity, RunId, WarningCode};

use super::Plan;
use crate::ReadRows;
use crate::schema::row::HistoryRow;
use crate::schema::workflow::{ChildRow, WorkflowId};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// What is known about the lost executions of a run or a step.
#[derive(Debug, Default)]
pub(super) struct LostWork {
    pub(super) has_succeeded: bool,
    /// A run whose execution a connected TaskTracker still reports.
    executing: Option<(RunId, Identity)>,
}

impl LostWork {
    pub(super) fn add_run(
        &mut self,
        change: &Change<'_>,
        run: RunId,
        row: &HistoryRow,
    ) -> Result<(), BaseError> {
        let rows = change.rows_before();
        if !row.extension.outcome_unknown {
            return Ok(());
        }
        if rows.late_result(run, row)? == Some(Action::ExecuteSuccess) {
            self.has_succeeded = true;
            return Ok(());
        }
        if let Some(tracker) = rows.still_executing_on(run, row)? {
            self.executing = Some((run, tracker));
        }
        Ok(())
    }

    /// Adds a child of the workflow `parent`, and its descendants as long as `children_left` lasts.
    pub(super) fn add_child(
        &mut self,
        change: &Change<'_>,
        parent: WorkflowId,
        child: &ChildRow,
        children_left: &mut u32,
    ) -> Result<(), BaseError> {
        let (rows, run) = (change.rows_before(), RunId { job: child.job, number: 0 });
        let Some(row) = rows.history_row(run)?.filter(|row| row.extension.outcome_unknown) else {
            return Ok(());
        };
        self.add_run(change, run, &row)?;
        let Some(id) = child.steps_in(parent) else { return Ok(()) };
        let Some(progress) = rows.workflow(id)? else { return Ok(()) };
        for step in progress.steps.iter().filter(|step| step.succeeded < step.created) {
            let count = step.created.min(*children_left);
            *children_left -= count;
            for index in 0..count {
                if let Some(inner) = rows.child(id, step.slot, index)?.filter(|inner| !inner.has_succeeded())
                {
                    self.add_child(change, id, &inner, children_left)?;
                }
            }
        }
        Ok(())
    }

    pub(super) fn warn_if_executing(&self, plan: &mut Plan) {
        if let Some((run, tracker)) = &self.executing {
            let message =
                format!("TaskTracker {tracker} is still executing run {run}, which is at most once");
            plan.warn(WarningCode::StillExecuting, message);
        }
    }
}
