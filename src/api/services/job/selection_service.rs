//! `SelectionService`: bulk operations on jobs and runs.
//!
//! A selection is a list of ids that the caller holds, so it survives leader changes and restarts. Each
//! operation of a batch is the ordinary single-job call with its own derived request id. A retried batch
//! therefore skips the completed operations and applies the rest.

use std::time::Duration;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use raftsman_domain::{FieldError, JobId, RunId};
use raftsman_jobtracker::JobTracker;
use raftsman_protocol::pb::selection_service_server::SelectionService;
use raftsman_protocol::{Reason, RpcError, pb};
use raftsman_state_machine::planner::Plan;
use tokio::time::{Instant, sleep};
use tonic::{Request, Response, Status};

use super::service::parse_reason;
use super::{bulk_guards, operations, selection};
use crate::common::backend::Backend;
use crate::common::handler_support::{DEADLINE, invalid_argument};
use crate::common::idempotency::{IdempotencyKey, StepKey};
use crate::common::planning::{Planning, plan_field};

/// The maximum number of operations in one request.
const OPERATIONS_MAX: usize = 1_000;
/// The number of operations in flight: enough to share log entries, and few enough not to crowd out other
/// requests.
const IN_FLIGHT_MAX: usize = 256;
/// The default delay before an operation is retried.
const RETRY_DELAY: Duration = Duration::from_millis(50);

pub(crate) struct SelectionHandler(pub(crate) JobTracker);

impl SelectionService for SelectionHandler {
    async fn select_jobs(
        &self,
        request: Request<pb::SelectJobsRequest>,
    ) -> Result<Response<pb::SelectJobsResponse>, Status> {
        selection::select_jobs(&self.0, &request).await.map(Response::new)
    }

    async fn act_on_jobs(
        &self,
        request: Request<pb::ActOnJobsRequest>,
    ) -> Result<Response<pb::ActOnJobsResponse>, Status> {
        act_on_jobs(&self.0, request.into_inner()).await.map(Response::new)
    }
}

pub(crate) async fn act_on_jobs(
    tracker: &dyn Backend,
    mut request: pb::ActOnJobsRequest,
) -> Result<pb::ActOnJobsResponse, Status> {
    let action = validate(&request)?;
    if action == pb::JobAct::Dismiss {
        operations::require_dismiss_support(tracker)?;
    }
    let parsed = IdempotencyKey::of(request.idempotency.take(), "act_on_jobs", &request)?;
    let deadline = Instant::now() + DEADLINE;
    let item = |(number, id): (u32, &String)| {
        let item =
            Operation { action, id: id.clone(), reason: request.reason.clone(), step: parsed.step(number) };
        let planning = Planning::new(tracker, request.dry_run);
        async move { item.run_with_retries(&planning, deadline).await.map(|result| (result, planning.plan_at(0))) }
    };
    let operations: Vec<_> = (0..).zip(&request.ids).map(item).collect();
    let results: Vec<(OperationResult, Option<Plan>)> =
        stream::iter(operations).buffered(IN_FLIGHT_MAX).try_collect().await?;
    let (mut rejected, mut all) = (Vec::new(), Plan::default());
    for (result, plan) in results {
        rejected.extend(result.err());
        let Plan { items, warnings } = plan.unwrap_or_default();
        all.items.extend(items);
        all.warnings.extend(warnings);
    }
    let done = (request.ids.len() - rejected.len()) as u64;
    Ok(pb::ActOnJobsResponse { done, refused: rejected, plan: plan_field(all, request.dry_run, 1) })
}

/// Validates a bulk request. All violations are reported before any operation is applied.
fn validate(request: &pb::ActOnJobsRequest) -> Result<pb::JobAct, Status> {
    let action = request.act();
    let mut problems = Vec::new();
    if action == pb::JobAct::Unspecified {
        problems.push(FieldError::new(
            "act",
            "is missing or not supported by this JobTracker; give an action such as CANCEL",
        ));
    }
    if request.ids.len() > OPERATIONS_MAX {
        let problem =
            format!("has {} ids; at most {OPERATIONS_MAX} are allowed in one request", request.ids.len());
        problems.push(FieldError::new("ids", problem));
    }
    let is_of_runs = matches!(
        action,
        pb::JobAct::Terminate | pb::JobAct::Retry | pb::JobAct::Dismiss | pb::JobAct::Delete
    );
    let is_of_jobs = action != pb::JobAct::Terminate;
    let fits =
        |id: &str| is_of_jobs && id.parse::<JobId>().is_ok() || is_of_runs && id.parse::<RunId>().is_ok();
    if let Some(id) = request.ids.iter().find(|id| !fits(id)) {
        let wanted = match (is_of_jobs, is_of_runs) {
            (true, true) => "the id of a job such as 42.0, or of a run such as 42.0/3",
            (true, false) => "the id of a job, such as 42.0",
            (false, _) => "the id of a run, such as 42.0/3",
        };
        problems.push(FieldError::new("ids", format!("has {id:?}, which is not {wanted}")));
    }
    parse_reason(&request.reason)?;
    if problems.is_empty() { Ok(action) } else { Err(invalid_argument(problems)) }
}

/// The result of one operation: applied, or the reason why not.
type OperationResult = Result<(), pb::RefusedAct>;

/// One operation of a bulk request.
struct Operation {
    action: pb::JobAct,
    id: String,
    reason: String,
    step: StepKey,
}

impl Operation {
    /// Runs the operation, and retries transient errors until the deadline. A leader change therefore only
    /// delays it.
    async fn run_with_retries(
        self,
        tracker: &Planning<'_>,
        deadline: Instant,
    ) -> Result<OperationResult, Status> {
        loop {
            let rejected = |outcome: &str, message: &str| {
                Err(pb::RefusedAct { id: self.id.clone(), outcome: outcome.into(), message: message.into() })
            };
            let rpc_error = match self.call(tracker).await {
                Ok((true, _)) => return Ok(Ok(())),
                Ok((false, bulk_guards::CORRECTED)) => {
                    let message = "was corrected by a job file, which created a newer job; to run the old version, name \
                                   the run in `raftsman job retry`";
                    return Ok(rejected("ALREADY_RETRIED", message));
                }
                Ok((false, bulk_guards::BACKFILLED)) => {
                    let message = "may have been backfilled at another time since its schedule changed; dismiss the run, \
                                   or name it in `raftsman job retry`";
                    return Ok(rejected(Reason::PreconditionFailed.as_str(), message));
                }
                Ok((false, outcome)) => return Ok(rejected(outcome, describe_outcome(outcome))),
                Err(status) => RpcError::from(status),
            };
            if rpc_error.reason == Reason::JobNotFound {
                // A scoped token gets this error where other tokens get the outcome.
                return Ok(rejected("NOT_FOUND", describe_outcome("NOT_FOUND")));
            }
            let is_retryable = rpc_error.reason.is_retryable();
            if rpc_error.reason == Reason::IdempotencyMismatch || is_retryable && Instant::now() >= deadline {
                return Err(rpc_error.into());
            }
            if !is_retryable {
                return Ok(rejected(rpc_error.reason.as_str(), &rpc_error.message));
            }
            sleep(rpc_error.retry_after.unwrap_or(RETRY_DELAY)).await;
        }
    }

    /// Makes the single-job call. Returns whether the operation was applied, and the name of its outcome.
    async fn call(&self, tracker: &Planning<'_>) -> Result<(bool, &'static str), Status> {
        if matches!(self.action, pb::JobAct::Resume | pb::JobAct::Trigger)
            && let Some(outcome) = bulk_guards::skip_approval(tracker, &self.id).await?
        {
            return Ok((false, outcome));
        }
        let (id, reason, idempotency) = (self.id.clone(), self.reason.clone(), self.step.idempotency());
        macro_rules! on_job {
            ($request:ident, $target:ident, $call:expr, $prefix:literal, $done:pat) => {{
                let target = Some(pb::$target::Target::JobId(id));
                let request = pb::$request { target, reason, idempotency, ..Default::default() };
                let outcome = $call(tracker, request).await?.outcome();
                (matches!(outcome, $done), outcome_name(outcome.as_str_name(), $prefix))
            }};
        }
        Ok(match self.action {
            pb::JobAct::Cancel => {
                use pb::CancelOutcome::{CancelRequested, Cancelled};
                let target = Some(pb::cancel_request::Target::JobId(id));
                let request = pb::CancelRequest { target, reason, idempotency };
                let outcome = operations::cancel(tracker, request).await?.outcome();
                let done = matches!(outcome, Cancelled | CancelRequested);
                (done, outcome_name(outcome.as_str_name(), "CANCEL_OUTCOME_"))
            }
            pb::JobAct::Terminate => {
                let request = pb::TerminateRequest { run_id: id, reason, idempotency, cleanup: false };
                let outcome = operations::terminate(tracker, request).await?.outcome();
                let done = outcome == pb::TerminateOutcome::Requested;
                (done, outcome_name(outcome.as_str_name(), "TERMINATE_OUTCOME_"))
            }
            pb::JobAct::Retry => {
                let mut request = pb::RetryRequest { reason, idempotency, ..Default::default() };
                if id.contains('/') {
                    request.run_id = id;
                } else {
                    request.last_dead_of = Some(pb::retry_request::LastDeadOf::JobId(id));
                }
                applied_unless(bulk_guards::retry(tracker, request).await?)
            }
            pb::JobAct::Dismiss => {
                let mut request = pb::DismissRunRequest { reason, idempotency, ..Default::default() };
                if id.contains('/') {
                    request.run_id = id;
                } else {
                    request.last_dead_of = Some(pb::dismiss_run_request::LastDeadOf::JobId(id));
                }
                let outcome = operations::dismiss(tracker, request).await?.outcome();
                (
                    outcome == pb::DismissOutcome::Dismissed,
                    outcome_name(outcome.as_str_name(), "DISMISS_OUTCOME_"),
                )
            }
            pb::JobAct::Suspend => {
                use pb::SuspendOutcome::Suspended;
                on_job!(SuspendRequest, suspend_request, operations::suspend, "SUSPEND_OUTCOME_", Suspended)
            }
            pb::JobAct::Resume => {
                use pb::ResumeOutcome::Resumed;
                on_job!(ResumeRequest, resume_request, operations::resume, "RESUME_OUTCOME_", Resumed)
            }
            pb::JobAct::Trigger => {
                use pb::TriggerOutcome::Triggered;
                on_job!(TriggerRequest, trigger_request, operations::trigger, "TRIGGER_OUTCOME_", Triggered)
            }
            pb::JobAct::Delete => {
                use pb::DeleteOutcome::Deleted;
                if let Ok(run) = id.parse() {
                    let request = pb::DeleteRequest { reason, idempotency, ..Default::default() };
                    return Ok(applied_unless(bulk_guards::delete_job_of(tracker, run, request).await?));
                }
                on_job!(DeleteRequest, delete_request, operations::delete, "DELETE_OUTCOME_", Deleted)
            }
            pb::JobAct::Unspecified => unreachable!("validation rejects a missing action"),
        })
    }
}

fn applied_unless(skipped: bulk_guards::Skipped) -> (bool, &'static str) {
    (skipped.is_none(), skipped.unwrap_or_default())
}

fn outcome_name(name: &'static str, prefix: &str) -> &'static str {
    name.trim_start_matches(prefix)
}

/// Describes an outcome in which the operation had no effect, or not the intended one.
pub(super) fn describe_outcome(outcome: &str) -> &'static str {
    match outcome {
        "ALREADY_DISMISSED" => "was already dismissed",
        "ALREADY_FINISHED" => "had already finished",
        "ALREADY_READY" => "was already ready",
        "ALREADY_RETRIED" => "was already retried",
        "ALREADY_RUNNING" => "is already running",
        "ALREADY_SUSPENDED" => "was already suspended",
        "AWAITING_APPROVAL" => "waits for an approval; decide it with `raftsman job approve`",
        "CANCEL_REQUESTED" => "was already cancelled",
        "ENDED" => "has ended because it has no further runs",
        "EXECUTING" => "is running; stop its run first",
        "JOB_IS_LIVE" => "belongs to an active job; select the job itself to remove it",
        "NOT_DEAD" => "has not ended, or has no dead run; select other finished runs with `--queue finished`",
        "NOT_EXECUTING" => "is not running",
        "NOT_FOUND" => "does not exist or has expired",
        "NOT_SUSPENDED" => "was not suspended",
        _ => "was not applied",
    }
}
