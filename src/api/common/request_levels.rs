//! Rejects the jobs that call a URL while the cluster would give them to the wrong workers. Older releases accept their kind
//! and their payloads like any others, so these levels are not part of [`Command::level`].

use bytes::Bytes;
use raftsman_domain::http_request::{HTTP_JOBS, V2_FIELD_NAMES, needs_v2};
use raftsman_domain::{JobSpec, Kind, Workflow};
use raftsman_jobtracker::CallerContext;
use raftsman_state_machine::schema::command::JobRef;
use raftsman_state_machine::schema::level::Rule;
use raftsman_state_machine::{BaseError, Command};
use tonic::Status;

use super::backend::Backend;
use super::handler_support::{require_level, storage_error};

const V1_LEVEL: u32 = Rule::RequestsNeedTheirOwnWorker.level();
const V2_LEVEL: u32 = Rule::RequestsNeedAWorkerOfTheirVersion.level();

pub(super) fn check(tracker: &dyn Backend, command: &Command) -> Result<(), Status> {
    if tracker.with_state(|machine| machine.feature_level()) >= V2_LEVEL {
        return Ok(());
    }
    match command {
        Command::Submit(submit) => submit.jobs.iter().try_for_each(|job| check_job(tracker, job)),
        Command::ApplyJobs(apply) => apply.jobs.iter().try_for_each(|job| check_job(tracker, &job.spec)),
        Command::Emit(emit) => emit.steps.iter().try_for_each(|steps| check_steps(tracker, steps)),
        Command::Update(update) => {
            let Some(patch) = &update.patch else { return Ok(()) };
            if patch.calls_url() {
                require_level(tracker, V1_LEVEL, HTTP_JOBS)?;
            }
            patch.extension.workflow.iter().flatten().try_for_each(|steps| check_steps(tracker, steps))?;
            check_input(tracker, &update.job, patch.kind.as_ref(), patch.payload.as_ref())
        }
        Command::TriggerWith(trigger) => {
            check_input(tracker, &trigger.operation.job, None, trigger.overrides.payload.as_ref())
        }
        _ => Ok(()),
    }
}

pub(crate) fn check_job(tracker: &dyn Backend, job: &JobSpec) -> Result<(), Status> {
    if !job.calls_url() {
        return Ok(());
    }
    require_level(tracker, V1_LEVEL, HTTP_JOBS)?;
    match require_level(tracker, V2_LEVEL, V2_FIELD_NAMES) {
        Err(too_low) if job.has_v2_request() => Err(too_low),
        Ok(()) | Err(_) => Ok(()),
    }
}

fn check_steps(tracker: &dyn Backend, steps: &Workflow) -> Result<(), Status> {
    if steps.calls_url() {
        require_level(tracker, V1_LEVEL, HTTP_JOBS)?;
    }
    if steps.has_v2_request() {
        require_level(tracker, V2_LEVEL, V2_FIELD_NAMES)?;
    }
    Ok(())
}

/// Checks a stored job with another kind or payload.
fn check_input(
    tracker: &dyn Backend,
    job: &JobRef,
    kind: Option<&Kind>,
    payload: Option<&Bytes>,
) -> Result<(), Status> {
    if kind.is_none() && payload.is_none() {
        return Ok(());
    }
    let found = tracker.with_state(|machine| -> Result<_, BaseError> {
        let Some(id) = machine.tables().resolve_job(job)? else { return Ok(None) };
        machine.tables().job_row(id)
    });
    // The error would describe a job that the caller may not read.
    let row =
        found.map_err(|error| storage_error(&error))?.filter(|row| CallerContext::scope().has_job(&row.spec));
    match row {
        Some(row)
            if kind.unwrap_or(&row.spec.kind).is_http() && needs_v2(payload.unwrap_or(&row.spec.payload)) =>
        {
            require_level(tracker, V2_LEVEL, V2_FIELD_NAMES)
        }
        Some(_) | None => Ok(()),
    }
}
