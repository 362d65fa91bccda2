//! Terminates a run, but lets the cleanup steps of a workflow run: those with `when: always` or `when: failure`.

use raftsman_domain::ExecutionId;

use crate::ReadRows;
use crate::apply::common::idempotency;
use crate::lifecycle::workflow::halt;
use crate::schema::command::Terminate;
use crate::schema::reply::{Rejection, Reply};
use crate::schema::row::{ActiveRun, LoggedOperation, Requester, StoredReply};
use crate::schema::workflow::Halt;
use crate::tables::base_store::BaseError;
use crate::tables::transaction::Change;

pub(super) fn apply(change: &mut Change<'_>, command: &Terminate) -> Result<Reply, BaseError> {
    let run = command.run;
    let parent = change.active_run(run)?.filter(|live| live.parent_state().is_some());
    let Some((id, live)) = parent.and_then(|live| Some((live.extension.workflow?, live))) else {
        return super::stop_now(change, command);
    };
    idempotency::deduplicate(change, &command.request, |change| {
        if live.stop.is_some() {
            return Ok(StoredReply::Rejected(Rejection::Workflow(format!(
                "run {run} was already cancelled or terminated, so its cleanup steps cannot run"
            ))));
        }
        let execution = ExecutionId(id.node);
        let requester = Requester::of(&command.request, &command.reason);
        change.log_operation(run, LoggedOperation::Terminated(execution), requester)?;
        // Like a trigger, the request overrides an earlier suspension of the job.
        let despite_suspend = change.job(run.job)?.is_some_and(|job| job.suspended.is_some());
        halt::begin(change, run, ActiveRun { despite_suspend, ..ActiveRun::clone(&live) }, Halt::Requested)?;
        Ok(StoredReply::Terminating(execution))
    })
}
