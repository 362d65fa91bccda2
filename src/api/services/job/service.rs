//! `JobService`: submits, reads and manages jobs. Each handler converts the request to domain types, makes
//! one call and converts the result back.

use raftsman_calendar::{PreparedCron, normalize_expression, normalize_zone};
use raftsman_domain::{
    CronSchedule, FieldError, Identity, JobSpec, NodeGroup, Principal, RunId, Schedule, Scope, TaskId,
    Timestamp,
};
use raftsman_jobtracker::health::Health;
use raftsman_jobtracker::{CallerContext, Committed, JobTracker};
use raftsman_protocol::pb::job_service_server::JobService;
use raftsman_protocol::workflow::step_payload_bytes;
use raftsman_protocol::{RpcError, parse_job, pb};
use raftsman_state_machine::schema::command::{ClientOpen, JobRef, RequestKey};
use raftsman_state_machine::schema::limits::{CLIENT_WINDOW, REASON_CHARS_MAX};
use raftsman_state_machine::{
    BaseError, Command, JobState, JobView, ReadRows, Reply, Rows, RunState, RunView, StateMachine, Tables,
};
use raftsman_storage::poll_in_place;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status};

use super::precondition::Precondition;
use super::views;
use super::{listing, logs, not_found, operations, run_progress, submit, update, waits};
use crate::common::handler_support::{
    commit_info, invalid_argument, mismatch_status, parse_job_ref, propose_command, read, read_rows,
    rejection_status, request_key,
};
use crate::common::pagination;
use crate::common::planning::Planning;
use crate::forwarding::leader_router::LeaderRouter;
use crate::forwarding::peer_calls::with_message;

/// A job with at most this many runs is read under the state machine's lock, which blocks writers.
const FEW_RUNS: u64 = 8;
/// How many backfills `GetJob` names. The protocol documents it.
const BACKFILLS_MAX: usize = 10;

pub(crate) struct JobHandler(JobTracker, LeaderRouter);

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
        let (metadata, extensions, pb::SubmitJobRequest { job, idempotency, dry_run }) = request.into_parts();
        let request = pb::SubmitRequest { jobs: vec![job.unwrap_or_default()], idempotency };
        let request = Request::from_parts(metadata, extensions, request);
        super::shared_batch::check(&self.0, &request)?;
        let pb::SubmitResponse { results, committed } =
            submit::submit(&Planning::new(&self.0, dry_run), request).await?;
        let result = results.into_iter().next().expect("every job has a result");
        if let Some(rejection) = result.refusal {
            return Err(RpcError::from(rejection).into());
        }
        Ok(Response::new(pb::SubmitJobResponse {
            outcome: result.outcome,
            job_id: result.job_id,
            revision: result.revision,
            committed,
            unchanged: result.unchanged,
            plan: result.plan,
            existing_kind: result.existing_kind,
            has_other_payload: result.has_other_payload,
            has_other_schedule: result.has_other_schedule,
        }))
    }

    async fn submit(
        &self,
        request: Request<pb::SubmitRequest>,
    ) -> Result<Response<pb::SubmitResponse>, Status> {
        super::shared_batch::check(&self.0, &request)?;
        let (planning, is_slow) = (Planning::new(&self.0, false), submit::is_slow(request.get_ref()));
        let submitting = submit::submit(&planning, request);
        let response = if is_slow { poll_in_place(Box::pin(submitting)).await } else { submitting.await };
        response.map(Response::new)
    }

    async fn cancel(
        &self,
        request: Request<pb::CancelRequest>,
    ) -> Result<Response<pb::CancelResponse>, Status> {
        operations::cancel(&Planning::new(&self.0, false), request.into_inner()).await.map(Response::new)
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
        operations::suspend(&Planning::new(&self.0, false), request.into_inner()).await.map(Response::new)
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
        let request = request.into_inner();
        let planning = Planning::new(&self.0, request.dry_run);
        if !request.if_safe {
            return operations::trigger(&planning, request).await.map(Response::new);
        }
        let precondition = self.check_trigger_is_needed(&request).await?;
        operations::trigger_if(&planning, request, precondition).await.map(Response::new)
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
        update::update(&Planning::new(&self.0, request.get_ref().dry_run), request.into_inner())
            .await
            .map(Response::new)
    }

    async fn get_job(
        &self,
        request: Request<pb::GetJobRequest>,
    ) -> Result<Response<pb::GetJobResponse>, Status> {
        let mut found = self.job(request.get_ref()).await?;
        if let Some(wait) = request.get_ref().wait {
            let id = found.job.map(|job| job.job_id).unwrap_or_default();
            let target = Some(pb::wait_request::Target::JobId(id));
            waits::wait(&self.0, pb::WaitRequest { target, timeout: Some(wait) }).await?;
            found = self.job(request.get_ref()).await?;
        }
        run_progress::add_from_leader(&self.1, &request, &mut found).await;
        Ok(Response::new(found))
    }

    async fn list_jobs(
        &self,
        request: Request<pb::ListJobsRequest>,
    ) -> Result<Response<pb::ListJobsResponse>, Status> {
        let mut page = listing::list_jobs(&self.0, &request).await?;
        run_progress::add_from_leader(&self.1, &request, &mut page).await;
        Ok(Response::new(page))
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
        let list = request.get_ref();
        let one_page = |page_size| self.runs_page(pb::ListRunsRequest { page_size, ..list.clone() });
        let fitting = |reply: &pb::ListRunsResponse| pagination::rows_that_fit(&reply.runs);
        let mut page = pagination::read_size_limited(list.page_size, fitting, one_page).await?;
        run_progress::add_from_leader(&self.1, &request, &mut page).await;
        Ok(Response::new(page))
    }

    async fn get_run(
        &self,
        request: Request<pb::GetRunRequest>,
    ) -> Result<Response<pb::GetRunResponse>, Status> {
        let pb::GetRunRequest { run_id, wait } = request.get_ref().clone();
        let (target, timeout) =
            (Some(pb::wait_request::Target::RunId(run_id)), Some(wait.unwrap_or_default()));
        let found =
            self.wait(with_message(&request, pb::WaitRequest { target, timeout })).await?.into_inner();
        Ok(Response::new(pb::GetRunResponse { run: found.run, read: found.read }))
    }

    async fn wait(&self, request: Request<pb::WaitRequest>) -> Result<Response<pb::WaitResponse>, Status> {
        let mut found = waits::wait(&self.0, request.get_ref().clone()).await?;
        run_progress::add_from_leader(&self.1, &request, &mut found).await;
        Ok(Response::new(found))
    }

    async fn wait_many(
        &self,
        request: Request<pb::WaitManyRequest>,
    ) -> Result<Response<pb::WaitManyResponse>, Status> {
        waits::wait_many(&self.0, request.into_inner()).await.map(Response::new)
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
    pub(crate) fn new(tracker: &JobTracker) -> JobHandler {
        JobHandler(tracker.clone(), LeaderRouter::of(tracker))
    }

    /// Makes the checks of `if_safe` that a plan cannot make. A missing job is left for the trigger to report.
    async fn check_trigger_is_needed(&self, request: &pb::TriggerRequest) -> Result<Precondition, Status> {
        let precondition = Precondition::parse(request.if_safe, &request.planned_run_id)?;
        let (operation, scope) = (operations::trigger_of(request.clone())?, CallerContext::scope());
        let find = |machine: &StateMachine| {
            let rows = machine.tables();
            let is_resent = rows.first_reply(&operation.request)?.is_some();
            let Some(id) = rows.resolve_job(&operation.job)?.filter(|_| !is_resent) else { return Ok(None) };
            let view = rows.job_view(id)?.filter(|view| scope.has_job(&view.row.spec));
            Ok(view.map(|view| RunId { job: id, number: view.runs_created() }))
        };
        let (Some(next), _) = read(&self.0, pb::Consistency::Linearizable.into(), find).await? else {
            return Ok(precondition);
        };
        let target = Some(pb::get_job_request::Target::JobId(next.job.to_string()));
        let job = self.job(&pb::GetJobRequest { target, ..Default::default() }).await?.job;
        match job.and_then(|job| job.obstacle_to_safe_trigger(next.number)) {
            Some(problem) => Err(super::precondition::failure(problem)),
            None => Ok(precondition.planned_before(next)),
        }
    }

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
                let indexes = |read: &mut dyn FnMut(&Tables)| read(machine.tables());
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
        let mut backfill_ids = Vec::new();
        if matches!(job.job_type(), pb::JobType::Cron | pb::JobType::Repeat)
            && let Ok(id) = job.job_id.parse()
        {
            let newest = |rows: &Rows<'_>, ()| rows.newest_backfills(id, &scope, BACKFILLS_MAX);
            let (found, _) = read_rows(&self.0, pb::Consistency::Stale.into(), |_| (), newest).await?;
            backfill_ids.extend(found.iter().map(ToString::to_string));
        }
        Ok(pb::GetJobResponse { job: Some(job), read: mark, backfill_ids })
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
            let Some(id) = rows.resolve_job(&job)? else { return Ok(None) };
            let Some(row) = rows.job(id)?.filter(|row| scope.has_job(&row.spec)) else { return Ok(None) };
            Ok(Some((row, rows.runs(id, order, after, limit)?)))
        };
        let (found, mark) = read_rows(&self.0, request.consistency, |_| (), runs).await?;
        let (row, found) = found.ok_or_else(|| not_found::job(&self.0, &job))?;
        let next_page_token = found.next.map(|number| number.to_string()).unwrap_or_default();
        let mut runs: Vec<pb::Run> = found.rows.iter().map(|run| views::run(&row.spec, run)).collect();
        runs.iter_mut().for_each(|run| run_progress::add(&self.0, Some(run)));
        Ok(pb::ListRunsResponse { runs, next_page_token, read: mark })
    }
}

/// Returns the stored cron schedule of the existing job with the same task id. Services resubmit their cron
/// jobs at every start.
pub(crate) fn stored_cron(rows: &Rows<'_>, job: &pb::Job) -> Option<CronSchedule> {
    let (group, task) =
        (NodeGroup::new(job.node_group.as_str()).ok()?, TaskId::new(job.task_id.as_str()).ok()?);
    let id = rows.find_job(&group, &task).ok()??;
    match &rows.job(id).ok()??.spec.schedule {
        Schedule::Cron(cron) => Some(cron.clone()),
        Schedule::RealTime | Schedule::TriggerTime(_) | Schedule::Repeat(_) => None,
    }
}

/// Returns the token name to record as the job's submitter.
pub(crate) fn submitter() -> String {
    match CallerContext::current().map(|context| context.who) {
        Some(Principal::Token { name, .. }) => name,
        _ => String::new(),
    }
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
        | Reply::JobsCancelled(_)
        | Reply::Changed(_)
        | Reply::Online(_)
        | Reply::Dispatched(_)
        | Reply::Completed(_)
        | Reply::Emitted(_)
        | Reply::Checkpointed(_)
        | Reply::Signalled(_)
        | Reply::Swept(_)
        | Reply::Duplicate(_) => mismatch_status(done),
    }
}

pub(super) fn view(rows: &Rows<'_>, job: &JobRef, scope: &Scope) -> Result<Option<JobView>, BaseError> {
    match rows.resolve_job(job)? {
        Some(id) => Ok(rows.job_view(id)?.filter(|view| scope.has_job(&view.row.spec))),
        None => Ok(None),
    }
}

/// Converts a job to its wire form, with the counts of its runs' final states.
fn stored_job(rows: &Rows<'_>, health: &Health<'_>, view: &JobView) -> Result<pb::StoredJob, BaseError> {
    let counts = Some(views::counts(&rows.final_state_counts(view.id)?));
    let assessment = health.assess(view.id, &view.row, view.periodic.as_deref())?;
    Ok(pb::StoredJob { counts, ..views::job_with_details(rows, health, view, &assessment)? })
}
