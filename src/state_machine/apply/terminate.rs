//! Stops the execution of one run. The TaskTracker asks the user code to stop, waits for a grace period, and
//! then kills it. The run gets no further attempt. Later occurrences of the job are not affected.
//!
//! For a workflow, all active children are cancelled and no further step starts.

use crate::domain::ExecutionId;
use crate::state_machine::apply::common::idempotency;
use crate::state_machine::lifecycle::workflow::control;
use crate::state_machine::schema::command::Terminate;
use crate::state_machine::schema::effect::Effect;
use crate::state_machine::schema::reply::{Rejection, Reply};
use crate::state_machine::schema::row::{ActiveRun, LoggedOperation, Requester, StopReason, StoredReply};
use crate::state_machine::tables::base_store::BaseError;
use crate::state_machine::tables::transaction::Change;

pub(super) fn apply(change: &mut Change<'_>, terminate: &Terminate) -> Result<Reply, BaseError> {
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
            (None, None) => return Ok(StoredReply::Rejected(Rejection::NotExecuting(run))),
        };
        let stop = live.stop.or(Some(StopReason::Terminate));
        let why = Requester::of(&terminate.request, &terminate.reason);
        change.log_operation(run, LoggedOperation::Terminated(execution), why)?;
        control::store(change, run, ActiveRun { stop, ..ActiveRun::clone(&live) })?;
        Ok(StoredReply::Terminating(execution))
    })
}
