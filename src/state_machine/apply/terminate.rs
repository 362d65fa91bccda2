//! Stops the execution of one run. The TaskTracker asks the user code to stop, waits for a grace period, and
//! then kills it. The run gets no further attempt. Later occurrences of the job are not affected.
//!
//! For a workflow, all active children are cancelled and no further step starts.

mod cleanup;

use raftsman_domain::ExecutionId;

use crate::ReadRows;
use crate::apply::common::idempotency;
use crate::lifecycle::end::{self, Initiator, RunEnd};
use crate::lifecycle::requeue;
use crate::lifecycle::workflow::control;
use crate::schema::command::{ReclaimReason, Terminate};
use crate::schema::effect::Effect;
use crate::schema::reply::{Rejection, Reply};
use crate::schema::row::{ActiveRun, FinalState, LoggedOperation, Requester, StopReason, StoredReply};
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

pub(super) fn apply(change: &mut Change<'_>, terminate: &Terminate) -> Result<Reply, BaseError> {
    if terminate.cleanup { cleanup::apply(change, terminate) } else { stop_now(change, terminate) }
}

fn stop_now(change: &mut Change<'_>, terminate: &Terminate) -> Result<Reply, BaseError> {
    let run = terminate.run;
    idempotency::deduplicate(change, &terminate.request, |change| {
        let Some(live) = change.active_run(run)? else {
            let known = change.history_row(run)?.is_some() && change.job(run.job)?.is_some();
            let rejection = if known { Rejection::NotExecuting(run) } else { Rejection::UnknownRun(run) };
            return Ok(StoredReply::Rejected(rejection));
        };
        let execution = match (live.execution(), live.parent_state().and(live.extension.workflow)) {
            (Some((execution, session)), _) => {
                change.effect(Effect::Terminate { session, execution, run });
                execution
            }
            // A workflow has no execution, so the id of its steps stands in for one.
            (None, Some(workflow)) => ExecutionId(workflow.node),
            // Cancelling the job would end all of its runs, so this is how one on-demand or parked run is withdrawn.
            (None, None)
                if live.is_resumable()
                    || live.parked().is_some()
                    || change.job(run.job)?.is_some_and(|job| job.spec.is_on_demand()) =>
            {
                let why = Requester::of(&terminate.request, &terminate.reason);
                change.log_operation(run, LoggedOperation::Cancelled, why)?;
                // Withdrawing a run that never started is a cancel.
                let initiator = if live.executions > 0 { Initiator::Termination } else { Initiator::Other };
                let run_end =
                    RunEnd { initiator, ..RunEnd::without_result(FinalState::Cancelled, "cancelled") };
                end::end_run(change, run, ActiveRun::clone(&live), run_end)?;
                return Ok(StoredReply::Terminating(ExecutionId::from_u64(0)));
            }
            (None, None) => return Ok(StoredReply::Rejected(Rejection::NotExecuting(run))),
        };
        let stop = live.stop.or(Some(StopReason::Terminate));
        let why = Requester::of(&terminate.request, &terminate.reason);
        change.log_operation(run, LoggedOperation::Terminated(execution), why)?;
        control::store(change, run, ActiveRun { stop, ..ActiveRun::clone(&live) })?;
        // No TaskTracker can receive the order.
        if live.is_out_of_contact() {
            requeue::reclaim(change, run, ReclaimReason::TrackerSilent)?;
        }
        Ok(StoredReply::Terminating(execution))
    })
}
