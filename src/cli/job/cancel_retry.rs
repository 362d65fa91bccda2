//! `raftsman job cancel`, `terminate`, `retry` and `dismiss`. Each prints the exact outcome and maps it to an
//! exit code.

use super::super::GlobalOptions;
use super::super::common::connect::jobs;
pub(super) use super::super::common::connect::new_idempotency;
use super::super::common::failure::{CommandResult, Failure};
use super::super::common::json::{Record, enum_name, job_state, run_state, to_json};
use super::super::common::output::{Row, Shape, column};
use super::target::{RunTarget, Target};
use crate::client::{JobClient, JobRef};
use crate::protocol::pb;

/// Cancel a job and ask its running executions to stop
///
/// No further runs are dispatched. The outcome is CANCELLED if nothing was running, or
/// CANCEL_REQUESTED if an execution was asked to stop. Exits 6 if the job has already finished,
/// or 3 if it does not exist.
///
/// Examples:
///   raftsman job cancel 42.0
///   raftsman job cancel --task-id nightly -g reports
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Cancel {
    #[command(flatten)]
    target: Target,
    /// Reason to record in the job log
    #[arg(long, default_value = "")]
    reason: String,
}

/// Stop a running execution without retrying it
///
/// The execution is asked to stop, and is killed after a grace period. Given a job id, the
/// job's active run is terminated.
///
/// Example:
///   raftsman job terminate 42.0/3 --reason 'wrong input'
#[derive(Debug, clap::Args)]
#[command(visible_alias = "kill", verbatim_doc_comment)]
pub(super) struct Terminate {
    #[command(flatten)]
    target: RunTarget,
    /// Reason to record in the job log
    #[arg(long, default_value = "")]
    reason: String,
}

/// Retry a finished run as a new run of the same job
///
/// The new run keeps the original scheduled time. Given a job id, the job's last dead run is
/// retried, unless it has already been retried or dismissed.
///
/// Example:
///   raftsman job list --state dead -o id | xargs -rn1 raftsman job retry
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Retry {
    #[command(flatten)]
    target: RunTarget,
    /// Reason to record in the job log
    #[arg(long, default_value = "", hide_default_value = true)]
    reason: String,
}

/// Remove a run from the dead queue without retrying it
///
/// The run stays in the history, and its job is unchanged. Given a job id, the job's last dead
/// run is dismissed. Exits 6 if the run is not dead, or 3 if it does not exist.
///
/// Example:
///   raftsman job list --queue dead -o id | xargs -rn1 raftsman job dismiss
#[derive(Debug, clap::Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Dismiss {
    #[command(flatten)]
    target: RunTarget,
    /// Reason to record in the job log
    #[arg(long, default_value = "", hide_default_value = true)]
    reason: String,
}

/// Resolves `id` to a run id. A job id resolves to the job's active run, or otherwise to its last run.
async fn run_id(client: &JobClient, id: &str) -> Result<String, Failure> {
    if id.contains('/') {
        return Ok(id.to_owned());
    }
    let run = client.get(id).await?.run;
    run.map(|run| run.run_id).ok_or_else(|| Failure::Conflict(format!("job {id} has no run yet")))
}

fn print(
    global: &GlobalOptions,
    response: &impl Record,
    id: &str,
    outcome: &str,
    state: &str,
) -> CommandResult {
    let row = Row {
        id: id.into(),
        cells: vec![id.into(), outcome.into(), state.into()],
        json: to_json(response).with("id", id).with("outcome", outcome).with("state", state),
    };
    Ok(global.output().print(Shape::One, &[column("ID"), column("OUTCOME"), column("STATE")], &[row])?)
}

impl Cancel {
    pub(super) async fn run(self, global: &GlobalOptions) -> CommandResult {
        let client = global.connect.client().await?;
        let target = match self.target.job_ref() {
            JobRef::Id(id) => pb::cancel_request::Target::JobId(id),
            JobRef::Task { node_group, task_id } => {
                pb::cancel_request::Target::Task(pb::TaskKey { node_group, task_id })
            }
        };
        let request =
            pb::CancelRequest { target: Some(target), idempotency: new_idempotency(), reason: self.reason };
        let response = client.call(request, async |via, request| jobs(via).cancel(request).await).await?;
        let (outcome, final_state) = (response.outcome(), job_state(response.finished_as()));
        if outcome != pb::CancelOutcome::NotFound {
            print(
                global,
                &response,
                &response.job_id,
                enum_name(outcome.as_str_name(), "CANCEL_OUTCOME_"),
                final_state,
            )?;
        }
        cancel_result(outcome, &response.job_id, final_state)
    }
}

fn cancel_result(outcome: pb::CancelOutcome, job_id: &str, final_state: &str) -> CommandResult {
    match outcome {
        pb::CancelOutcome::Cancelled | pb::CancelOutcome::CancelRequested => Ok(()),
        pb::CancelOutcome::AlreadyFinished => {
            Err(Failure::Conflict(format!("job {job_id} already finished as {final_state}; nothing changed")))
        }
        pb::CancelOutcome::NotFound | pb::CancelOutcome::Unspecified => {
            Err(Failure::NotFound("job not found; search for it with `raftsman job list`".into()))
        }
    }
}

impl Terminate {
    pub(super) async fn run(self, global: &GlobalOptions) -> CommandResult {
        let client = global.connect.client().await?;
        let run_id = run_id(&client, &self.target.id(&client).await?).await?;
        let request = pb::TerminateRequest {
            run_id: run_id.clone(),
            reason: self.reason,
            idempotency: new_idempotency(),
        };
        let call = async |via, request| jobs(via).terminate(request).await;
        let response = client.call(request, call).await?;
        let outcome = response.outcome();
        print(global, &response, &run_id, enum_name(outcome.as_str_name(), "TERMINATE_OUTCOME_"), "")?;
        terminate_result(outcome, &run_id)
    }
}

fn terminate_result(outcome: pb::TerminateOutcome, run_id: &str) -> CommandResult {
    match outcome {
        pb::TerminateOutcome::Requested => Ok(()),
        pb::TerminateOutcome::NotExecuting => Err(Failure::Conflict(format!(
            "run {run_id} is not executing; use `raftsman job cancel` to cancel its job"
        ))),
        pb::TerminateOutcome::AlreadyFinished => {
            Err(Failure::Conflict(format!("run {run_id} already finished")))
        }
        pb::TerminateOutcome::NotFound | pb::TerminateOutcome::Unspecified => {
            Err(Failure::NotFound(format!("run {run_id} was not found; see `raftsman job runs`")))
        }
    }
}

impl Retry {
    pub(super) async fn run(self, global: &GlobalOptions) -> CommandResult {
        let client = global.connect.client().await?;
        let id = self.target.id(&client).await?;
        let mut request = pb::RetryRequest {
            reason: self.reason,
            idempotency: new_idempotency(),
            ..pb::RetryRequest::default()
        };
        if id.contains('/') {
            request.run_id.clone_from(&id);
        } else {
            request.last_dead_of = Some(pb::retry_request::LastDeadOf::JobId(id.clone()));
        }
        let response = client.call(request, async |via, request| jobs(via).retry(request).await).await?;
        let (outcome, state) = (response.outcome(), run_state(response.state()));
        let run = if response.run_id.is_empty() { &id } else { &response.run_id };
        print(global, &response, run, enum_name(outcome.as_str_name(), "RETRY_OUTCOME_"), state)?;
        retry_result(outcome, &id)
    }
}

fn retry_result(outcome: pb::RetryOutcome, id: &str) -> CommandResult {
    match outcome {
        pb::RetryOutcome::Accepted => Ok(()),
        pb::RetryOutcome::NotDead if id.contains('/') => {
            Err(Failure::Conflict(format!("run {id} or its job has not finished; nothing changed")))
        }
        pb::RetryOutcome::NotDead => Err(Failure::Conflict(format!(
            "job {id} has no dead run, or its last one was already retried or dismissed; `raftsman job trigger {id}` runs it now"
        ))),
        pb::RetryOutcome::NotFound | pb::RetryOutcome::Unspecified => {
            Err(Failure::NotFound(format!("{id} was not found; see `raftsman job runs`")))
        }
    }
}

impl Dismiss {
    pub(super) async fn run(self, global: &GlobalOptions) -> CommandResult {
        let client = global.connect.client().await?;
        let id = self.target.id(&client).await?;
        let mut request = pb::DismissRunRequest {
            reason: self.reason,
            idempotency: new_idempotency(),
            ..Default::default()
        };
        if id.contains('/') {
            request.run_id.clone_from(&id);
        } else {
            request.last_dead_of = Some(pb::dismiss_run_request::LastDeadOf::JobId(id.clone()));
        }
        let response =
            client.call(request, async |via, request| jobs(via).dismiss_run(request).await).await?;
        let outcome = response.outcome();
        let (run, state) = if response.run_id.is_empty() { (&id, "") } else { (&response.run_id, "DEAD") };
        print(global, &response, run, enum_name(outcome.as_str_name(), "DISMISS_OUTCOME_"), state)?;
        dismiss_result(outcome, &id)
    }
}

fn dismiss_result(outcome: pb::DismissOutcome, id: &str) -> CommandResult {
    use pb::DismissOutcome::{AlreadyDismissed, AlreadyRetried, Dismissed, NotDead, NotFound, Unspecified};
    match outcome {
        Dismissed | AlreadyDismissed | AlreadyRetried => Ok(()),
        NotDead if id.contains('/') => {
            Err(Failure::Conflict(format!("run {id} is not dead; nothing changed")))
        }
        NotDead => Err(Failure::Conflict(format!("job {id} has no recent dead run; nothing changed"))),
        NotFound | Unspecified => {
            Err(Failure::NotFound(format!("{id} was not found; see `raftsman job runs`")))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn code(outcome: CommandResult) -> u8 {
        outcome.map_or_else(|failure| failure.exit_code(), |()| 0)
    }

    #[test]
    fn each_outcome_has_its_exit_code() {
        use pb::{CancelOutcome, RetryOutcome, TerminateOutcome};
        let cancels = [
            CancelOutcome::Cancelled,
            CancelOutcome::CancelRequested,
            CancelOutcome::AlreadyFinished,
            CancelOutcome::NotFound,
        ];
        assert_eq!(cancels.map(|outcome| code(cancel_result(outcome, "42.0", "DEAD"))), [0, 0, 6, 3]);
        let terminates = [
            TerminateOutcome::Requested,
            TerminateOutcome::NotExecuting,
            TerminateOutcome::AlreadyFinished,
            TerminateOutcome::NotFound,
        ];
        assert_eq!(terminates.map(|outcome| code(terminate_result(outcome, "42.0/3"))), [0, 6, 6, 3]);
        let retries = [RetryOutcome::Accepted, RetryOutcome::NotDead, RetryOutcome::NotFound];
        assert_eq!(retries.map(|outcome| code(retry_result(outcome, "42.0/3"))), [0, 6, 3]);
    }
}
