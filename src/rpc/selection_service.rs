//! `SelectionService`: the same done to many jobs.
//!
//! A selection is a list of ids that its caller keeps, so that no leader and no JobTracker has to outlive it. Each act of a step is
//! the call for one job with a request id of its own: a step that is asked for again finds what is done, and does the rest.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use tokio::time::{Instant, sleep};
use tonic::{Request, Response, Status};

use super::asked::{Asked, Step};
use super::edge::{DEADLINE, linearize, read_rows, wrong};
use super::job_service::{Jobs, reason};
use super::{acts, bulk_guards, lists};
use crate::domain::{FieldError, JobId, RunId};
use crate::jobtracker::{Asking, JobTracker};
use crate::machine::{Entry, JobList, Machine, Order, Rows};
use crate::wire::pb::job_service_server::JobService as _;
use crate::wire::pb::selection_service_server::SelectionService;
use crate::wire::{Fault, Reason, pb};

/// Ids of one selection: some 1.5 MB, and gRPC clients take answers of 4 MiB.
const SELECTED_MAX: usize = 100_000;
/// Rows that are read together.
const PAGE: usize = 2_000;
/// Acts of one step.
const ACTS_MAX: usize = 1_000;
/// Acts under way at a time: enough to share entries of the log, and few beside what others ask for.
const TOGETHER: usize = 256;
/// How long an act waits that could not be done now.
const PAUSE: Duration = Duration::from_millis(50);

pub(super) struct Selections(pub(super) JobTracker);

#[tonic::async_trait]
impl SelectionService for Selections {
    async fn select_jobs(
        &self,
        request: Request<pb::SelectJobsRequest>,
    ) -> Result<Response<pb::SelectJobsResponse>, Status> {
        let asked = request.get_ref().filter.clone().unwrap_or_default();
        let (queue, mut filter) = lists::filter(&asked)?;
        filter.kinds = lists::kinds(&self.0, &request, &asked.kind)?;
        linearize(&self.0).await?;
        let mut list = JobList { queue, filter, order: Order::Oldest, after: None, limit: PAGE };
        let (mut taken, scope) = (BTreeSet::new(), Asking::scope());
        loop {
            let note = |machine: &Machine| machine.tables().noted(&list);
            let read = |rows: &Rows<'_>, noted| {
                let mut page = rows.list(&list, noted)?;
                page.rows.retain(|entry| scope.has_job(&entry.view.row.spec));
                Ok((page.rows.iter().map(Taken::of).collect::<Vec<_>>(), page.next))
            };
            let ((found, next), _) = read_rows(&self.0, pb::Consistency::Stale.into(), note, read).await?;
            for one in found {
                if taken.len() == SELECTED_MAX && !taken.contains(&one) {
                    return Ok(selected(&taken, true));
                }
                taken.insert(one);
            }
            if next.is_none() {
                return Ok(selected(&taken, false));
            }
            list.after = next;
        }
    }

    async fn act_on_jobs(
        &self,
        request: Request<pb::ActOnJobsRequest>,
    ) -> Result<Response<pb::ActOnJobsResponse>, Status> {
        let mut request = request.into_inner();
        let act = checked(&request)?;
        if act == pb::JobAct::Dismiss {
            acts::may_dismiss(&self.0)?;
        }
        let asked = Asked::of(request.idempotency.take(), "act_on_jobs", &request)?;
        let until = Instant::now() + DEADLINE;
        let one = |(number, id): (u32, &String)| {
            let one = One { act, id: id.clone(), reason: request.reason.clone(), step: asked.step(number) };
            async move { one.done(&self.0, until).await }
        };
        let acts: Vec<_> = (0..).zip(&request.ids).map(one).collect();
        let answers: Vec<Answer> = stream::iter(acts).buffered(TOGETHER).try_collect().await?;
        let refused: Vec<pb::RefusedAct> = answers.into_iter().filter_map(Result::err).collect();
        let done = (request.ids.len() - refused.len()) as u64;
        Ok(Response::new(pb::ActOnJobsResponse { done, refused }))
    }
}

/// What a row of a list is taken as; in the order of submits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Taken {
    Job(JobId),
    Run(RunId),
}

impl Taken {
    fn of(entry: &Entry) -> Taken {
        match &entry.view.run {
            Some(run) if entry.of_run => Taken::Run(run.id),
            Some(_) | None => Taken::Job(entry.view.id),
        }
    }
}

fn selected(taken: &BTreeSet<Taken>, more: bool) -> Response<pb::SelectJobsResponse> {
    let id = |taken: &Taken| match taken {
        Taken::Job(job) => job.to_string(),
        Taken::Run(run) => run.to_string(),
    };
    Response::new(pb::SelectJobsResponse { ids: taken.iter().map(id).collect(), more })
}

/// All that is wrong with a step is told before any of it is done.
fn checked(request: &pb::ActOnJobsRequest) -> Result<pb::JobAct, Status> {
    let act = request.act();
    let mut problems = Vec::new();
    if act == pb::JobAct::Unspecified {
        problems.push(FieldError::new("act", "is missing, or newer than this JobTracker"));
    }
    if request.ids.len() > ACTS_MAX {
        let problem = format!("has {} ids; at most {ACTS_MAX} in one request", request.ids.len());
        problems.push(FieldError::new("ids", problem));
    }
    let is_of_runs =
        matches!(act, pb::JobAct::Terminate | pb::JobAct::Retry | pb::JobAct::Dismiss | pb::JobAct::Delete);
    let is_of_jobs = act != pb::JobAct::Terminate;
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
    reason(&request.reason)?;
    if problems.is_empty() { Ok(act) } else { Err(wrong(problems)) }
}

/// Done, or why not.
type Answer = Result<(), pb::RefusedAct>;

/// One act of a step.
struct One {
    act: pb::JobAct,
    id: String,
    reason: String,
    step: Step,
}

impl One {
    /// What can be done a moment later is tried again until then; a change of the leader is a delay.
    async fn done(self, tracker: &JobTracker, until: Instant) -> Result<Answer, Status> {
        loop {
            let refused = |outcome: &str, message: &str| {
                Err(pb::RefusedAct { id: self.id.clone(), outcome: outcome.into(), message: message.into() })
            };
            let fault = match self.ask(tracker).await {
                Ok((true, _)) => return Ok(Ok(())),
                Ok((false, outcome)) => return Ok(refused(outcome, in_words(outcome))),
                Err(status) => Fault::from(status),
            };
            if fault.reason == Reason::JobNotFound {
                // A scoped token gets this error where other tokens get the outcome.
                return Ok(refused("NOT_FOUND", in_words("NOT_FOUND")));
            }
            let may_yet = fault.reason.is_retryable();
            if fault.reason == Reason::IdempotencyMismatch || may_yet && Instant::now() >= until {
                return Err(fault.into());
            }
            if !may_yet {
                return Ok(refused(fault.reason.as_str(), &fault.message));
            }
            sleep(fault.retry_after.unwrap_or(PAUSE)).await;
        }
    }

    /// The call for one job; whether it was done, and the word that it answered.
    async fn ask(&self, tracker: &JobTracker) -> Result<(bool, &'static str), Status> {
        let (id, reason, idempotency) = (self.id.clone(), self.reason.clone(), self.step.idempotency());
        macro_rules! on_job {
            ($request:ident, $target:ident, $call:expr, $prefix:literal, $done:pat) => {{
                let target = Some(pb::$target::Target::JobId(id));
                let request = pb::$request { target, reason, idempotency, ..Default::default() };
                let outcome = $call(tracker, request).await?.outcome();
                (matches!(outcome, $done), word(outcome.as_str_name(), $prefix))
            }};
        }
        Ok(match self.act {
            pb::JobAct::Cancel => {
                use pb::CancelOutcome::{CancelRequested, Cancelled};
                let target = Some(pb::cancel_request::Target::JobId(id));
                let request = Request::new(pb::CancelRequest { target, reason, idempotency });
                let outcome = Jobs(tracker.clone()).cancel(request).await?.into_inner().outcome();
                let done = matches!(outcome, Cancelled | CancelRequested);
                (done, word(outcome.as_str_name(), "CANCEL_OUTCOME_"))
            }
            pb::JobAct::Terminate => {
                let request = pb::TerminateRequest { run_id: id, reason, idempotency };
                let outcome = acts::terminate(tracker, request).await?.outcome();
                let done = outcome == pb::TerminateOutcome::Requested;
                (done, word(outcome.as_str_name(), "TERMINATE_OUTCOME_"))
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
                let outcome = acts::dismiss(tracker, request).await?.outcome();
                (outcome == pb::DismissOutcome::Dismissed, word(outcome.as_str_name(), "DISMISS_OUTCOME_"))
            }
            pb::JobAct::Suspend => {
                use pb::SuspendOutcome::Suspended;
                on_job!(SuspendRequest, suspend_request, acts::suspend, "SUSPEND_OUTCOME_", Suspended)
            }
            pb::JobAct::Resume => {
                use pb::ResumeOutcome::Resumed;
                on_job!(ResumeRequest, resume_request, acts::resume, "RESUME_OUTCOME_", Resumed)
            }
            pb::JobAct::Trigger => {
                use pb::TriggerOutcome::Triggered;
                on_job!(TriggerRequest, trigger_request, acts::trigger, "TRIGGER_OUTCOME_", Triggered)
            }
            pb::JobAct::Delete => {
                use pb::DeleteOutcome::Deleted;
                if let Ok(run) = id.parse() {
                    let request = pb::DeleteRequest { reason, idempotency, ..Default::default() };
                    return Ok(applied_unless(bulk_guards::delete_job_of(tracker, run, request).await?));
                }
                on_job!(DeleteRequest, delete_request, acts::delete, "DELETE_OUTCOME_", Deleted)
            }
            pb::JobAct::Unspecified => unreachable!("it was refused before"),
        })
    }
}

fn applied_unless(skipped: bulk_guards::Skipped) -> (bool, &'static str) {
    (skipped.is_none(), skipped.unwrap_or_default())
}

fn word(name: &'static str, prefix: &str) -> &'static str {
    name.trim_start_matches(prefix)
}

/// An outcome that changed nothing, or not what was meant.
fn in_words(outcome: &str) -> &'static str {
    match outcome {
        "ALREADY_DISMISSED" => "was already dismissed",
        "ALREADY_FINISHED" => "had ended before",
        "ALREADY_READY" => "was ready already",
        "ALREADY_RETRIED" => "was already retried",
        "ALREADY_RUNNING" => "executes already",
        "ALREADY_SUSPENDED" => "was suspended before",
        "CANCEL_REQUESTED" => "was cancelled before",
        "ENDED" => "has ended: nothing of it was left",
        "EXECUTING" => "executes: stop its run first",
        "JOB_IS_LIVE" => "belongs to a live job; select the job itself to remove it",
        "NOT_DEAD" => "has not ended, or has no dead run; select other finished runs with `--queue finished`",
        "NOT_EXECUTING" => "does not execute now",
        "NOT_FOUND" => "is not known",
        "NOT_SUSPENDED" => "was not suspended",
        _ => "was not done",
    }
}
