//! `JobService`: submits, reads and manages jobs. Each handler converts the request to domain types, makes
//! one call and converts the result back.

use std::sync::Arc;
use std::time::Duration;

use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status};

use super::edge::{
    at_level, command, committed, job_ref, linearize, mismatch, read, read_rows, refused, request_key, wrong,
};
use super::views;
use super::waits::Reasons;
use super::{acts, job_logs, lists, not_found, page, progress, trace_context, update};
use crate::calendar::{PreparedCron, typed_expression, typed_zone};
use crate::domain::{
    CronSchedule, FieldError, Identity, JobId, JobSpec, NodeGroup, OnConflict, RunId, Schedule, Scope,
    TaskId, Timestamp, Who,
};
use crate::jobtracker::{Asking, Committed, JobTracker};
use crate::machine::command::{Cancel, ClientOpen, JobRef, RequestKey, Submit};
use crate::machine::limits::{CLIENT_WINDOW, REASON_CHARS_MAX, SUBMIT_JOBS_MAX};
use crate::machine::reply::{CancelAnswer, SubmitAnswer};
use crate::machine::{BaseError, Busy, Command, JobState, JobView, Machine, Reply, Rows, RunState, level};
use crate::planted::{self, Bug};
use crate::wire::pb::job_service_server::JobService;
use crate::wire::{Fault, Reason, parse_id, parse_job, pb, read_duration};

/// The maximum duration of one `Wait` call. The caller then calls again.
const WAIT_MAX: Duration = Duration::from_secs(60);
/// A job with at most this many runs is read under the state machine's lock, which blocks writers.
const FEW_RUNS: u64 = 8;

pub(super) struct Jobs(pub(super) JobTracker);

#[tonic::async_trait]
impl JobService for Jobs {
    async fn open_client(
        &self,
        request: Request<pb::OpenClientRequest>,
    ) -> Result<Response<pb::OpenClientResponse>, Status> {
        let identity = Identity::new(request.into_inner().identity).map_err(|e| wrong(vec![e]))?;
        let done = command(&self.0, Command::ClientOpen(ClientOpen { identity })).await?;
        let Reply::ClientOpened(client) = done.reply else { return Err(mismatch(&done)) };
        let window = u32::try_from(CLIENT_WINDOW).expect("the window fits in a u32");
        let client_id = client.to_string();
        Ok(Response::new(pb::OpenClientResponse { client_id, window, committed: committed(&done) }))
    }

    async fn submit_job(
        &self,
        request: Request<pb::SubmitJobRequest>,
    ) -> Result<Response<pb::SubmitJobResponse>, Status> {
        let (metadata, extensions, pb::SubmitJobRequest { job, idempotency }) = request.into_parts();
        let request = pb::SubmitRequest { jobs: vec![job.unwrap_or_default()], idempotency };
        let request = Request::from_parts(metadata, extensions, request);
        let pb::SubmitResponse { results, committed } = self.submit(request).await?.into_inner();
        let result = results.into_iter().next().expect("every job has a result");
        if let Some(refusal) = result.refusal {
            return Err(Fault::from(refusal).into());
        }
        let pb::SubmitResult { outcome, job_id, revision, unchanged, refusal: _ } = result;
        Ok(Response::new(pb::SubmitJobResponse { outcome, job_id, revision, committed, unchanged }))
    }

    async fn submit(
        &self,
        request: Request<pb::SubmitRequest>,
    ) -> Result<Response<pb::SubmitResponse>, Status> {
        let trace = trace_context::sent(request.metadata());
        let mut request = request.into_inner();
        let key = submit_key(&mut request)?;
        request.jobs.iter_mut().for_each(|job| job.trace = job.trace.take().or_else(|| trace.clone()));
        if request.jobs.len() > SUBMIT_JOBS_MAX {
            let text = format!("the request has {} jobs; at most {SUBMIT_JOBS_MAX} are allowed, so split it into \
             several requests", request.jobs.len());
            return Err(Fault::not_applied(Reason::RequestTooLarge, text).into());
        }
        if request.jobs.iter().any(|job| !job.secret_params.is_empty()) {
            at_level(&self.0, level::AUDIT, "secret params")?;
        }
        let (now, by) = (self.0.now(), submitter(&self.0));
        let parsed: Vec<_> = request
            .jobs
            .into_iter()
            .map(|job| {
                let spec = parse(self.cron_that_it_has(&job).as_ref(), job, now);
                spec.map(|spec| Arc::new(with_actor(&self.0, JobSpec { submitted_by: by.clone(), ..spec })))
            })
            .collect();
        let jobs: Vec<Arc<JobSpec>> =
            parsed.iter().filter_map(|parsed| parsed.as_ref().ok().cloned()).collect();
        if jobs.is_empty() && key == RequestKey::None {
            let results = parsed.into_iter().filter_map(|parsed| parsed.err().map(refused_job)).collect();
            return Ok(Response::new(pb::SubmitResponse { results, committed: None }));
        }
        // A job that is invalid now may have been accepted in the first attempt of this request. Only the
        // state machine knows.
        let refused =
            (0..).zip(&parsed).filter(|(_, parsed)| parsed.is_err()).map(|(place, _)| place).collect();
        let submit = Submit { request: key, jobs, refused };
        let done = command(&self.0, Command::Submit(submit)).await?;
        let Reply::Submitted(answers) = &done.reply else { return Err(failed(&done)) };
        if answers.len() != parsed.len() {
            return Err(mismatch(&done));
        }
        let result = |(answer, parsed): (&SubmitAnswer, Result<_, Vec<FieldError>>)| match (answer, parsed) {
            (SubmitAnswer::Refused, Err(violations)) => refused_job(violations),
            (answer, _) => submitted(answer),
        };
        let results = answers.iter().zip(parsed).map(result).collect();
        Ok(Response::new(pb::SubmitResponse { results, committed: committed(&done) }))
    }

    async fn cancel(
        &self,
        request: Request<pb::CancelRequest>,
    ) -> Result<Response<pb::CancelResponse>, Status> {
        let mut request = request.into_inner();
        let reason = reason(&request.reason)?;
        let key = request_key(request.idempotency.take(), "cancel", &request)?;
        let (id, task) = match request.target {
            Some(pb::cancel_request::Target::JobId(id)) => (Some(id), None),
            Some(pb::cancel_request::Target::Task(task)) => (None, Some(task)),
            None => (None, None),
        };
        let job = job_ref(id, task)?;
        let done = command(&self.0, Command::Cancel(Cancel { request: key, job, reason })).await?;
        let Reply::Cancelled(answer) = &done.reply else { return Err(failed(&done)) };
        let (outcome, job, fate) = match answer {
            CancelAnswer::Cancelled(job) => (pb::CancelOutcome::Cancelled, Some(job), None),
            CancelAnswer::CancelRequested(job) => (pb::CancelOutcome::CancelRequested, Some(job), None),
            CancelAnswer::AlreadyFinished(job, fate) => {
                (pb::CancelOutcome::AlreadyFinished, Some(job), Some(*fate))
            }
            CancelAnswer::NotFound => (pb::CancelOutcome::NotFound, None, None),
        };
        Ok(Response::new(pb::CancelResponse {
            outcome: outcome.into(),
            job_id: job.map(ToString::to_string).unwrap_or_default(),
            finished_as: fate.map_or(0, |fate| views::fate_as_job_state(fate).into()),
            committed: committed(&done),
        }))
    }

    async fn terminate(
        &self,
        request: Request<pb::TerminateRequest>,
    ) -> Result<Response<pb::TerminateResponse>, Status> {
        acts::terminate(&self.0, request.into_inner()).await.map(Response::new)
    }

    async fn retry(&self, request: Request<pb::RetryRequest>) -> Result<Response<pb::RetryResponse>, Status> {
        acts::retry(&self.0, request.into_inner()).await.map(Response::new)
    }

    async fn dismiss_run(
        &self,
        request: Request<pb::DismissRunRequest>,
    ) -> Result<Response<pb::DismissRunResponse>, Status> {
        acts::dismiss(&self.0, request.into_inner()).await.map(Response::new)
    }

    async fn suspend(
        &self,
        request: Request<pb::SuspendRequest>,
    ) -> Result<Response<pb::SuspendResponse>, Status> {
        acts::suspend(&self.0, request.into_inner()).await.map(Response::new)
    }

    async fn resume(
        &self,
        request: Request<pb::ResumeRequest>,
    ) -> Result<Response<pb::ResumeResponse>, Status> {
        acts::resume(&self.0, request.into_inner()).await.map(Response::new)
    }

    async fn trigger(
        &self,
        request: Request<pb::TriggerRequest>,
    ) -> Result<Response<pb::TriggerResponse>, Status> {
        acts::trigger(&self.0, request.into_inner()).await.map(Response::new)
    }

    async fn delete(
        &self,
        request: Request<pb::DeleteRequest>,
    ) -> Result<Response<pb::DeleteResponse>, Status> {
        acts::delete(&self.0, request.into_inner()).await.map(Response::new)
    }

    async fn update(
        &self,
        request: Request<pb::UpdateRequest>,
    ) -> Result<Response<pb::UpdateResponse>, Status> {
        update::update(&self.0, request.into_inner()).await.map(Response::new)
    }

    async fn get_job(
        &self,
        request: Request<pb::GetJobRequest>,
    ) -> Result<Response<pb::GetJobResponse>, Status> {
        let request = request.into_inner();
        let found = self.job(&request).await?;
        let Some(wait) = request.wait else { return Ok(Response::new(found)) };
        let id = found.job.map(|job| job.job_id).unwrap_or_default();
        let wait = pb::WaitRequest { target: Some(pb::wait_request::Target::JobId(id)), timeout: Some(wait) };
        self.wait(Request::new(wait)).await?;
        self.job(&request).await.map(Response::new)
    }

    async fn list_jobs(
        &self,
        request: Request<pb::ListJobsRequest>,
    ) -> Result<Response<pb::ListJobsResponse>, Status> {
        lists::list_jobs(&self.0, request).await
    }

    async fn count_jobs(
        &self,
        request: Request<pb::CountJobsRequest>,
    ) -> Result<Response<pb::CountJobsResponse>, Status> {
        lists::count_jobs(&self.0, request.into_inner()).await
    }

    async fn list_runs(
        &self,
        request: Request<pb::ListRunsRequest>,
    ) -> Result<Response<pb::ListRunsResponse>, Status> {
        let request = request.into_inner();
        let one_page = |page_size| self.runs_page(pb::ListRunsRequest { page_size, ..request.clone() });
        let fitting = |answer: &pb::ListRunsResponse| page::fitting(&answer.runs);
        page::within_an_answer(request.page_size, fitting, one_page).await.map(Response::new)
    }

    async fn get_run(
        &self,
        request: Request<pb::GetRunRequest>,
    ) -> Result<Response<pb::GetRunResponse>, Status> {
        let pb::GetRunRequest { run_id, wait } = request.into_inner();
        let (target, timeout) =
            (Some(pb::wait_request::Target::RunId(run_id)), Some(wait.unwrap_or_default()));
        let found = self.wait(Request::new(pb::WaitRequest { target, timeout })).await?.into_inner();
        Ok(Response::new(pb::GetRunResponse { run: found.run, read: found.read }))
    }

    async fn wait(&self, request: Request<pb::WaitRequest>) -> Result<Response<pb::WaitResponse>, Status> {
        let request = request.into_inner();
        let target = WaitFor::parse(request.target)?;
        let timeout = request.timeout.map(read_duration).transpose();
        let timeout = timeout.map_err(|problem| wrong(vec![FieldError::new("timeout", problem)]))?;
        let timeout = timeout.map_or(WAIT_MAX, Duration::from).min(WAIT_MAX);
        let deadline = tokio::time::Instant::now() + timeout;
        let scope = Asking::scope();
        linearize(&self.0).await?;
        loop {
            let mut moves = self.0.job_moves(target.job());
            let (found, mark) = self.stale(|machine| target.look(machine, &scope)).await?;
            let (done, state, mut run, content_type) = found.ok_or_else(|| target.not_found(&self.0))?;
            progress::add(&self.0, run.as_mut());
            let response = pb::WaitResponse { done, state: state.into(), run, content_type, read: mark };
            if done {
                return Ok(Response::new(response));
            }
            tokio::select! {
                () = moves.moved() => {}
                () = tokio::time::sleep_until(deadline) => return Ok(Response::new(response)),
                () = self.0.stopping().cancelled() => {
                    return Err(Fault::unknown(Reason::ShuttingDown, "this JobTracker is stopping").into());
                }
            }
        }
    }

    async fn get_logs(
        &self,
        request: Request<pb::GetLogsRequest>,
    ) -> Result<Response<pb::GetLogsResponse>, Status> {
        job_logs::get(&self.0, request.into_inner()).await
    }

    async fn search_logs(
        &self,
        request: Request<pb::SearchLogsRequest>,
    ) -> Result<Response<pb::SearchLogsResponse>, Status> {
        job_logs::search(&self.0, request.into_inner()).await
    }

    type TailLogsStream = ReceiverStream<Result<pb::TailLogsResponse, Status>>;

    async fn tail_logs(
        &self,
        request: Request<pb::TailLogsRequest>,
    ) -> Result<Response<Self::TailLogsStream>, Status> {
        let tail = job_logs::tail(&self.0, request.into_inner()).await?;
        Ok(Response::new(ReceiverStream::new(tail)))
    }
}

impl Jobs {
    async fn job(&self, request: &pb::GetJobRequest) -> Result<pb::GetJobResponse, Status> {
        let (id, task) = match request.target.clone() {
            Some(pb::get_job_request::Target::JobId(id)) => (Some(id), None),
            Some(pb::get_job_request::Target::Task(task)) => (None, Some(task)),
            None => (None, None),
        };
        let (job, scope) = (job_ref(id, task)?, Asking::scope());
        // Most jobs have only one or two runs and take the fast path.
        let few = |machine: &Machine| match view(machine.tables(), &job, &scope)? {
            Some(view) if view.runs_made() > FEW_RUNS => Ok(None),
            Some(view) => {
                let is_ready = view.state == JobState::Ready;
                let busy = if is_ready { machine.tables().busy() } else { Default::default() };
                stored(machine.tables(), &busy, &view).map(|job| Some(Some(job)))
            }
            None => Ok(Some(None)),
        };
        let (found, mark) = match read(&self.0, request.consistency, few).await? {
            (Some(found), mark) => (found, mark),
            (None, _) => {
                let all = |rows: &Rows<'_>, busy| match view(rows, &job, &scope)? {
                    Some(view) => stored(rows, &busy, &view).map(Some),
                    None => Ok(None),
                };
                read_rows(&self.0, request.consistency, |machine| machine.tables().busy(), all).await?
            }
        };
        let mut job = found.ok_or_else(|| not_found::job(&self.0, &job))?;
        progress::add(&self.0, job.run.as_mut());
        Ok(pb::GetJobResponse { job: Some(job), read: mark })
    }

    async fn runs_page(&self, request: pb::ListRunsRequest) -> Result<pb::ListRunsResponse, Status> {
        let (id, task) = match request.target {
            Some(pb::list_runs_request::Target::JobId(id)) => (Some(id), None),
            Some(pb::list_runs_request::Target::Task(task)) => (None, Some(task)),
            None => (None, None),
        };
        let job = job_ref(id, task)?;
        let (after, limit) = (page::after::<u64>(&request.page_token)?, page::size(request.page_size));
        let order = page::order(request.newest_first);
        let scope = Asking::scope();
        let runs = |rows: &Rows<'_>, ()| match resolve(rows, &job)? {
            Some(id) if rows.job_row(id)?.is_some_and(|row| scope.has_job(&row.spec)) => {
                rows.runs(id, order, after, limit).map(Some)
            }
            Some(_) | None => Ok(None),
        };
        let (found, mark) = read_rows(&self.0, request.consistency, |_| (), runs).await?;
        let found = found.ok_or_else(|| not_found::job(&self.0, &job))?;
        let next_page_token = found.next.map(|number| number.to_string()).unwrap_or_default();
        let mut runs: Vec<pb::Run> = found.rows.iter().map(views::run).collect();
        runs.iter_mut().for_each(|run| progress::add(&self.0, Some(run)));
        Ok(pb::ListRunsResponse { runs, next_page_token, read: mark })
    }

    /// Returns the stored cron schedule of the existing job with the same task id. Services resubmit their
    /// cron jobs at every start.
    fn cron_that_it_has(&self, job: &pb::Job) -> Option<CronSchedule> {
        let Some(pb::job::Schedule::Cron(_)) = &job.schedule else { return None };
        let (group, task) =
            (NodeGroup::new(job.node_group.as_str()).ok()?, TaskId::new(job.task_id.as_str()).ok()?);
        let found = self.0.look(|machine| match machine.tables().find_job(&group, &task)? {
            Some(id) => machine.tables().job_row(id),
            None => Ok(None),
        });
        match &found.ok()??.spec.schedule {
            Schedule::Cron(cron) => Some(cron.clone()),
            Schedule::RealTime | Schedule::TriggerTime(_) | Schedule::Repeat(_) => None,
        }
    }

    async fn stale<T>(
        &self,
        look: impl FnOnce(&Machine) -> Result<T, BaseError>,
    ) -> Result<(T, Option<pb::ReadMark>), Status> {
        read(&self.0, pb::Consistency::Stale.into(), look).await
    }
}

/// Returns the token name to record as the job's submitter. It is empty while the cluster may include a
/// release that cannot read the field.
fn submitter(tracker: &JobTracker) -> String {
    match Asking::now().map(|asking| asking.who) {
        Some(Who::Token { name, .. }) if tracker.look(Machine::feature_level) >= level::AUDIT => name,
        _ => String::new(),
    }
}

/// Adds the caller to a job that may replace another, for the audit log.
fn with_actor(tracker: &JobTracker, mut spec: JobSpec) -> JobSpec {
    if spec.on_conflict == OnConflict::Replace && tracker.look(Machine::feature_level) >= level::EXTENSIONS {
        spec.extension.actor = Asking::now().map(|asking| Box::new(asking.actor()));
    }
    spec
}

/// Computes the idempotency key without the trace contexts, because a retry submits the same jobs but may
/// have a different trace.
pub(super) fn submit_key(request: &mut pb::SubmitRequest) -> Result<RequestKey, Status> {
    let idempotency = request.idempotency.take();
    let traces: Vec<_> = request.jobs.iter_mut().map(|job| job.trace.take()).collect();
    let key = request_key(idempotency, "submit", request);
    request.jobs.iter_mut().zip(traces).for_each(|(job, trace)| job.trace = trace);
    key
}

/// Validates the free-text reason that a caller gives for an operation.
pub(super) fn reason(given: &str) -> Result<String, Status> {
    let chars = given.chars().count();
    if chars > REASON_CHARS_MAX {
        let problem = format!("has {chars} characters; at most {REASON_CHARS_MAX} are allowed");
        return Err(wrong(vec![FieldError::new("reason", problem)]));
    }
    if given.chars().any(char::is_control) {
        let problem = "contains a control character; give one line of printable text";
        return Err(wrong(vec![FieldError::new("reason", problem)]));
    }
    Ok(given.to_owned())
}

/// Validates a job, including its cron schedule, and converts it to its stored form. All violations are
/// reported together.
pub(super) fn parse(
    has: Option<&CronSchedule>,
    mut job: pb::Job,
    now: Timestamp,
) -> Result<JobSpec, Vec<FieldError>> {
    let cron = match &mut job.schedule {
        Some(pb::job::Schedule::Cron(cron)) if !cron.expression.is_empty() => {
            spell(cron, has).and_then(|()| check_cron(cron.clone(), now))
        }
        Some(_) | None => Ok(()),
    };
    match (parse_job(job, now), cron) {
        (Ok(spec), Ok(())) => Ok(spec),
        (parsed, cron) => Err(parsed.err().into_iter().chain(cron.err()).flatten().collect()),
    }
}

/// Normalizes the cron expression and time zone to their stored form. A value that equals the job's
/// `existing` one stays unchanged, because an older release may have accepted it.
pub(super) fn spell(cron: &mut pb::CronSchedule, has: Option<&CronSchedule>) -> Result<(), Vec<FieldError>> {
    let mut wrong = Vec::new();
    if has.is_none_or(|has| has.expression != cron.expression) {
        typed_expression(&cron.expression)
            .map_or_else(|problem| wrong.push(problem), |stored| cron.expression = stored);
    }
    if !cron.time_zone.is_empty() && has.is_none_or(|has| has.time_zone != cron.time_zone) {
        typed_zone(&cron.time_zone)
            .map_or_else(|problem| wrong.push(problem), |stored| cron.time_zone = stored);
    }
    if wrong.is_empty() { Ok(()) } else { Err(wrong) }
}

pub(super) fn check_cron(cron: pb::CronSchedule, now: Timestamp) -> Result<(), Vec<FieldError>> {
    let calendar = PreparedCron::new(&super::calendar_service::schedule(cron))?.anchored_at(now);
    if planted::is(Bug::HopelessCronAccepted) {
        return Ok(());
    }
    calendar.check_fires(now).map_err(|wrong| vec![wrong])
}

fn submitted(answer: &SubmitAnswer) -> pb::SubmitResult {
    let result = |outcome: pb::SubmitOutcome, job: &JobId, revision: u32| pb::SubmitResult {
        outcome: outcome.into(),
        job_id: job.to_string(),
        revision: revision.into(),
        refusal: None,
        unchanged: false,
    };
    match answer {
        SubmitAnswer::Accepted(job) => result(pb::SubmitOutcome::Accepted, job, 1),
        SubmitAnswer::Exists(job) => result(pb::SubmitOutcome::Exists, job, 0),
        SubmitAnswer::Replaced(job, revision) => result(pb::SubmitOutcome::Replaced, job, *revision),
        SubmitAnswer::Unchanged(job, revision) => {
            pb::SubmitResult { unchanged: true, ..result(pb::SubmitOutcome::Replaced, job, *revision) }
        }
        SubmitAnswer::Conflict(job) => {
            let fault = Fault::not_applied(Reason::JobExists, format!("active job {job} has the same task id; cancel it, use another task id, or submit \
             with IGNORE or REPLACE"));
            let refusal = Some(fault.into_refusal());
            pb::SubmitResult { refusal, ..result(pb::SubmitOutcome::Refused, job, 0) }
        }
        SubmitAnswer::Refused => {
            let text = "the job was rejected in the first attempt of this request; submit it again in a \
             new request";
            let refusal = Some(Fault::not_applied(Reason::InvalidArgument, text).into_refusal());
            pb::SubmitResult {
                outcome: pb::SubmitOutcome::Refused.into(),
                refusal,
                ..pb::SubmitResult::default()
            }
        }
    }
}

fn refused_job(violations: Vec<FieldError>) -> pb::SubmitResult {
    pb::SubmitResult {
        outcome: pb::SubmitOutcome::Refused.into(),
        refusal: Some(Fault::wrong_fields(violations).into_refusal()),
        ..pb::SubmitResult::default()
    }
}

/// Converts a rejection, or a reply that belongs to another command, into an error.
pub(super) fn failed(done: &Committed) -> Status {
    match &done.reply {
        Reply::Refused(refusal) => refused(done, refusal),
        Reply::Done
        | Reply::ClientOpened(_)
        | Reply::Submitted(_)
        | Reply::Cancelled(_)
        | Reply::Terminating(_)
        | Reply::Retried(_)
        | Reply::FeedbackMoved(_)
        | Reply::Acted(_)
        | Reply::Updated(_)
        | Reply::Switched(_)
        | Reply::Online(_)
        | Reply::Dispatched(_)
        | Reply::Completed(_)
        | Reply::Again(_) => mismatch(done),
    }
}

fn view(rows: &Rows<'_>, job: &JobRef, scope: &Scope) -> Result<Option<JobView>, BaseError> {
    match resolve(rows, job)? {
        Some(id) => Ok(rows.job_view(id)?.filter(|view| scope.has_job(&view.row.spec))),
        None => Ok(None),
    }
}

/// Converts a job to its wire form, with the counts of its runs' final states.
fn stored(rows: &Rows<'_>, busy: &Busy, view: &JobView) -> Result<pb::StoredJob, BaseError> {
    let counts = Some(views::counts(&rows.fates(view.id)?));
    Ok(pb::StoredJob { counts, ..views::job(&Reasons::new(rows, busy), view)? })
}

pub(super) fn resolve(rows: &Rows<'_>, job: &JobRef) -> Result<Option<JobId>, BaseError> {
    match job {
        JobRef::Id(id) => Ok(Some(*id)),
        JobRef::Key(group, task) => rows.find_job(group, task),
    }
}

pub(super) enum WaitFor {
    Job(JobId),
    Run(RunId),
}

type Waited = (bool, pb::JobState, Option<pb::Run>, String);

impl WaitFor {
    pub(super) fn parse(target: Option<pb::wait_request::Target>) -> Result<WaitFor, Status> {
        let parsed = match target {
            Some(pb::wait_request::Target::JobId(id)) => parse_id("job_id", &id).map(WaitFor::Job),
            Some(pb::wait_request::Target::RunId(id)) => parse_id("run_id", &id).map(WaitFor::Run),
            None => Err(FieldError::new("target", "is missing; give job_id or run_id")),
        };
        parsed.map_err(|e| wrong(vec![e]))
    }

    fn job(&self) -> JobId {
        match self {
            WaitFor::Job(job) => *job,
            WaitFor::Run(run) => run.job,
        }
    }

    fn not_found(&self, tracker: &JobTracker) -> Status {
        match self {
            WaitFor::Job(job) => not_found::job(tracker, &JobRef::Id(*job)),
            WaitFor::Run(run) => not_found::run(tracker, *run),
        }
    }

    fn look(&self, machine: &Machine, scope: &Scope) -> Result<Option<Waited>, BaseError> {
        let Some(view) = view(machine.tables(), &JobRef::Id(self.job()), scope)? else { return Ok(None) };
        let content_type = view.row.spec.content_type.to_string();
        match self {
            WaitFor::Job(_) => {
                let done = matches!(view.state, JobState::Ended(_));
                Ok(Some((
                    done,
                    views::job_state(view.state),
                    view.run.as_ref().map(views::run),
                    content_type,
                )))
            }
            WaitFor::Run(run) => {
                let Some(run) = machine.tables().run(*run)? else { return Ok(None) };
                let done = matches!(run.state, RunState::Ended(_));
                Ok(Some((done, views::job_state(view.state), Some(views::run(&run)), content_type)))
            }
        }
    }
}
