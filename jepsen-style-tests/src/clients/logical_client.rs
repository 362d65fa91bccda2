//! A logical client, which performs one operation at a time. It tries one JobTracker after another with the
//! same request id until it gets a response or its timeout expires. Like any real client, it sees only a
//! result, a definite rejection, or no response.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use fastrand::Rng;
use raftsman::protocol::pb::job_service_client::JobServiceClient;
use raftsman::protocol::{Certainty, LOG_INDEX_TRAILER, Reason, RpcError, pb};
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use tonic::{Request, Response, Status};

use crate::clients::job_actions::{ActionKind, ActionOutcome};
use crate::cluster::access::{Channel, Route};
use crate::generator::spec::GROUP;
use crate::generator::spec::to_json;
use crate::history::format::{Event, EventKind};
use crate::history::recorder::Recorder;
use crate::history::responses;

/// The timeout of one attempt.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(1);
/// The timeout of all attempts of one operation.
const OPERATION_TIMEOUT: Duration = Duration::from_secs(5);
/// One operation in this many is abandoned after its first attempt, so that some outcomes stay unknown.
const GIVES_UP_ONE_IN: u32 = 4;
const RETRY_DELAY: Duration = Duration::from_millis(50);
/// The size limit for a response. The largest response is a page of jobs.
const MESSAGE_BYTES_MAX: usize = 64 << 20;

/// The state that all clients of a test run share.
#[derive(Debug)]
pub(crate) struct SharedClientState {
    pub(crate) history: Recorder,
    processes: AtomicU64,
    requests: AtomicU64,
    /// The number of acknowledged operations.
    pub(crate) acknowledged: AtomicU64,
    pub(crate) rejected: AtomicU64,
    pub(crate) unknown: AtomicU64,
    /// The number of acknowledged operations that were writes.
    pub(crate) changes: AtomicU64,
    /// The number of requests that were resent because their client was killed while they were in flight.
    pub(crate) resent: AtomicU64,
    /// The number of calls that failed because of their token, although every client has a sufficient one.
    pub(crate) denied: AtomicU64,
}

impl SharedClientState {
    pub(crate) fn new(history: Recorder) -> SharedClientState {
        let [processes, requests, acknowledged, rejected, unknown, changes, resent, denied] =
            [0; 8].map(AtomicU64::new);
        SharedClientState {
            history,
            processes,
            requests,
            acknowledged,
            rejected,
            unknown,
            changes,
            resent,
            denied,
        }
    }

    /// Adds an event that a client in another process has recorded. The checker sorts the history by time.
    pub(crate) fn add(&self, event: &Event) {
        self.history.append(|_| event);
        let counter = match event.kind {
            EventKind::Invoke => return,
            EventKind::Ok => &self.acknowledged,
            EventKind::Fail => &self.rejected,
            EventKind::Info => &self.unknown,
        };
        counter.fetch_add(1, Ordering::Relaxed);
        self.changes.fetch_add(u64::from(event.kind == EventKind::Ok && event.f != "get"), Ordering::Relaxed);
    }
}

/// A JobTracker that a client can call, and the gRPC channel to it.
#[derive(Clone, Debug)]
pub(crate) struct NodeChannel {
    route: Route,
    channel: Channel,
}

impl NodeChannel {
    pub(crate) fn new(route: Route) -> NodeChannel {
        NodeChannel { channel: route.channel(), route }
    }

    /// Opens the connection with a read that the history does not record.
    pub(crate) async fn connect(&self) {
        let request = pb::ListJobsRequest {
            node_group: GROUP.into(),
            page_size: 1,
            consistency: pb::Consistency::Stale.into(),
            ..pb::ListJobsRequest::default()
        };
        // After a failure, the first recorded call connects.
        let _ = timeout(ATTEMPT_TIMEOUT, jobs(self.channel.clone()).list_jobs(request)).await;
    }
}

/// Reports whether a nemesis has currently killed the clients of a host.
pub(crate) type KillSignal = watch::Receiver<bool>;

#[derive(Debug)]
pub(crate) struct Client {
    shared: Arc<SharedClientState>,
    endpoints: Vec<NodeChannel>,
    pub(crate) rng: Rng,
    process: u64,
    name: String,
    kill_signal: Option<KillSignal>,
    /// If true, the client never retries a call.
    without_retries: bool,
    attempt_timeout: Duration,
}

/// The outcome of the calls for one operation.
#[derive(Clone, Debug)]
pub(crate) enum CallOutcome<T> {
    Acknowledged {
        node: String,
        response: T,
    },
    /// The operation was definitely not applied.
    Rejected(RpcError),
    Unknown(RpcError),
}

/// The description of an operation in the history.
struct OperationInfo<'a> {
    f: &'a str,
    job: Option<&'a str>,
    v: Value,
    reads: bool,
}

impl Client {
    pub(crate) fn new(
        shared: Arc<SharedClientState>,
        name: String,
        endpoints: Vec<NodeChannel>,
        rng: Rng,
    ) -> Client {
        let process = shared.processes.fetch_add(1, Ordering::Relaxed);
        Client {
            shared,
            endpoints,
            rng,
            process,
            name,
            kill_signal: None,
            without_retries: false,
            attempt_timeout: ATTEMPT_TIMEOUT,
        }
    }

    /// Lets a nemesis kill this client. Its replacement opens new connections and inherits only the id of the
    /// request in flight, like an application that stores the id before it calls.
    pub(crate) fn with_kill_signal(self, kill_signal: KillSignal) -> Client {
        Client { kill_signal: Some(kill_signal), ..self }
    }

    /// Disables retries.
    pub(crate) fn without_retries(self) -> Client {
        Client { without_retries: true, ..self }
    }

    /// Gives each attempt of [`Client::submit`] more time. Other requests still carry the normal deadline.
    pub(crate) fn with_submit_timeout(self, attempt_timeout: Duration) -> Client {
        Client { attempt_timeout, ..self }
    }

    /// Creates a client that calls only this JobTracker.
    pub(crate) fn only(shared: Arc<SharedClientState>, name: String, endpoint: NodeChannel) -> Client {
        Client::new(shared, name, vec![endpoint], Rng::with_seed(0))
    }

    pub(crate) async fn submit(&mut self, job: pb::Job) -> CallOutcome<pb::SubmitResponse> {
        let task_id = job.task_id.clone();
        let op = OperationInfo {
            f: "submit",
            job: Some(&task_id),
            v: json!({ "spec": to_json(&job) }),
            reads: false,
        };
        let encode = |response: &pb::SubmitResponse| {
            let result = response.results.first().map_or(Value::Null, responses::submitted);
            written(json!({ "answer": result }), response.committed.as_ref())
        };
        let attempt_timeout = self.attempt_timeout;
        self.call(op, encode, |channel, idempotency| {
            let mut request = Request::new(pb::SubmitRequest { jobs: vec![job.clone()], idempotency });
            request.set_timeout(attempt_timeout);
            async move { jobs(channel).submit(request).await }
        })
        .await
    }

    pub(crate) async fn submit_batch(&mut self, batch: Vec<pb::Job>) -> CallOutcome<pb::SubmitResponse> {
        let specs: Vec<Value> = batch.iter().map(to_json).collect();
        let op = OperationInfo { f: "submit_batch", job: None, v: json!({ "specs": specs }), reads: false };
        let encode = |response: &pb::SubmitResponse| {
            let results: Vec<Value> = response.results.iter().map(responses::submitted).collect();
            written(json!({ "answers": results }), response.committed.as_ref())
        };
        self.call(op, encode, |channel, idempotency| {
            let request = pb::SubmitRequest { jobs: batch.clone(), idempotency };
            async move { jobs(channel).submit(timed(request)).await }
        })
        .await
    }

    pub(crate) async fn cancel(&mut self, task: JobHandle) -> CallOutcome<pb::CancelResponse> {
        let target = match &task.job_id {
            Some(id) => pb::cancel_request::Target::JobId(id.clone()),
            None => pb::cancel_request::Target::Task(task.key()),
        };
        let op = OperationInfo { f: "cancel", job: Some(&task.task_id), v: task.to_json(), reads: false };
        let encode = |response: &pb::CancelResponse| {
            written(json!({ "answer": responses::cancelled(response) }), response.committed.as_ref())
        };
        self.call(op, encode, |channel, idempotency| {
            let request =
                pb::CancelRequest { target: Some(target.clone()), idempotency, reason: String::new() };
            async move { jobs(channel).cancel(timed(request)).await }
        })
        .await
    }

    pub(crate) async fn terminate(
        &mut self,
        task_id: &str,
        run_id: &str,
    ) -> CallOutcome<pb::TerminateResponse> {
        let op =
            OperationInfo { f: "terminate", job: Some(task_id), v: json!({ "run": run_id }), reads: false };
        let encode = |response: &pb::TerminateResponse| {
            written(json!({ "answer": responses::terminated(response) }), response.committed.as_ref())
        };
        self.call(op, encode, |channel, idempotency| {
            let request = pb::TerminateRequest {
                run_id: run_id.into(),
                reason: "the harness".into(),
                idempotency,
                cleanup: false,
            };
            async move { jobs(channel).terminate(timed(request)).await }
        })
        .await
    }

    pub(crate) async fn retry(&mut self, task_id: &str, run_id: &str) -> CallOutcome<pb::RetryResponse> {
        let op = OperationInfo { f: "retry", job: Some(task_id), v: json!({ "run": run_id }), reads: false };
        let encode = |response: &pb::RetryResponse| {
            written(json!({ "answer": responses::retried(response) }), response.committed.as_ref())
        };
        self.call(op, encode, |channel, idempotency| {
            let request = pb::RetryRequest { run_id: run_id.into(), idempotency, ..Default::default() };
            async move { jobs(channel).retry(timed(request)).await }
        })
        .await
    }

    /// Suspends, resumes, triggers or deletes a job.
    pub(crate) async fn act(&mut self, act: ActionKind, task: JobHandle) -> CallOutcome<Value> {
        let op = OperationInfo { f: act.name(), job: Some(&task.task_id), v: task.to_json(), reads: false };
        let encode = |response: &ActionOutcome| {
            written(json!({ "answer": response.result }), response.committed.as_ref())
        };
        let ended = self
            .call(op, encode, |channel, idempotency| {
                let task = task.clone();
                async move { act.call(&mut jobs(channel), &task, idempotency).await.map(Response::new) }
            })
            .await;
        match ended {
            CallOutcome::Acknowledged { node, response } => {
                CallOutcome::Acknowledged { node, response: response.result }
            }
            CallOutcome::Rejected(error) => CallOutcome::Rejected(error),
            CallOutcome::Unknown(error) => CallOutcome::Unknown(error),
        }
    }

    /// Performs a linearizable read of one job. The result is `None` if the job does not exist.
    pub(crate) async fn get(&mut self, task: JobHandle) -> CallOutcome<Option<pb::StoredJob>> {
        let target = match &task.job_id {
            Some(id) => pb::get_job_request::Target::JobId(id.clone()),
            None => pb::get_job_request::Target::Task(task.key()),
        };
        let request = pb::GetJobRequest { target: Some(target), ..pb::GetJobRequest::default() };
        let op = OperationInfo { f: "get", job: Some(&task.task_id), v: task.to_json(), reads: true };
        let encode = |response: &pb::GetJobResponse| {
            let v = json!({ "job": response.job.as_ref().map(responses::job) });
            (v, None, response.read.as_ref().map(|read| read.read_index))
        };
        let ended = self
            .call(op, encode, |channel, _| {
                let request = request.clone();
                async move {
                    match jobs(channel).get_job(timed(request)).await {
                        // A read that finds no job has succeeded too.
                        Err(status) if is_not_found(&status) => {
                            Ok(Response::new(pb::GetJobResponse::default()))
                        }
                        other => other,
                    }
                }
            })
            .await;
        match ended {
            CallOutcome::Acknowledged { node, response } => {
                CallOutcome::Acknowledged { node, response: response.job }
            }
            CallOutcome::Rejected(error) => CallOutcome::Rejected(error),
            CallOutcome::Unknown(error) => CallOutcome::Unknown(error),
        }
    }

    /// Reads one page of a list of jobs.
    pub(crate) async fn list(&mut self, request: pb::ListJobsRequest) -> CallOutcome<pb::ListJobsResponse> {
        let states: Vec<String> = request.states().map(responses::state).collect();
        let v = json!({
            "node_group": request.node_group, "states": states, "kind": request.kind,
            "job_type": responses::job_type(request.job_type()),
            "consistency": responses::consistency(request.consistency()),
            "task_id_prefix": request.task_id_prefix, "page_size": request.page_size,
            "page_token": request.page_token,
        });
        let op = OperationInfo { f: "list", job: None, v, reads: true };
        let encode = |response: &pb::ListJobsResponse| {
            let jobs: Vec<Value> = response.jobs.iter().map(responses::job).collect();
            let v = json!({ "jobs": jobs, "next_page_token": response.next_page_token });
            (v, None, response.read.as_ref().map(|read| read.read_index))
        };
        self.call(op, encode, |channel, _| {
            let request = request.clone();
            async move { jobs(channel).list_jobs(timed(request)).await }
        })
        .await
    }

    /// Reads one page of a job's run history. The operation is recorded as `runs`.
    pub(crate) async fn runs(
        &mut self,
        task_id: &str,
        job_id: &str,
        token: &str,
    ) -> CallOutcome<pb::ListRunsResponse> {
        let request = pb::ListRunsRequest {
            target: Some(pb::list_runs_request::Target::JobId(job_id.into())),
            page_size: 1000,
            page_token: token.into(),
            ..pb::ListRunsRequest::default()
        };
        let v = json!({ "job_id": job_id, "page_token": token });
        let op = OperationInfo { f: "runs", job: Some(task_id), v, reads: true };
        let encode = |response: &pb::ListRunsResponse| {
            let runs: Vec<Value> = response.runs.iter().map(responses::run).collect();
            let v = json!({ "runs": runs, "next_page_token": response.next_page_token });
            (v, None, response.read.as_ref().map(|read| read.read_index))
        };
        self.call(op, encode, |channel, _| {
            let request = request.clone();
            async move { jobs(channel).list_runs(timed(request)).await }
        })
        .await
    }

    /// Records the invocation, performs the call with its retries, and records the outcome.
    async fn call<T, Calling>(
        &mut self,
        op: OperationInfo<'_>,
        encode: impl Fn(&T) -> (Value, Option<u64>, Option<u64>),
        attempt: impl Fn(Channel, Option<pb::Idempotency>) -> Calling,
    ) -> CallOutcome<T>
    where
        Calling: Future<Output = Result<Response<T>, Status>>,
    {
        self.alive().await;
        let number = self.shared.requests.fetch_add(1, Ordering::Relaxed);
        let req = format!("{}-{number}", self.name);
        let first = self.rng.usize(..self.endpoints.len());
        self.write(EventKind::Invoke, &op, &req, |event| {
            event.node = Some(self.endpoints[first].route.node.clone());
            event.v = op.v.clone();
        });
        let ended = self.call_with_retries(&req, first, attempt).await;
        match &ended {
            CallOutcome::Acknowledged { node, response } => {
                self.shared.acknowledged.fetch_add(1, Ordering::Relaxed);
                self.shared.changes.fetch_add(u64::from(!op.reads), Ordering::Relaxed);
                let (v, pos, rdx) = encode(response);
                self.write(EventKind::Ok, &op, &req, |event| {
                    *event = Event { node: Some(node.clone()), v, pos, rdx, ..event.clone() };
                });
            }
            CallOutcome::Unknown(error) if !op.reads => {
                self.shared.unknown.fetch_add(1, Ordering::Relaxed);
                self.write(EventKind::Info, &op, &req, |event| record_error(event, error));
                self.process = self.shared.processes.fetch_add(1, Ordering::Relaxed);
            }
            CallOutcome::Rejected(error) | CallOutcome::Unknown(error) => {
                self.shared.rejected.fetch_add(1, Ordering::Relaxed);
                self.write(EventKind::Fail, &op, &req, |event| record_error(event, error));
            }
        }
        ended
    }

    async fn call_with_retries<T, Calling>(
        &mut self,
        req: &str,
        first: usize,
        attempt: impl Fn(Channel, Option<pb::Idempotency>) -> Calling,
    ) -> CallOutcome<T>
    where
        Calling: Future<Output = Result<Response<T>, Status>>,
    {
        // A client of a single JobTracker needs the result, so it never gives up at random.
        let gives_up =
            self.without_retries || self.endpoints.len() > 1 && self.rng.u32(..GIVES_UP_ONE_IN) == 0;
        let mut until = Instant::now() + if gives_up { Duration::ZERO } else { OPERATION_TIMEOUT };
        let mut unknown = None;
        for number in first.. {
            let endpoint = self.endpoints[number % self.endpoints.len()].clone();
            let idempotency = pb::Idempotency { request_id: req.into(), ..pb::Idempotency::default() };
            let tried = tokio::select! {
                tried = timeout(self.attempt_timeout, attempt(endpoint.channel, Some(idempotency))) => Some(tried),
                () = killed(self.kill_signal.clone()) => None,
            };
            let Some(tried) = tried else {
                self.replace_after_kill().await;
                until = Instant::now() + OPERATION_TIMEOUT;
                unknown = Some(RpcError::unknown(Reason::OutcomeUnknown, "the client was killed"));
                continue;
            };
            let error = match tried {
                Ok(Ok(response)) => {
                    return CallOutcome::Acknowledged {
                        node: endpoint.route.node,
                        response: response.into_inner(),
                    };
                }
                // The state machine rejected the request, so it is in the log although it changed nothing.
                Ok(Err(status)) if status.metadata().contains_key(LOG_INDEX_TRAILER) => {
                    return CallOutcome::Unknown(RpcError::from(status));
                }
                Ok(Err(status)) => RpcError::from(status),
                Err(_) => RpcError::unknown(Reason::DeadlineExceeded, "the call timed out"),
            };
            if matches!(error.reason, Reason::Unauthenticated | Reason::PermissionDenied) {
                self.shared.denied.fetch_add(1, Ordering::Relaxed);
            }
            let definite = error.certainty == Certainty::NotApplied;
            if !error.reason.is_retryable() || Instant::now() >= until {
                return match unknown {
                    Some(error) => CallOutcome::Unknown(error),
                    None if definite => CallOutcome::Rejected(error),
                    None => CallOutcome::Unknown(error),
                };
            }
            if !definite {
                unknown = Some(error);
            }
            sleep(RETRY_DELAY).await;
        }
        unreachable!("the loop returns when the timeout expires")
    }

    /// Replaces the killed client as soon as the fault is healed.
    async fn replace_after_kill(&mut self) {
        self.shared.resent.fetch_add(1, Ordering::Relaxed);
        self.alive().await;
        for endpoint in &mut self.endpoints {
            *endpoint = NodeChannel::new(endpoint.route.clone());
        }
    }

    /// Waits until a fault that killed this host's clients is healed.
    async fn alive(&mut self) {
        if let Some(kill_signal) = &mut self.kill_signal {
            // If the sender was dropped, no nemesis can kill the client any more.
            let _ = kill_signal.wait_for(|dead| !dead).await;
        }
    }

    fn write(&self, kind: EventKind, op: &OperationInfo<'_>, req: &str, fill: impl FnOnce(&mut Event)) {
        self.shared.history.append(|t| {
            let mut event = Event {
                t,
                p: self.process,
                kind,
                f: op.f.into(),
                req: req.into(),
                job: op.job.map(str::to_owned),
                node: None,
                v: Value::Null,
                pos: None,
                rdx: None,
                err: None,
            };
            fill(&mut event);
            event
        });
    }
}

fn record_error(event: &mut Event, error: &RpcError) {
    let retry_after_ms = error.retry_after.map(|delay| u64::try_from(delay.as_millis()).unwrap_or(u64::MAX));
    event.v = json!({ "reason": error.reason.as_str(), "retry_after_ms": retry_after_ms });
    event.err = Some(error.to_string());
}

/// Completes when the clients of the host are killed.
async fn killed(kill_signal: Option<KillSignal>) {
    if let Some(mut kill_signal) = kill_signal
        && kill_signal.wait_for(|dead| *dead).await.is_ok()
    {
        return;
    }
    std::future::pending().await
}

/// The identifiers by which a client refers to a job.
#[derive(Clone, Debug)]
pub(crate) struct JobHandle {
    pub(crate) node_group: String,
    pub(crate) task_id: String,
    /// If this is `None`, the job is addressed by its key.
    pub(crate) job_id: Option<String>,
}

impl JobHandle {
    pub(crate) fn key(&self) -> pb::TaskKey {
        pb::TaskKey { node_group: self.node_group.clone(), task_id: self.task_id.clone() }
    }

    fn to_json(&self) -> Value {
        match &self.job_id {
            Some(id) => json!({ "job_id": id }),
            None => json!({ "node_group": self.node_group, "task_id": self.task_id }),
        }
    }
}

fn jobs(channel: Channel) -> JobServiceClient<Channel> {
    JobServiceClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX)
}

/// Creates a request that carries the client's deadline.
pub(crate) fn timed<T>(message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.set_timeout(ATTEMPT_TIMEOUT);
    request
}

/// Returns the history's value and positions for the response to a write.
fn written(mut value: Value, committed: Option<&pb::Committed>) -> (Value, Option<u64>, Option<u64>) {
    if committed.is_some_and(|committed| committed.replayed) {
        value["replayed"] = true.into();
    }
    (value, committed.map(|committed| committed.log_index).filter(|index| *index > 0), None)
}

fn is_not_found(status: &Status) -> bool {
    RpcError::from(status.clone()).reason == Reason::JobNotFound
}
