//! `raftsman job submit`, which sends one job, directly or through a FailStore, and optionally waits for it.

mod flags;
mod http_flags;
mod output;
mod request;
#[cfg(test)]
mod tests;
mod worker_check;

use std::path::Path;
use std::sync::Arc;

use raftsman_client::{JobHandle, SubmitOutcome};
use raftsman_connection::{execution_header, with_execution};
use raftsman_protocol::pb;

use super::plan::{print_plan, print_warnings};
use super::wait::Waiter;
use crate::GlobalOptions;
use crate::common::connect::{jobs, random_request_id};
use crate::common::failure::{CommandResult, Failure};
use crate::common::json::enum_name;
use crate::common::output::print_stderr;
use output::{Submitted, explain_outcome};
use worker_check::WorkerCheck;

pub(crate) use flags::{Backoff, JITTER_PERCENT_DEFAULT, Misfire, backoff, misfire};
pub(super) use flags::{Submit, name_and_value, secret_param};
pub(super) use request::read_payload;

impl Submit {
    pub(super) async fn run(self, global: &GlobalOptions) -> CommandResult {
        with_execution(enclosing_execution(), Box::pin(self.submit(global))).await
    }

    async fn submit(mut self, global: &GlobalOptions) -> CommandResult {
        let payload = self.take_payload()?;
        let waiter = self.wait.then_some(Waiter { global, timeout: self.wait_timeout, raw: self.raw });
        let (fail_store, preview) = (self.fail_store.take(), self.preview);
        let request_id = self.request_id.clone().unwrap_or_else(random_request_id);
        let accepts_existing = self.on_conflict.is_some();
        let job = self.into_job(payload)?;
        if let Some(directory) = fail_store {
            return submit_or_save(global, job, &directory, waiter).await;
        }
        let (task_id, schedule) = (job.task_id.clone(), job.schedule.clone());

        let client = global.connect.client().await?;
        let idempotency = Some(pb::Idempotency { request_id, ..Default::default() });
        if preview.dry_run {
            let request = pb::SubmitJobRequest { job: Some(job), idempotency, dry_run: true };
            let response =
                client.call(request, async |via, request| jobs(via).submit_job(request).await).await?;
            explain_outcome(
                &response.job_id,
                &task_id,
                schedule.as_ref(),
                enum_name(response.outcome().as_str_name(), "SUBMIT_OUTCOME_"),
            );
            return print_plan(global, response.plan.as_ref());
        }
        let workers = WorkerCheck::of(&job);
        let kind = job.kind.clone();
        let request = pb::SubmitRequest { jobs: vec![job], idempotency };
        let submit = client.call(request, async |via, request| jobs(via).submit(request).await);
        let is_stored = |response: &pb::SubmitResponse| {
            use pb::SubmitOutcome::{Accepted, Replaced};
            response.results.iter().any(|result| matches!(result.outcome(), Accepted | Replaced))
        };
        let response = workers.during(&client, submit, is_stored).await?;
        let committed = response.committed.unwrap_or_default();
        let result = response.results.into_iter().next().unwrap_or_default();
        if let Some(rejection) = result.refusal {
            return Err(parse_error(rejection));
        }
        check_existing(&result, &task_id, &kind, accepts_existing)?;
        print_warnings(result.plan.as_ref());
        let outcome = enum_name(result.outcome().as_str_name(), "SUBMIT_OUTCOME_");
        explain_outcome(&result.job_id, &task_id, schedule.as_ref(), outcome);
        if let Some(waiter) = waiter {
            print_stderr(format!("job {} {}, waiting", result.job_id, outcome.to_lowercase()));
            return waiter.wait_for(&client, &result.job_id).await;
        }
        let submitted = Submitted {
            job_id: &result.job_id,
            task_id: &task_id,
            outcome,
            revision: result.revision,
            unchanged: result.unchanged,
            log_index: committed.log_index,
            replayed: committed.replayed,
        };
        submitted.print(global)
    }
}

/// Fails if the task id belongs to other work, whose result would pass for that of the submitted job.
fn check_existing(
    result: &pb::SubmitResult,
    task_id: &str,
    kind: &str,
    accepts_existing: bool,
) -> CommandResult {
    let accept = ", or with `--on-conflict ignore` to accept that job";
    let (difference, remedy) = if !result.existing_kind.is_empty() && result.existing_kind != kind {
        (format!("the kind {}", result.existing_kind), "")
    } else if result.has_other_payload && !accepts_existing {
        ("another payload".to_owned(), accept)
    } else if result.has_other_schedule && !accepts_existing {
        ("another schedule".to_owned(), accept)
    } else {
        return Ok(());
    };
    Err(Failure::Conflict(format!(
        "nothing was submitted, because active job {} has the task id {task_id} and {difference}; submit with another task \
         id, or with `--on-conflict replace`{remedy}",
        result.job_id
    )))
}

/// Returns the header of the shell job that runs this command, if there is one.
fn enclosing_execution() -> Option<Arc<str>> {
    let [token, group, identity] = ["RAFTSMAN_FENCING_TOKEN", "RAFTSMAN_NODE_GROUP", "RAFTSMAN_TASKTRACKER"]
        .map(|name| std::env::var(name).ok());
    Some(execution_header(token?.parse().ok()?, &group?, &identity?))
}

/// Submits through a FailStore: the job is sent after any previously saved jobs, and is saved if no
/// JobTracker responds.
async fn submit_or_save(
    global: &GlobalOptions,
    job: pb::Job,
    directory: &Path,
    waiter: Option<Waiter<'_>>,
) -> CommandResult {
    let (task_id, schedule) = (job.task_id.clone(), job.schedule.clone());
    let client = global.connect.client_with_fail_store(directory)?;
    let is_stored =
        |job: &JobHandle| matches!(job.outcome(), SubmitOutcome::Accepted | SubmitOutcome::Replaced);
    let workers = WorkerCheck::of(&job);
    let job = workers.during(&client, client.submit_job(job).into_future(), is_stored).await?;
    let outcome = match job.outcome() {
        SubmitOutcome::Accepted => "ACCEPTED",
        SubmitOutcome::Exists => "EXISTS",
        SubmitOutcome::Replaced => "REPLACED",
        SubmitOutcome::SavedLocally => "SAVED_LOCALLY",
    };
    explain_outcome(job.id(), &task_id, schedule.as_ref(), outcome);
    let saved = job.outcome() == SubmitOutcome::SavedLocally;
    if let Some(waiter) = waiter.filter(|_| !saved) {
        print_stderr(format!("job {} {}, waiting", job.id(), outcome.to_lowercase()));
        return waiter.wait_for(&client, job.id()).await;
    }
    let (revision, log_index, replayed) = (job.revision(), job.log_index(), job.replayed());
    Submitted {
        job_id: job.id(),
        task_id: &task_id,
        outcome,
        revision,
        unchanged: job.unchanged(),
        log_index,
        replayed,
    }
    .print(global)?;
    if !saved {
        return Ok(());
    }
    let shown = directory.display();
    print_stderr(format!(
        "the cluster is unreachable or busy, so the job was saved in {shown}; the next submit \
         with this FailStore, or `raftsman fail-store replay {shown}`, will send it"
    ));
    Err(Failure::SavedLocally)
}

/// Converts the rejection of the batch's only job into the command's failure.
fn parse_error(rejection: pb::Refusal) -> Failure {
    use raftsman_client::ClientError;
    use raftsman_domain::FieldError;
    use raftsman_protocol::{Reason, RpcError};
    let reason = Reason::from_wire(&rejection.reason).unwrap_or(Reason::Internal);
    let violations =
        rejection.violations.into_iter().map(|violation| FieldError::new(violation.field, violation.problem));
    let rpc_error =
        RpcError { violations: violations.collect(), ..RpcError::not_applied(reason, rejection.message) };
    ClientError::Refused(rpc_error).into()
}
