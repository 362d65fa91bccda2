//! The choices of `JobService.Retry`: the steps to rerun or skip, and the run that a job stands for.

use raftsman_domain::workflow::limits::STEPS_MAX;
use raftsman_domain::{FieldError, RunId, StepName, Warning};
use raftsman_jobtracker::CallerContext;
use raftsman_protocol::pb;
use raftsman_state_machine::schema::command::{JobRef, RetryTarget};
use raftsman_state_machine::schema::workflow::StepChoices;
use raftsman_state_machine::{ReadRows, StateMachine};
use tonic::Status;

use crate::common::backend::Backend;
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

/// Returns the run that the retry of a job means, with a warning if it could also mean others.
pub(crate) async fn resolve_target(
    tracker: &dyn Backend,
    target: RetryTarget,
    names_steps: bool,
) -> Result<(RetryTarget, Option<Warning>), Status> {
    let RetryTarget::LastDead(job) = &target else { return Ok((target, None)) };
    let scope = CallerContext::scope();
    let find = |machine: &StateMachine| {
        let rows = machine.tables();
        let Some(id) = rows.resolve_job(job)? else { return Ok((None, None)) };
        if rows.job(id)?.is_none_or(|row| !scope.has_job(&row.spec)) {
            return Ok((None, None));
        }
        Ok((rows.resolve_retry(id, names_steps)?, rows.ambiguous_retry(id, names_steps)?))
    };
    let ((found, warning), _) = read(tracker, pb::Consistency::Linearizable.into(), find).await?;
    Ok((found.unwrap_or(target), warning))
}

/// Returns the failed run that a job stands for in a request with `include_failed`, with a warning if dead runs remain.
/// Returns `None` if the field makes no difference.
pub(crate) async fn resolve_failed(
    tracker: &dyn Backend,
    job: &JobRef,
) -> Result<Option<(RunId, Option<Warning>)>, Status> {
    let scope = CallerContext::scope();
    let find = |machine: &StateMachine| {
        let rows = machine.tables();
        let Some(id) = rows.resolve_job(job)? else { return Ok(None) };
        if rows.job(id)?.is_none_or(|row| !scope.has_job(&row.spec)) {
            return Ok(None);
        }
        rows.resolve_failed(id)?.map(|run| Ok((run, rows.other_dead_runs(run)?))).transpose()
    };
    Ok(read(tracker, pb::Consistency::Linearizable.into(), find).await?.0)
}
