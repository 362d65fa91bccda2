//! The parts of `JobService.Retry` that concern workflows: the steps to rerun or skip, and the run that a job
//! stands for.

use raftsman_domain::workflow::limits::STEPS_MAX;
use raftsman_domain::{FieldError, RunId, Scope, StepName};
use raftsman_jobtracker::{CallerContext, JobTracker};
use raftsman_protocol::pb;
use raftsman_state_machine::schema::command::{JobRef, RetryTarget};
use raftsman_state_machine::schema::row::FinalState;
use raftsman_state_machine::schema::workflow::StepChoices;
use raftsman_state_machine::{BaseError, Rows, RunState, StateMachine};
use tonic::Status;

use super::service::resolve;
use crate::common::handler_support::{invalid_argument, read};

pub(crate) fn parse_choices(request: &pb::RetryRequest) -> Result<StepChoices, Status> {
    match (parse_names("rerun_steps", &request.rerun_steps), parse_names("skip_steps", &request.skip_steps)) {
        (Ok(rerun), Ok(skip)) => Ok(StepChoices { rerun, skip }),
        (rerun, skip) => Err(invalid_argument(rerun.err().into_iter().chain(skip.err()).collect())),
    }
}

fn parse_names(field: &'static str, names: &[String]) -> Result<Vec<StepName>, FieldError> {
    if names.len() > STEPS_MAX {
        return Err(FieldError::new(
            field,
            format!("has {} entries; at most {STEPS_MAX} are allowed", names.len()),
        ));
    }
    names
        .iter()
        .map(|name| StepName::new(name).map_err(|error| FieldError::new(field, error.problem)))
        .collect()
}

/// A job normally stands for its last dead run. A run with steps or checkpoints can also be resumed after it failed or was
/// cancelled, and its steps can be rerun after it succeeded, unless an earlier run is still in the dead queue.
pub(crate) async fn resolve_target(
    tracker: &JobTracker,
    target: RetryTarget,
    names_steps: bool,
) -> Result<RetryTarget, Status> {
    let RetryTarget::LastDead(job) = &target else { return Ok(target) };
    let scope = CallerContext::scope();
    let find = |machine: &StateMachine| workflow_target(machine.tables(), job, &scope, names_steps);
    let (found, _) = read(tracker, pb::Consistency::Linearizable.into(), find).await?;
    Ok(found.unwrap_or(target))
}

pub(crate) fn workflow_target(
    rows: &Rows<'_>,
    job: &JobRef,
    scope: &Scope,
    names_steps: bool,
) -> Result<Option<RetryTarget>, BaseError> {
    let Some(id) = resolve(rows, job)? else { return Ok(None) };
    let Some(row) = rows.job_row(id)?.filter(|row| scope.has_job(&row.spec)) else { return Ok(None) };
    if row.spec.extension.parent.is_some() {
        // The state machine rejects this with an error that names the root.
        return Ok(Some(RetryTarget::Unresolved(RunId { job: id, number: 0 })));
    }
    let Some(run) = rows.newest_unskipped_run(id)? else { return Ok(None) };
    let RunState::Ended(ended) = &run.state else { return Ok(None) };
    let has_progress = run.workflow().is_some() || run.store().is_some() || ended.extension.resumes.is_some();
    let is_resumable =
        has_progress && matches!(ended.final_state, FinalState::Cancelled | FinalState::Failed);
    if !is_resumable && !names_steps {
        return Ok(None);
    }
    let newest = if is_resumable { RetryTarget::Unresolved(run.id) } else { RetryTarget::Run(run.id) };
    Ok(Some(rows.last_unresolved_run(id)?.map_or(newest, RetryTarget::Unresolved)))
}
