//! Halts that come from outside a workflow: from its parent, or from an operator who stops it with its cleanup steps.
//!
//! A halt cancels or blocks the steps that run on success. Unlike a cancel, it lets the other steps run.

use raftsman_domain::RunId;

use super::control::{self, Control};
use crate::ReadRows;
use crate::lifecycle::end::{self, RunEnd};
use crate::lifecycle::revision::applied_work::{self, EndedWithEdit};
use crate::schema::row::{ActiveRun, FinalState, StopReason};
use crate::schema::workflow::{Halt, WorkflowId, WorkflowRow};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

/// Halts a run that waits for its children. An earlier halt remains the recorded cause.
pub(crate) fn begin(
    change: &mut Change<'_>,
    run: RunId,
    live: ActiveRun,
    halt: Halt,
) -> Result<(), BaseError> {
    let Some(id) = live.extension.workflow else { return Ok(()) };
    let row = change.required_workflow(id)?;
    if row.halt.is_none() && live.stop.is_none() {
        change.put_workflow(id, WorkflowRow { halt: Some(halt), ..WorkflowRow::clone(&row) })?;
    }
    control::store(change, run, live)
}

/// Returns the end of a run that was halted from outside. It names a failed step, so that a failed cleanup is noticed.
pub(super) fn run_end(row: &WorkflowRow) -> RunEnd {
    let (final_state, cause) = match row.halt {
        Some(Halt::Requested) => (FinalState::Failed, "terminated with cleanup"),
        _ => (FinalState::Cancelled, "the enclosing workflow stopped"),
    };
    let failure = row.first_failed_step().map(|step| format!("; step {} failed: {}", step.name, step.error));
    RunEnd::without_result(final_state, format!("{cause}{}", failure.unwrap_or_default()))
}

/// Ends a parent whose steps have all ended.
pub(super) fn end_parent(
    change: &mut Change<'_>,
    (run, live): (RunId, &ActiveRun),
    (id, control): (WorkflowId, Control),
    mut run_end: RunEnd,
) -> Result<Option<EndedWithEdit>, BaseError> {
    let mut live = live.clone();
    if control != Control::Stop {
        // Alarms and the dead queue must treat the run like any other that was terminated or replaced.
        if change.required_workflow(id)?.halt == Some(Halt::Requested) {
            live.stop = Some(StopReason::Terminate);
        } else if run_end.final_state == FinalState::Dead && super::replacement::is_replaced(change, &live)? {
            run_end.final_state = FinalState::Failed;
        }
    }
    let edited = match change.job(run.job)? {
        Some(job)
            if applied_work::has_edited_steps(
                change,
                (run.job, job.as_ref()),
                &live,
                run_end.final_state,
            )? =>
        {
            Some(EndedWithEdit {
                job: run.job,
                suspended: job.suspended,
                details: change.suspension(run.job)?.map(Box::new),
            })
        }
        Some(_) | None => None,
    };
    end::end_run(change, run, live, run_end)?;
    Ok(edited)
}

impl Halt {
    /// Whether the cause lies outside the workflow, which therefore still succeeds if it loses no step.
    pub(super) fn is_external(&self) -> bool {
        matches!(self, Halt::Parent | Halt::Requested)
    }
}
