//! `JobService`: submits, reads and manages jobs. Each handler converts the request to domain types, makes
//! one call and converts the result back.

use std::sync::Arc;
use std::time::Duration;

use raftsman_calendar::{PreparedCron, normalize_expression, normalize_zone};
use raftsman_domain::{
    CronSchedule, FieldError, Identity, JobId, JobSpec, NodeGroup, OnConflict, Principal, RunId, Schedule,
    Scope, TaskId, Timestamp,
};
use raftsman_jobtracker::health::Health;
use raftsman_jobtracker::{CallerContext, Committed, JobTracker};
use raftsman_protocol::gate::{GATE_FIELDS, uses_gate_fields};
use raftsman_protocol::pb::job_service_server::JobService;
use raftsman_protocol::workflow::{step_payload_bytes, uses_workflow_fields};
use raftsman_protocol::{Reason, RpcError, parse_id, parse_job, pb, read_duration, uses_level_8_fields};
use raftsman_state_machine::query::references;
use raftsman_state_machine::schema::command::{Cancel, ClientOpen, JobRef, RequestKey, Submit};
use raftsman_state_machine::schema::level;
use raftsman_state_machine::schema::limits::{CLIENT_WINDOW, REASON_CHARS_MAX, SUBMIT_JOBS_MAX};
use raftsman_state_machine::schema::reply::{CancelReply, SubmitReply};
use raftsman_state_machine::{
    BaseError, Command, Indexes, JobState, JobView, Reply, Rows, RunState, RunView, StateMachine,
};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status};

use super::views;
use super::{listing, logs, not_found, operations, run_progress, schedule_check, trace_context, update};
use crate::common::handler_support::{
    commit_info, invalid_argument, linearize, mismatch_status, parse_job_ref, propose_command, read,
    read_rows, rejection_error, rejection_status, request_key, require_level,
};
use crate::common::pagination;

/// The maximum duration of one `Wait` call. The caller then calls again.
const WAIT_MAX: Duration = Duration::from_secs(60);
/// A job with at most this many runs is read under the state machine's lock, which blocks writers.
const FEW_RUNS: u64 = 8;

pub(crate) struct JobHandler(pub(crate) JobTracker);

impl JobService for JobHandler {
    async fn open_client(
        &self,
        request: Request<pb::OpenClientRequest>,
    ) -> Result<Response<pb::OpenClientResponse>, Status> {
        let identity = Identity::new(request.into_inner().identity).map_err(|e| invalid_argument(vec![e]))?;
        let done = propose_command(&self.0, Command::ClientOpen(ClientOpen { identity })).await?;
        let Reply::ClientOpened(client) = done.reply else { return Err(mismatch_status(&done)) };
        let window = u32::try_from(CLIENT_WINDOW).expect("the window fits in a u32");
        let client_id = client.to_string();
        let feature_level = self.0.with_state(StateMachine::feature_level);
        Ok(Response::new(pb::OpenClientResponse {
            client_id,
            window,
            committed: commit_info(&done),
            feature_level,
        }))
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
        if let Some(rejection) = result.refusal {
            return Err(RpcError::from(rejection).into());
        }
        let pb::SubmitResult { outcome, job_id, revision, unchanged, refusal: _ } = result;
        Ok(Response::new(pb::SubmitJobResponse { outcome, job_id, revision, committed, unchanged }))
    }

    async fn submit(
        &self,
        request: Request<pb::SubmitRequest>,
    ) -> Result<Response<pb::SubmitResponse>, Status> {
        super::shared_batch::check(&self.0, &request)?;
        let trace = trace_context::from_metadata(request.metadata());
        let mut request = request.into_inner();
        let key = submit_key(&mut request)?;
        request.jobs.iter_mut().for_each(|job| job.trace = job.trace.take().or_else(|| trace.clone()));
        if request.jobs.len() > SUBMIT_JOBS_MAX {
            let text = format!(
                "the request has {} jobs; at most {SUBMIT_JOBS_MAX} are allowed, so split it into \
             several requests",
                request.jobs.len()
            );
            return Err(RpcError::not_applied(Reason::RequestTooLarge, text).into());
        }
        if request.jobs.iter().any(|job| !job.secret_params.is_empty()) {
            require_level(&self.0, level::AUDIT, "secret params")?;
        }
        if request.jobs.iter().any(uses_level_8_fields) {
            require_level(&self.0, level::JOB_SETS, "a job's description, owner, tags or notify policy")?;
        }
        if request.jobs.iter().any(uses_workflow_fields) {
            require_level(
                &self.0,
                level::WORKFLOWS,
                "a job's steps, shards, labels, sticky key or may_spawn",
            )?;
        }
        if request.jobs.iter().any(uses_gate_fields) {
            require_level(&self.0, level::GATES, GATE_FIELDS)?;
        }
        let (now, by) = (self.0.now(), submitter(&self.0));
        let parsed: Vec<Result<Arc<JobSpec>, Vec<FieldError>>> = request
            .jobs
            .into_iter()
            .map(|job| {
                let spec = parse(self.existing_cron(&job).as_ref(), job, now)?;
                schedule_check::check(&self.0, &spec, now)?;
                Ok(Arc::new(with_actor(&self.0, JobSpec { submitted_by: by.clone(), ..spec })))
            })
            .collect();
        let jobs: Vec<Arc<JobSpec>> =
            parsed.iter().filter_map(|parsed| parsed.as_ref().ok().cloned()).collect();
        if jobs.is_empty() && key == RequestKey::None {
            let results = parsed.into_iter().filter_map(|parsed| parsed.err().map(rejected_job)).collect();
            return Ok(Response::new(pb::SubmitResponse { results, committed: None }));
        }
        // A job that is invalid now may have been accepted in the first attempt of this request. Only the
        // state machine knows.
        let rejected =
            (0..).zip(&parsed).filter(|(_, parsed)| parsed.is_err()).map(|(index, _)| index).collect();
        let submit = Submit { request: key, jobs, rejected };
        let done = propose_command(&self.0, Command::Submit(submit)).await?;
        let Reply::Submitted(replies) = &done.reply else { return Err(reply_error(&done)) };
        if replies.len() != parsed.len() {
            return Err(mismatch_status(&done));
        }
        let result = |(reply, parsed): (&SubmitReply, Result<_, Vec<FieldError>>)| match (reply, parsed) {
            (SubmitReply::Rejected, Err(violations)) => rejected_job(violations),
            (reply, _) => submitted(reply),
        };
        let results = replies.iter().zip(parsed).map(result).collect();
        Ok(Response::new(pb::SubmitResponse { results, committed: commit_info(&done) }))
    }

    async fn cancel(
        &self,
        request: Request<pb::CancelRequest>,
    ) -> Result<Response<pb::CancelResponse>, Status> {
        let mut request = request.into_inner();
        let reason = parse_reason(&request.reason)?;
        let key = request_key(request.idempotency.take(), "cancel", &request)?;
        let (id, task) = match request.target {
            Some(pb::cancel_request::Target::JobId(id)) => (Some(id), None),
            Some(pb::cancel_request::Target::Task(task)) => (None, Some(task)),
            None => (None, None),
        };
        let job = parse_job_ref(id, task)?;
        let done = propose_command(&self.0, Command::Cancel(Cancel { request: key, job, reason })).await?;
        let Reply::Cancelled(reply) = &done.reply else { return Err(reply_error(&done)) };
        let (outcome, job, final_state) = match reply {
            CancelReply::Cancelled(job) => (pb::CancelOutcome::Cancelled, Some(job), None),
            CancelReply::CancelRequested(job) => (pb::CancelOutcome::CancelRequested, Some(job), None),
            CancelReply::AlreadyFinished(job, final_state) => {
                (pb::CancelOutcome::AlreadyFinished, Some(job), Some(*final_state))
            }
            CancelReply::NotFound => (pb::CancelOutcome::NotFound, None, None),
        };
        Ok(Response::new(pb::CancelResponse {
            outcome: outcome.into(),
            job_id: job.map(ToString::to_string).unwrap_or_default(),
            finished_as: final_state.map_or(0, |final_state| views::final_job_state(final_state).into()),
            committed: commit_info(&done),
        }))
    }

    async fn terminate(
        &self,
        request: Request<pb::TerminateRequest>,
    ) -> Result<Response<pb::TerminateResponse>, Status> {
        operations::terminate(&self.0, request.into_inner()).await.map(Response::new)
    }

    async fn retry(&self, request: Request<pb::RetryRequest>) -> Result<Response<pb::RetryResponse>, Status> {
        operations::retry(&self.0, request.into_inner()).await.map(Response::new)
    }

    async fn dismiss_run(
        &self,
        request: Request<pb::DismissRunRequest>,
    ) -> Result<Response<pb::DismissRunResponse>, Status> {
        operations::dismiss(&self.0, request.into_inner()).await.map(Response::new)
    }

    async fn suspend(
        &self,
        request: Request<pb::SuspendRequest>,
    ) -> Result<Response<pb::SuspendResponse>, Status> {
        operations::suspend(&self.0, request.into_inner()).await.map(Response::new)
    }

    async fn resume(
        &self,
        request: Request<pb::ResumeRequest>,
    ) -> Result<Response<pb::ResumeResponse>, Status> {
        operations::resume(&self.0, request.into_inner()).await.map(Response::new)
    }

    async fn trigger(
        &self,
        request: Request<pb::TriggerRequest>,
    ) -> Result<Response<pb::TriggerResponse>, Status> {
        operations::trigger(&self.0, request.into_inner()).await.map(Response::new)
    }

    async fn delete(
        &self,
        request: Request<pb::DeleteRequest>,
    ) -> Result<Response<pb::DeleteResponse>, Status> {
        operations::delete(&self.0, request.into_inner()).await.map(Response::new)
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
        listing::list_jobs(&self.0, request).await
    }

    async fn count_jobs(
        &self,
        request: Request<pb::CountJobsRequest>,
    ) -> Result<Response<pb::CountJobsResponse>, Status> {
        listing::count_jobs(&self.0, request.into_inner()).await
    }

    async fn list_runs(
        &self,
        request: Request<pb::ListRunsRequest>,
    ) -> Result<Response<pb::ListRunsResponse>, Status> {
        let request = request.into_inner();
        let one_page = |page_size| self.runs_page(pb::ListRunsRequest { page_size, ..request.clone() });
        let fitting = |reply: &pb::ListRunsResponse| pagination::rows_that_fit(&reply.runs);
        pagination::read_size_limited(request.page_size, fitting, one_page).await.map(Response::new)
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
        let target = WaitTarget::parse(request.target)?;
        let timeout = request.timeout.map(read_duration).transpose();
        let timeout =
            timeout.map_err(|problem| invalid_argument(vec![FieldError::new("timeout", problem)]))?;
        let timeout = timeout.map_or(WAIT_MAX, Duration::from).min(WAIT_MAX);
        let deadline = tokio::time::Instant::now() + timeout;
        let scope = CallerContext::scope();
        linearize(&self.0).await?;
        loop {
            let mut changes = self.0.watch_job(target.job());
            let (found, mark) = self.read_stale(|machine| target.snapshot(machine, &scope)).await?;
            let (done, state, mut run, content_type) = found.ok_or_else(|| target.not_found(&self.0))?;
            run_progress::add(&self.0, run.as_mut());
            let response = pb::WaitResponse { done, state: state.into(), run, content_type, read: mark };
            if done {
                return Ok(Response::new(response));
            }
            tokio::select! {
                () = changes.changed() => {}
                () = tokio::time::sleep_until(deadline) => return Ok(Response::new(response)),
                () = self.0.stopping().cancelled() => {
                    return Err(RpcError::unknown(Reason::ShuttingDown, "this JobTracker is stopping").into());
                }
            }
        }
    }

    async fn get_logs(
        &self,
        request: Request<pb::GetLogsRequest>,
    ) -> Result<Response<pb::GetLogsResponse>, Status> {
        logs::get(&self.0, request.into_inner()).await
    }

    async fn search_logs(
        &self,
        request: Request<pb::SearchLogsRequest>,
    ) -> Result<Response<pb::SearchLogsResponse>, Status> {
        logs::search(&self.0, request.into_inner()).await
    }

    type TailLogsStream = ReceiverStream<Result<pb::TailLogsResponse, Status>>;

    async fn tail_logs(
        &self,
        request: Request<pb::TailLogsRequest>,
    ) -> Result<Response<Self::TailLogsStream>, Status> {
        let tail = logs::tail(&self.0, request.into_inner()).await?;
        Ok(Response::new(ReceiverStream::new(tail)))
    }
}

impl JobHandler {
    async fn job(&self, request: &pb::GetJobRequest) -> Result<pb::GetJobResponse, Status> {
        let (id, task) = match request.target.clone() {
            Some(pb::get_job_request::Target::JobId(id)) => (Some(id), None),
            Some(pb::get_job_request::Target::Task(task)) => (None, Some(task)),
            None => (None, None),
        };
        let (job, scope) = (parse_job_ref(id, task)?, CallerContext::scope());
        let has_children =
            |run: &RunView| matches!(&run.state, RunState::Active(live) if live.parent_state().is_some());
        // Most jobs have only one or two runs and take the fast path.
        let (now, late_after) = (self.0.now(), self.0.options().alarms.thresholds.cron_lateness_max);
        let fast_path = |machine: &StateMachine| match view(machine.tables(), &job, &scope)? {
            Some(view) if view.runs_created() > FEW_RUNS || view.run.as_ref().is_some_and(has_children) => {
                Ok(None)
            }
            Some(view) => {
                let may_be_ready = view.state == JobState::Ready || view.periodic.is_some();
                let busy = if may_be_ready { machine.tables().load_snapshot() } else { Default::default() };
                let indexes = |read: &mut dyn FnMut(&Indexes)| read(machine.tables().indexes());
                let health = Health::new(machine.tables(), &busy, &indexes, now, late_after);
                stored_job(machine.tables(), &health, &view).map(|job| Some(Some(job)))
            }
            None => Ok(Some(None)),
        };
        let (found, mark) = match read(&self.0, request.consistency, fast_path).await? {
            (Some(found), mark) => (found, mark),
            (None, _) => {
                let all = |rows: &Rows<'_>, busy| match view(rows, &job, &scope)? {
                    Some(view) => {
                        stored_job(rows, &self.0.health(rows, &busy, &self.0.index_reader()), &view).map(Some)
                    }
                    None => Ok(None),
                };
                read_rows(&self.0, request.consistency, |machine| machine.tables().load_snapshot(), all)
                    .await?
            }
        };
        let mut job = found.ok_or_else(|| not_found::job(&self.0, &job))?;
        run_progress::add(&self.0, job.run.as_mut());
        let in_steps = job.spec.as_ref().map_or(0, |spec| step_payload_bytes(&spec.steps));
        if request.payload_bytes_max.is_some_and(|max| job.payload_bytes as usize + in_steps > max as usize) {
            views::omit_payload(&mut job);
        }
        Ok(pb::GetJobResponse { job: Some(job), read: mark })
    }

    async fn runs_page(&self, request: pb::ListRunsRequest) -> Result<pb::ListRunsResponse, Status> {
        let (id, task) = match request.target {
            Some(pb::list_runs_request::Target::JobId(id)) => (Some(id), None),
            Some(pb::list_runs_request::Target::Task(task)) => (None, Some(task)),
            None => (None, None),
        };
        let job = parse_job_ref(id, task)?;
        let (after, limit) =
            (pagination::after::<u64>(&request.page_token)?, pagination::size(request.page_size));
        let order = pagination::order(request.newest_first);
        let scope = CallerContext::scope();
        let runs = |rows: &Rows<'_>, ()| {
            let Some(id) = resolve(rows, &job)? else { return Ok(None) };
            let Some(row) = rows.job_row(id)?.filter(|row| scope.has_job(&row.spec)) else { return Ok(None) };
            Ok(Some((row, rows.runs(id, order, after, limit)?)))
        };
        let (found, mark) = read_rows(&self.0, request.consistency, |_| (), runs).await?;
        let (row, found) = found.ok_or_else(|| not_found::job(&self.0, &job))?;
        let next_page_token = found.next.map(|number| number.to_string()).unwrap_or_default();
        let mut runs: Vec<pb::Run> = found.rows.iter().map(|run| views::run(&row.spec, run)).collect();
        runs.iter_mut().for_each(|run| run_progress::add(&self.0, Some(run)));
        Ok(pb::ListRunsResponse { runs, next_page_token, read: mark })
    }

    /// Takes the state machine's lock only for a cron job, because most submitted jobs have no schedule.
    fn existing_cron(&self, job: &pb::Job) -> Option<CronSchedule> {
        let Some(pb::job::Schedule::Cron(_)) = &job.schedule else { return None };
        self.0.with_state(|machine| stored_cron(machine.tables(), job))
    }

    async fn read_stale<T>(
        &self,
        query: impl FnOnce(&StateMachine) -> Result<T, BaseError>,
    ) -> Result<(T, Option<pb::ReadMark>), Status> {
        read(&self.0, pb::Consistency::Stale.into(), query).await
    }
}

/// Returns the stored cron schedule of the existing job with the same task id. Services resubmit their cron
/// jobs at every start.
pub(crate) fn stored_cron(rows: &Rows<'_>, job: &pb::Job) -> Option<CronSchedule> {
    let (group, task) =
        (NodeGroup::new(job.node_group.as_str()).ok()?, TaskId::new(job.task_id.as_str()).ok()?);
    let id = rows.find_job(&group, &task).ok()??;
    match &rows.job_row(id).ok()??.spec.schedule {
        Schedule::Cron(cron) => Some(cron.clone()),
        Schedule::RealTime | Schedule::TriggerTime(_) | Schedule::Repeat(_) => None,
    }
}

/// Returns the token name to record as the job's submitter. It is empty while the cluster may include a
/// release that cannot read the field.
pub(crate) fn submitter(tracker: &JobTracker) -> String {
    match CallerContext::current().map(|context| context.who) {
        Some(Principal::Token { name, .. })
            if tracker.with_state(StateMachine::feature_level) >= level::AUDIT =>
        {
            name
        }
        _ => String::new(),
    }
}

/// Adds the caller to a job that may replace another or change a gate, for the audit log.
fn with_actor(tracker: &JobTracker, mut spec: JobSpec) -> JobSpec {
    if (spec.on_conflict == OnConflict::Replace || references::declares_gates(&spec))
        && tracker.with_state(StateMachine::feature_level) >= level::EXTENSIONS
    {
        spec.extension.actor = CallerContext::current().map(|context| Box::new(context.actor()));
    }
    spec
}

/// Computes the idempotency key without the trace contexts, because a retry submits the same jobs but may
/// have a different trace.
pub(crate) fn submit_key(request: &mut pb::SubmitRequest) -> Result<RequestKey, Status> {
    let idempotency = request.idempotency.take();
    let traces: Vec<_> = request.jobs.iter_mut().map(|job| job.trace.take()).collect();
    let key = request_key(idempotency, "submit", request);
    request.jobs.iter_mut().zip(traces).for_each(|(job, trace)| job.trace = trace);
    key
}

/// Validates the free-text reason that a caller gives for an operation.
pub(crate) fn parse_reason(text: &str) -> Result<String, Status> {
    let chars = text.chars().count();
    if chars > REASON_CHARS_MAX {
        let problem = format!("has {chars} characters; at most {REASON_CHARS_MAX} are allowed");
        return Err(invalid_argument(vec![FieldError::new("reason", problem)]));
    }
    if text.chars().any(char::is_control) {
        let problem = "contains a control character; give one line of printable text";
        return Err(invalid_argument(vec![FieldError::new("reason", problem)]));
    }
    Ok(text.to_owned())
}

/// Validates a job, including its cron schedule, and converts it to its stored form. All violations are
/// reported together.
pub(crate) fn parse(
    existing: Option<&CronSchedule>,
    mut job: pb::Job,
    now: Timestamp,
) -> Result<JobSpec, Vec<FieldError>> {
    let cron = match &mut job.schedule {
        Some(pb::job::Schedule::Cron(cron)) if !cron.expression.is_empty() => {
            normalize_cron(cron, existing).and_then(|()| check_cron(cron.clone(), now))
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
pub(crate) fn normalize_cron(
    cron: &mut pb::CronSchedule,
    existing: Option<&CronSchedule>,
) -> Result<(), Vec<FieldError>> {
    let mut violations = Vec::new();
    if existing.is_none_or(|existing| existing.expression != cron.expression) {
        normalize_expression(&cron.expression)
            .map_or_else(|problem| violations.push(problem), |normalized| cron.expression = normalized);
    }
    if !cron.time_zone.is_empty() && existing.is_none_or(|existing| existing.time_zone != cron.time_zone) {
        normalize_zone(&cron.time_zone)
            .map_or_else(|problem| violations.push(problem), |normalized| cron.time_zone = normalized);
    }
    if violations.is_empty() { Ok(()) } else { Err(violations) }
}

pub(crate) fn check_cron(cron: pb::CronSchedule, now: Timestamp) -> Result<(), Vec<FieldError>> {
    let calendar = PreparedCron::new(&crate::services::calendar::schedule(cron))?.anchored_at(now);
    calendar.check_fires(now).map_err(|violations| vec![violations])
}

fn submitted(reply: &SubmitReply) -> pb::SubmitResult {
    let result = |outcome: pb::SubmitOutcome, job: &JobId, revision: u32| pb::SubmitResult {
        outcome: outcome.into(),
        job_id: job.to_string(),
        revision: revision.into(),
        refusal: None,
        unchanged: false,
    };
    match reply {
        SubmitReply::Accepted(job) => result(pb::SubmitOutcome::Accepted, job, 1),
        SubmitReply::Exists(job) => result(pb::SubmitOutcome::Exists, job, 0),
        SubmitReply::Replaced(job, revision) => result(pb::SubmitOutcome::Replaced, job, *revision),
        SubmitReply::Unchanged(job, revision) => {
            pb::SubmitResult { unchanged: true, ..result(pb::SubmitOutcome::Replaced, job, *revision) }
        }
        SubmitReply::Conflict(job) => {
            let rpc_error = RpcError::not_applied(
                Reason::JobExists,
                format!(
                    "active job {job} has the same task id; cancel it, use another task id, or submit \
             with IGNORE or REPLACE"
                ),
            );
            let rejection = Some(rpc_error.into_refusal());
            pb::SubmitResult { refusal: rejection, ..result(pb::SubmitOutcome::Refused, job, 0) }
        }
        SubmitReply::Refused(rejection) => refused_job(rejection_error(rejection)),
        SubmitReply::Rejected => {
            let text = "the job was rejected in the first attempt of this request; submit it again in a \
             new request";
            refused_job(RpcError::not_applied(Reason::InvalidArgument, text))
        }
    }
}

fn rejected_job(violations: Vec<FieldError>) -> pb::SubmitResult {
    refused_job(RpcError::invalid_fields(violations))
}

fn refused_job(error: RpcError) -> pb::SubmitResult {
    pb::SubmitResult {
        outcome: pb::SubmitOutcome::Refused.into(),
        refusal: Some(error.into_refusal()),
        ..pb::SubmitResult::default()
    }
}

/// Converts a rejection, or a reply that belongs to another command, into an error.
pub(crate) fn reply_error(done: &Committed) -> Status {
    match &done.reply {
        Reply::Rejected(rejection) => rejection_status(done, rejection),
        Reply::Done
        | Reply::ClientOpened(_)
        | Reply::Submitted(_)
        | Reply::Cancelled(_)
        | Reply::Terminating(_)
        | Reply::Retried(_)
        | Reply::FeedbackMoved(_)
        | Reply::Operation(_)
        | Reply::Updated(_)
        | Reply::Applied(_)
        | Reply::Pruned(_)
        | Reply::Changed(_)
        | Reply::Online(_)
        | Reply::Dispatched(_)
        | Reply::Completed(_)
        | Reply::Emitted(_)
        | Reply::Checkpointed(_)
        | Reply::Signalled(_)
        | Reply::Duplicate(_) => mismatch_status(done),
    }
}

fn view(rows: &Rows<'_>, job: &JobRef, scope: &Scope) -> Result<Option<JobView>, BaseError> {
    match resolve(rows, job)? {
        Some(id) => Ok(rows.job_view(id)?.filter(|view| scope.has_job(&view.row.spec))),
        None => Ok(None),
    }
}

/// Converts a job to its wire form, with the counts of its runs' final states.
fn stored_job(rows: &Rows<'_>, health: &Health<'_>, view: &JobView) -> Result<pb::StoredJob, BaseError> {
    let counts = Some(views::counts(&rows.final_state_counts(view.id)?));
    let assessment = health.assess(view.id, &view.row, view.periodic.as_deref())?;
    Ok(pb::StoredJob { counts, ..views::job_with_details(rows, health.waits(), view, &assessment)? })
}

pub(crate) fn resolve(rows: &Rows<'_>, job: &JobRef) -> Result<Option<JobId>, BaseError> {
    match job {
        JobRef::Id(id) => Ok(Some(*id)),
        JobRef::Key(group, task) => rows.find_job(group, task),
    }
}

pub(crate) enum WaitTarget {
    Job(JobId),
    Run(RunId),
}

type WaitSnapshot = (bool, pb::JobState, Option<pb::Run>, String);

impl WaitTarget {
    pub(crate) fn parse(target: Option<pb::wait_request::Target>) -> Result<WaitTarget, Status> {
        let parsed = match target {
            Some(pb::wait_request::Target::JobId(id)) => parse_id("job_id", &id).map(WaitTarget::Job),
            Some(pb::wait_request::Target::RunId(id)) => parse_id("run_id", &id).map(WaitTarget::Run),
            None => Err(FieldError::new("target", "is missing; give job_id or run_id")),
        };
        parsed.map_err(|e| invalid_argument(vec![e]))
    }

    fn job(&self) -> JobId {
        match self {
            WaitTarget::Job(job) => *job,
            WaitTarget::Run(run) => run.job,
        }
    }

    fn not_found(&self, tracker: &JobTracker) -> Status {
        match self {
            WaitTarget::Job(job) => not_found::job(tracker, &JobRef::Id(*job)),
            WaitTarget::Run(run) => not_found::run(tracker, *run),
        }
    }

    fn snapshot(&self, machine: &StateMachine, scope: &Scope) -> Result<Option<WaitSnapshot>, BaseError> {
        let Some(view) = view(machine.tables(), &JobRef::Id(self.job()), scope)? else { return Ok(None) };
        let content_type = view.row.spec.content_type.to_string();
        match self {
            WaitTarget::Job(_) => {
                let done = matches!(view.state, JobState::Ended(_));
                Ok(Some((
                    done,
                    views::job_state(view.state),
                    view.run.as_ref().map(|run| views::run(&view.row.spec, run)),
                    content_type,
                )))
            }
            WaitTarget::Run(run) => {
                let Some(run) = machine.tables().run(*run)? else { return Ok(None) };
                let done = matches!(run.state, RunState::Ended(_));
                Ok(Some((
                    done,
                    views::job_state(view.state),
                    Some(views::run(&view.row.spec, &run)),
                    content_type,
                )))
            }
        }
    }
}
