//! The feedback listener, which receives the results of finished runs. It corresponds to LTS's
//! JobCompletedHandler.
//!
//! The listener streams from the leader and follows leader changes. Feedback is acknowledged when its handler
//! succeeds. If the handler fails, the feedback is redelivered later, possibly to another JobClient of the
//! group.
//!
//! If an acknowledgement is lost, this process acknowledges the redelivery without calling the handler again.
//! Another process, or this one after a restart, cannot detect that duplicate: delivery is at least once,
//! always with the same run id.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::{BoxFuture, OptionFuture};
use pb::job_client_service_client::JobClientServiceClient;
use pb::listen_request::Message as ToCluster;
use pb::listen_response::Message as FromCluster;
use raftsman_connection::{Backoff, ClusterConnection, LogThrottle, MESSAGE_BYTES_MAX, Target};
use raftsman_domain::FieldError;
use raftsman_protocol::payload::decode_result;
use raftsman_protocol::{Reason, RpcError, pb};
use serde::de::DeserializeOwned;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout_at};
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;

use super::counters::AtomicCounters;
use super::{ClientError, JobClient};

/// The default number of concurrent handlers.
const CONCURRENCY_DEFAULT: u32 = 16;
/// The maximum number of concurrent handlers, which is the largest window that the cluster accepts.
const CONCURRENCY_MAX: u32 = 1024;
/// How long running handlers may continue after shutdown, by default.
const DRAIN_TIMEOUT_DEFAULT: Duration = Duration::from_secs(25);
/// The number of handled runs that are remembered to detect redeliveries.
const HANDLED_MAX: usize = 16_384;
/// The capacity of the outgoing queue. Pending acknowledgements cannot outnumber the feedback in flight.
const QUEUE_MAX: usize = 2 * CONCURRENCY_MAX as usize;
/// A stream that is not welcomed within this time has stalled, and is replaced.
const WELCOME_TIMEOUT: Duration = Duration::from_secs(5);
/// How long to wait for the cluster to end the stream after the client has closed its side.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// The result of one finished run.
#[derive(Clone, Debug, PartialEq)]
pub struct Feedback(pb::Feedback);

impl Feedback {
    /// Returns the run id, such as `42.0/3`. A redelivery has the same id, so use it for deduplication.
    pub fn run_id(&self) -> &str {
        &self.0.run_id
    }

    pub fn job_id(&self) -> &str {
        &self.0.job_id
    }

    /// Returns the task id that the job was submitted with.
    pub fn task_id(&self) -> &str {
        &self.0.task_id
    }

    /// Returns the node group that executed the run.
    pub fn node_group(&self) -> &str {
        &self.0.node_group
    }

    pub fn kind(&self) -> &str {
        &self.0.kind
    }

    /// Returns the parameters that the job was submitted with.
    pub fn params(&self) -> &BTreeMap<String, String> {
        &self.0.params
    }

    pub fn is_success(&self) -> bool {
        self.0.success
    }

    /// Returns the error message of a run that did not succeed.
    pub fn error(&self) -> &str {
        &self.0.error
    }

    /// Deserializes the runner's JSON result. An empty result is treated as `null`.
    ///
    /// # Errors
    /// [`ClientError::Undecodable`] if the result is not a `T`.
    pub fn result<T: DeserializeOwned>(&self) -> Result<T, ClientError> {
        decode_result(&self.0.result).map_err(|error| ClientError::Undecodable {
            job_id: self.0.job_id.clone(),
            problem: error.to_string(),
        })
    }

    /// Returns the delivery attempt, starting at 1. It increases after each handler failure.
    pub fn attempt(&self) -> u32 {
        self.0.attempt
    }

    /// Returns the complete protocol message.
    pub fn message(&self) -> &pb::Feedback {
        &self.0
    }
}

type Handler = Arc<dyn Fn(Feedback) -> BoxFuture<'static, Result<(), String>> + Send + Sync>;

/// A configured feedback listener. Start it with [`Listen::run_until`].
#[must_use = "the listener does nothing until `run_until` is awaited"]
pub struct Listen {
    client: JobClient,
    group: String,
    handler: Handler,
    concurrency: u32,
    drain_timeout: Duration,
    stops_when_denied: bool,
}

impl fmt::Debug for Listen {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Listen").field("group", &self.group).finish_non_exhaustive()
    }
}

impl JobClient {
    /// Creates a listener that calls `handler` for each finished run of the jobs submitted with
    /// `feedback_to(group)`.
    ///
    /// ```no_run
    /// use raftsman::client::Feedback;
    ///
    /// async fn book(feedback: Feedback) -> std::io::Result<()> {
    ///     println!("{} of {}: success {}", feedback.run_id(), feedback.task_id(), feedback.is_success());
    ///     Ok(())
    /// }
    /// # async fn example() -> Result<(), raftsman::ClientError> {
    /// let client = raftsman::JobClient::from_env().await?;
    /// client.listen("shop", book).run_until(raftsman::shutdown_signal()).await
    /// # }
    /// ```
    pub fn listen<H, Handling, Failed>(&self, group: impl Into<String>, handler: H) -> Listen
    where
        H: Fn(Feedback) -> Handling + Send + Sync + 'static,
        Handling: Future<Output = Result<(), Failed>> + Send + 'static,
        Failed: fmt::Display,
    {
        let handler: Handler = Arc::new(move |feedback| {
            let handling = handler(feedback);
            async move { handling.await.map_err(|failed| failed.to_string()) }.boxed()
        });
        Listen {
            client: self.clone(),
            group: group.into(),
            handler,
            concurrency: CONCURRENCY_DEFAULT,
            drain_timeout: DRAIN_TIMEOUT_DEFAULT,
            stops_when_denied: false,
        }
    }
}

impl Listen {
    /// Sets the number of handlers that run concurrently: 1 to 1,024. Default: 16.
    pub fn concurrency(mut self, handlers: u32) -> Listen {
        self.concurrency = handlers;
        self
    }

    /// Sets how long running handlers may continue after shutdown. Feedback that is still unhandled then is
    /// redelivered. Default: 25 s.
    pub fn drain_timeout(mut self, timeout: Duration) -> Listen {
        self.drain_timeout = timeout;
        self
    }

    /// Makes [`Listen::run_until`] return an error when the token is invalid or may not listen for the group. By default the
    /// listener logs a warning and retries, so that it recovers when its token file is replaced.
    pub fn stop_when_denied(mut self) -> Listen {
        self.stops_when_denied = true;
        self
    }

    /// Listens until `shutdown` completes, then waits for running handlers and acknowledges their feedback.
    ///
    /// # Errors
    /// If the configuration is invalid. An unreachable cluster is not an error: the listener keeps
    /// reconnecting.
    pub async fn run_until(self, shutdown: impl Future<Output = ()>) -> Result<(), ClientError> {
        if !(1..=CONCURRENCY_MAX).contains(&self.concurrency) {
            let problem = format!("is {}; must be 1 to {CONCURRENCY_MAX}", self.concurrency);
            return Err(FieldError::new("concurrency", problem).into());
        }
        self.client.0.caller.require_cluster()?;
        let drain_timeout = self.drain_timeout;
        let mut listener = Listener::new(self);
        tokio::select! {
            Err(error) = listener.run() => return Err(error),
            () = shutdown => {}
        }
        // Feedback that is not handled in time is redelivered to another listener, or after a restart.
        let _timed_out = tokio::time::timeout(drain_timeout, listener.finish()).await;
        Ok(())
    }
}

/// One stream to a leader.
struct Stream {
    target: Target,
    queue: mpsc::Sender<pb::ListenRequest>,
    responses: Streaming<pb::ListenResponse>,
    /// `None` once the cluster has sent a message.
    welcome_by: Option<Instant>,
}

/// The outcome of one handler call.
struct HandlerOutcome {
    run_id: String,
    attempt: u32,
    outcome: Result<(), String>,
}

struct Listener {
    listen: Listen,
    stream: Option<Stream>,
    running: JoinSet<HandlerOutcome>,
    /// The runs whose handlers are running.
    in_flight: BTreeSet<String>,
    handled: RecentRuns,
    backoff: Backoff,
    /// Whether a denial has been logged since the last successful connection.
    denial_logged: bool,
    failure_log: LogThrottle,
}

/// The ids of the most recently handled runs.
#[derive(Default)]
struct RecentRuns {
    runs: BTreeSet<String>,
    order: VecDeque<String>,
}

impl RecentRuns {
    fn add(&mut self, run_id: String) {
        if self.runs.insert(run_id.clone()) {
            self.order.push_back(run_id);
        }
        if self.order.len() > HANDLED_MAX
            && let Some(oldest) = self.order.pop_front()
        {
            self.runs.remove(&oldest);
        }
    }
}

impl Listener {
    fn new(listen: Listen) -> Listener {
        let backoff = Backoff::seeded(fastrand::u64(..));
        let (running, in_flight, handled) = (JoinSet::new(), BTreeSet::new(), RecentRuns::default());
        Listener {
            listen,
            stream: None,
            running,
            in_flight,
            handled,
            backoff,
            denial_logged: false,
            failure_log: LogThrottle::default(),
        }
    }

    /// Listens and reconnects until the cluster rejects the listener permanently. Cancel-safe.
    async fn run(&mut self) -> Result<(), ClientError> {
        loop {
            match self.step().await {
                Ok(()) => {}
                Err(rpc_error) => {
                    self.stream = None;
                    let is_invalid = !rpc_error.is_foreign()
                        && matches!(rpc_error.reason, Reason::InvalidArgument | Reason::Unsupported);
                    if is_invalid || rpc_error.is_denial() && self.listen.stops_when_denied {
                        return Err(ClientError::Refused(rpc_error));
                    }
                    if rpc_error.is_denial() && !std::mem::replace(&mut self.denial_logged, true) {
                        raftsman_log::warn!(fault = %rpc_error, "permission to listen for feedback was denied; retrying");
                    }
                    if (rpc_error.is_foreign() || rpc_error.reason == Reason::Internal)
                        && self.failure_log.allows()
                    {
                        raftsman_log::warn!(fault = %rpc_error, "failed to listen for feedback; retrying");
                    }
                    raftsman_log::debug!(fault = %rpc_error, "the feedback stream ended");
                    self.pause().await;
                }
            }
        }
    }

    /// Waits for the backoff delay, and keeps collecting finished handlers meanwhile.
    async fn pause(&mut self) {
        let pause = tokio::time::sleep(self.backoff.next_delay());
        tokio::pin!(pause);
        loop {
            tokio::select! {
                () = &mut pause => return,
                Some(ended) = self.running.join_next() => self.on_handler_finished(ended.ok()),
            }
        }
    }

    /// Opens a stream if none is open. Otherwise handles the next event.
    async fn step(&mut self) -> Result<(), RpcError> {
        let Some(stream) = &mut self.stream else {
            self.stream = Some(open(&self.listen).await?);
            return Ok(());
        };
        let (target, welcome_by) = (stream.target.clone(), stream.welcome_by);
        let caller = Arc::clone(&self.listen.client.0.caller);
        tokio::select! {
            received = target.monitor(stream.responses.message()) => match received {
                Ok(Ok(Some(received))) => {
                    stream.welcome_by = None;
                    self.on_response(received);
                }
                Ok(Ok(None)) => return Err(RpcError::unknown(Reason::NoJobTracker, "the JobTracker closed the stream")),
                Ok(Err(status)) | Err(status) => return Err(caller.link.report_failure(&target, status)),
            },
            Some(()) = OptionFuture::from(welcome_by.map(sleep_until)) => return Err(no_welcome()),
            Some(ended) = self.running.join_next() => self.on_handler_finished(ended.ok()),
            () = caller.leader_changed(&target) => self.stream = None,
        }
        Ok(())
    }

    fn on_response(&mut self, received: pb::ListenResponse) {
        match received.message {
            Some(FromCluster::Welcome(welcome)) => {
                self.backoff.reset();
                self.denial_logged = false;
                raftsman_log::debug!(
                    term = welcome.term,
                    group = self.listen.group,
                    "listening for feedback"
                );
            }
            Some(FromCluster::Feedback(batch)) => {
                batch.feedback.into_iter().for_each(|one| self.on_feedback(one))
            }
            None => {}
        }
    }

    fn on_feedback(&mut self, received: pb::Feedback) {
        if self.handled.runs.contains(&received.run_id) {
            return self.report(vec![received.run_id], Vec::new());
        }
        if !self.in_flight.insert(received.run_id.clone()) {
            // This is a redelivery while the handler is still running. That handler's outcome covers it.
            return;
        }
        let (run_id, attempt) = (received.run_id.clone(), received.attempt);
        let handler = Arc::clone(&self.listen.handler);
        self.running.spawn(async move {
            // The handler is called inside the future, so that a panic before its first await is caught too.
            let handling = AssertUnwindSafe(async move { handler(Feedback(received)).await }).catch_unwind();
            let outcome = handling.await.unwrap_or_else(|_| Err("the handler panicked".into()));
            HandlerOutcome { run_id, attempt, outcome }
        });
    }

    /// Reports the outcome of `first` and of all other handlers that have finished.
    fn on_handler_finished(&mut self, first: Option<HandlerOutcome>) {
        let more = std::iter::from_fn(|| self.running.try_join_next()).filter_map(Result::ok);
        let ended: Vec<HandlerOutcome> = first.into_iter().chain(more).collect();
        self.in_flight.retain(|run_id| ended.iter().all(|handled| handled.run_id != *run_id));
        let (acknowledged, failures) = split_outcomes(ended);
        acknowledged.iter().for_each(|run_id| self.handled.add(run_id.clone()));
        let counters = &self.listen.client.0.batches.counters;
        AtomicCounters::add(&counters.handle_feedback, acknowledged.len());
        self.report(acknowledged, failures);
    }

    /// Sends acknowledgements and failures. Without a stream they are dropped, and the cluster redelivers the
    /// feedback.
    fn report(&mut self, run_ids: Vec<String>, failures: Vec<pb::FeedbackFailure>) {
        let acknowledged = (!run_ids.is_empty()).then_some(ToCluster::Heard(pb::FeedbackHeard { run_ids }));
        let failed = (!failures.is_empty()).then_some(ToCluster::Failed(pb::FeedbackFailed { failures }));
        for message in acknowledged.into_iter().chain(failed) {
            let Some(stream) = &self.stream else { return };
            if stream.queue.try_send(pb::ListenRequest { message: Some(message) }).is_err() {
                // The stream is stalled or closed. Unacknowledged feedback is redelivered on the next one.
                self.stream = None;
            }
        }
    }

    /// Stops taking feedback, and waits until the running handlers have finished and their outcomes are
    /// delivered.
    async fn finish(mut self) {
        while let Some(ended) = self.running.join_next().await {
            self.on_handler_finished(ended.ok());
        }
        let Some(Stream { queue, mut responses, .. }) = self.stream.take() else { return };
        drop(queue);
        let until_closed = async { while let Ok(Some(_)) = responses.message().await {} };
        let _timed_out = tokio::time::timeout(CLOSE_TIMEOUT, until_closed).await;
    }
}

/// Splits outcomes into acknowledgements and failures. Only a successful handler is acknowledged.
fn split_outcomes(ended: Vec<HandlerOutcome>) -> (Vec<String>, Vec<pb::FeedbackFailure>) {
    let (mut acknowledged, mut failures) = (Vec::new(), Vec::new());
    for HandlerOutcome { run_id, attempt, outcome } in ended {
        match outcome {
            Ok(()) => acknowledged.push(run_id),
            Err(error) => failures.push(pb::FeedbackFailure { run_id, attempt, error }),
        }
    }
    (acknowledged, failures)
}

fn no_welcome() -> RpcError {
    RpcError::unknown(Reason::DeadlineExceeded, "timed out waiting for the welcome")
}

/// Waits until a JobTracker rejects the connection's token.
async fn denial(link: &ClusterConnection) -> RpcError {
    loop {
        let rpc_error = link.rejection().await;
        if rpc_error.is_denial() {
            return rpc_error;
        }
    }
}

async fn open(listen: &Listen) -> Result<Stream, RpcError> {
    let inner = &listen.client.0;
    let target = tokio::select! {
        biased;
        target = inner.caller.link.target() => target,
        rpc_error = denial(&inner.caller.link), if listen.stops_when_denied => return Err(rpc_error),
    };
    let (queue, requests) = mpsc::channel(QUEUE_MAX);
    let hello = pb::ListenHello {
        node_group: listen.group.clone(),
        identity: inner.sequences.identity().as_str().into(),
        start_number: inner.start_number,
        window: listen.concurrency,
    };
    let hello = pb::ListenRequest { message: Some(ToCluster::Hello(hello)) };
    queue.try_send(hello).expect("the queue is new");
    let mut client =
        JobClientServiceClient::new(target.channel.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX);
    let welcome_by = Instant::now() + WELCOME_TIMEOUT;
    let opening = async { target.monitor(client.listen(ReceiverStream::new(requests))).await? };
    let opened = timeout_at(welcome_by, opening).await.map_err(|_| no_welcome())?;
    let responses = opened.map_err(|status| inner.caller.link.report_failure(&target, status))?.into_inner();
    Ok(Stream { target, queue, responses, welcome_by: Some(welcome_by) })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn handled(run_id: &str, outcome: Result<(), String>) -> HandlerOutcome {
        HandlerOutcome { run_id: run_id.into(), attempt: 3, outcome }
    }

    #[test]
    fn failed_handler_is_not_acknowledged() {
        let ended = vec![handled("1.0/0", Ok(())), handled("2.0/0", Err("down".into()))];
        let (acknowledged, failures) = split_outcomes(ended);
        assert_eq!(acknowledged, ["1.0/0"]);
        let failure = pb::FeedbackFailure { run_id: "2.0/0".into(), attempt: 3, error: "down".into() };
        assert_eq!(failures, [failure]);
    }

    #[test]
    fn recent_runs_are_bounded() {
        let mut handled = RecentRuns::default();
        (0..HANDLED_MAX + 5).for_each(|n| handled.add(format!("{n}.0/0")));
        handled.add("5.0/0".into());
        assert_eq!((handled.runs.len(), handled.order.len()), (HANDLED_MAX, HANDLED_MAX));
        assert!(!handled.runs.contains("4.0/0") && handled.runs.contains("5.0/0"));
    }
}
