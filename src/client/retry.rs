//! Retries a call until it succeeds or its deadline passes. Each attempt sends the same request, over another
//! connection or to a new leader if necessary, so the call must be idempotent.

use std::convert::Infallible;
use std::error::Error;
use std::future::pending;
use std::time::Duration;

use raftsman_connection::current_execution;
use raftsman_connection::{Backoff, ClusterConnection, ClusterView, GrpcChannel, Target};
use raftsman_protocol::{Certainty, Reason, RpcError, SUBMITTER_HEADER, pb};
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{Instant, timeout_at};
use tonic::service::Interceptor;
use tonic::service::interceptor::InterceptedService;
use tonic::{Request, Response, Status};

use super::ClientError;
use super::recording::{Recording, needs_a_cluster};

/// A JobTracker responds to a command within 10 seconds, so an attempt that takes this long has stalled on the way. The limit
/// doubles after each such attempt, so that a slow upload still succeeds.
const STALL_TIMEOUT: Duration = Duration::from_secs(12);
/// A retry needs this much time before the deadline. With less it could time out, and turn "not applied" into "unknown".
pub(super) const ATTEMPT_TIME_MIN: Duration = Duration::from_millis(50);
/// The bytes of submits in flight. Requests share the link, so with more of them a slow link would complete none in time.
const WINDOW_BYTES: usize = 1 << 20;
/// A smaller request bypasses the window, so that a burst does not delay a lone submit.
const WINDOWED_BYTES_MIN: usize = 16 << 10;
/// The smaller requests in flight.
const SMALL_SUBMITS_MAX: usize = 64;

/// The gRPC channel for one call. It passes the call's deadline to the JobTracker.
pub type CallChannel = InterceptedService<GrpcChannel, DeadlineInterceptor>;

/// An interceptor that sets each request's gRPC timeout to the time remaining until the deadline. In a job, it
/// also names the execution.
#[derive(Clone, Copy, Debug)]
pub struct DeadlineInterceptor(Instant);

impl Interceptor for DeadlineInterceptor {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        request.set_timeout(self.0.saturating_duration_since(Instant::now()));
        if let Some(header) = current_execution().and_then(|header| header.parse().ok()) {
            request.metadata_mut().insert(SUBMITTER_HEADER, header);
        }
        Ok(request)
    }
}

fn call_channel(target: &Target, deadline: Instant) -> CallChannel {
    InterceptedService::new(target.channel.clone(), DeadlineInterceptor(deadline))
}

/// The JobTracker that a call is sent to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Route {
    Leader,
    /// The leader, for a submit of this size. Each attempt waits for room in the window.
    Submit {
        bytes: usize,
    },
    /// The leader, for a call that may take until its deadline. Only the connection's health check detects a stall.
    LeaderUntilDeadline,
    /// The first configured JobTracker that is connected, for reads of its local state.
    Configured,
}

impl Route {
    pub(super) fn for_jobs(jobs: &[pb::Job]) -> Route {
        Route::Submit { bytes: jobs.iter().map(prost::Message::encoded_len).sum() }
    }

    fn upload_bytes(self) -> usize {
        if let Route::Submit { bytes } = self { bytes } else { 0 }
    }

    /// Routes a stale read to the configured JobTracker and any other read to the leader.
    pub(super) fn for_consistency(consistency: i32) -> Route {
        if consistency == i32::from(pb::Consistency::Stale) {
            Route::Configured
        } else {
            Route::LeaderUntilDeadline
        }
    }
}

#[derive(Debug)]
pub(super) struct RetryingCaller {
    pub(super) link: ClusterConnection,
    /// The time limit of a call, including retries.
    pub(super) request_timeout: Duration,
    /// Permits are held only during an attempt, so a node group that must back off blocks no other.
    window: Semaphore,
    small_submits: Semaphore,
    /// Set if the client has no cluster.
    pub(super) recording: Option<Recording>,
}

impl RetryingCaller {
    pub(super) fn new(link: ClusterConnection, request_timeout: Duration) -> RetryingCaller {
        let (window, small_submits) = (Semaphore::new(WINDOW_BYTES), Semaphore::new(SMALL_SUBMITS_MAX));
        RetryingCaller { link, request_timeout, window, small_submits, recording: None }
    }

    pub(super) fn recording(mut self, recording: Option<Recording>) -> RetryingCaller {
        self.recording = recording;
        self
    }

    /// Fails if the client only records.
    pub(super) fn require_cluster(&self) -> Result<(), ClientError> {
        if self.recording.is_some() { Err(needs_a_cluster()) } else { Ok(()) }
    }

    pub(super) fn deadline(&self) -> Instant {
        Instant::now() + self.request_timeout
    }

    /// Retries `call` at the leader until it succeeds, fails permanently or reaches `deadline`.
    ///
    /// # Errors
    /// The variant shows whether any attempt may have been applied.
    pub(super) async fn call<T, Calling>(
        &self,
        deadline: Instant,
        call: impl FnMut(CallChannel) -> Calling,
    ) -> Result<T, ClientError>
    where
        Calling: Future<Output = Result<Response<T>, Status>>,
    {
        self.call_for(Route::Leader, deadline, call).await
    }

    pub(super) async fn call_for<T, Calling>(
        &self,
        route: Route,
        deadline: Instant,
        call: impl FnMut(CallChannel) -> Calling,
    ) -> Result<T, ClientError>
    where
        Calling: Future<Output = Result<Response<T>, Status>>,
    {
        self.call_until(route, deadline, None, call).await
    }

    /// Like `call_for`, but an error with the reason `gives_up_on` is returned without a retry.
    pub(super) async fn call_until<T, Calling>(
        &self,
        route: Route,
        deadline: Instant,
        gives_up_on: Option<Reason>,
        call: impl FnMut(CallChannel) -> Calling,
    ) -> Result<T, ClientError>
    where
        Calling: Future<Output = Result<Response<T>, Status>>,
    {
        self.call_unless(
            route,
            deadline,
            |error| gives_up_on.is_some() && error.reason() == gives_up_on,
            call,
        )
        .await
    }

    /// Like `call_for`, but `gives_up` selects retryable errors that are returned without a retry.
    pub(super) async fn call_unless<T, Calling>(
        &self,
        route: Route,
        deadline: Instant,
        gives_up: impl Fn(&ClientError) -> bool,
        mut call: impl FnMut(CallChannel) -> Calling,
    ) -> Result<T, ClientError>
    where
        Calling: Future<Output = Result<Response<T>, Status>>,
    {
        self.require_cluster()?;
        // This function is compiled for every call of the API, so it leaves all that it can to `Retries`.
        let mut retries = Retries::new(self, route, deadline);
        loop {
            let rpc_error = match retries.start_attempt().await {
                Ok(attempt) => {
                    let _upload = attempt.target.traffic().upload(route.upload_bytes());
                    let failure = tokio::select! {
                        biased;
                        result = call(call_channel(&attempt.target, deadline)) => match result {
                            Ok(response) => return Ok(response.into_inner()),
                            Err(status) => Failure::Status(status),
                        },
                        failure = self.interruption(&attempt) => failure,
                    };
                    retries.end_attempt(&attempt, failure)
                }
                Err(rpc_error) => rpc_error,
            };
            let pause = retries.next_pause(rpc_error, &gives_up)?;
            self.pause(pause).await;
        }
    }

    /// Reports a missing leader instead of its symptoms. A JobTracker holds a call while it waits for a leader, so
    /// the deadline usually expires first. The certainty is unchanged, because a new leader may still apply the call.
    fn with_root_cause(&self, rpc_error: RpcError) -> RpcError {
        let is_symptom =
            matches!(rpc_error.reason, Reason::DeadlineExceeded | Reason::OutcomeUnknown | Reason::NotLeader);
        if is_symptom && self.link.is_leaderless() {
            RpcError { reason: Reason::NoLeader, message: "no leader was found in time".into(), ..rpc_error }
        } else {
            rpc_error
        }
    }

    async fn enter_window(&self, route: Route) -> Option<SemaphorePermit<'_>> {
        let Route::Submit { bytes } = route else { return None };
        if bytes < WINDOWED_BYTES_MIN {
            return self.small_submits.acquire().await.ok();
        }
        self.window
            .acquire_many(u32::try_from(bytes.min(WINDOW_BYTES)).expect("the window has 1 MiB"))
            .await
            .ok()
    }

    async fn target(&self, route: Route) -> Target {
        match route {
            Route::Leader | Route::Submit { .. } | Route::LeaderUntilDeadline => self.link.target().await,
            Route::Configured => self.link.configured_target().await,
        }
    }

    /// Completes when an attempt should no longer wait for its response.
    async fn interruption(&self, attempt: &Attempt<'_>) -> Failure {
        let target = &attempt.target;
        tokio::select! {
            closed = timeout_at(attempt.until, target.monitor(pending::<Infallible>())) => match closed {
                Ok(Err(status)) => Failure::Status(status),
                Ok(Ok(never)) => match never {},
                Err(_) => Failure::TimedOut,
            },
            // A follower forwards the call to the current leader, so only a call sent to the leader is
            // abandoned.
            () = self.leader_changed(target), if target.leads => Failure::LeaderChanged,
        }
    }

    /// Completes when a leader other than `current` is directly reachable.
    pub(super) async fn leader_changed(&self, current: &Target) {
        let other = |view: &ClusterView| {
            view.target.as_ref().is_some_and(|target| target.leads && !target.is_same(current))
        };
        // This cannot fail, because `self` owns the connection and therefore the sender.
        let _ = self.link.watch().wait_for(other).await;
    }

    /// Sleeps for `pause`, or until the leader or the connection changes.
    pub(super) async fn pause(&self, pause: Duration) {
        let mut view = self.link.watch();
        tokio::select! {
            () = tokio::time::sleep(pause) => {}
            _ = view.changed() => {}
        }
    }

    /// Returns the error of a request whose deadline passed before it could be sent.
    pub(super) fn unsent_error(&self) -> RpcError {
        if self.link.watch().borrow().target.is_none() {
            return self.unreachable_error();
        }
        let message = format!(
            "the request was not sent within {:?}, because earlier ones had not finished; send fewer at a time, or \
             raise the request timeout",
            self.request_timeout
        );
        self.with_root_cause(RpcError::not_applied(Reason::DeadlineExceeded, message))
    }

    pub(super) fn unreachable_error(&self) -> RpcError {
        let describe = |address| match self.link.why_out_of_service(&address) {
            Some(why) => format!("{address} ({why})"),
            None => address.to_string(),
        };
        let addresses: Vec<String> = self.link.addresses().into_iter().map(describe).collect();
        let message = format!("no JobTracker is reachable at {}", addresses.join(", "));
        RpcError::not_applied(Reason::NoJobTracker, message)
    }
}

/// The state of one call between its attempts.
struct Retries<'a> {
    caller: &'a RetryingCaller,
    route: Route,
    deadline: Instant,
    backoff: Backoff,
    /// Whether an earlier attempt may have been applied.
    maybe_done: bool,
    stall_timeout: Option<Duration>,
}

struct Attempt<'a> {
    target: Target,
    until: Instant,
    _permit: Option<SemaphorePermit<'a>>,
}

enum Failure {
    Status(Status),
    TimedOut,
    LeaderChanged,
}

impl<'a> Retries<'a> {
    fn new(caller: &'a RetryingCaller, route: Route, deadline: Instant) -> Retries<'a> {
        let stall_timeout = matches!(route, Route::Leader | Route::Submit { .. }).then_some(STALL_TIMEOUT);
        let backoff = Backoff::seeded(fastrand::u64(..));
        Retries { caller, route, deadline, backoff, maybe_done: false, stall_timeout }
    }

    /// Waits for room in the window and for a connection.
    async fn start_attempt(&self) -> Result<Attempt<'a>, RpcError> {
        let (caller, route, deadline) = (self.caller, self.route, self.deadline);
        let ready = async { (caller.enter_window(route).await, caller.target(route).await) };
        let (permit, target) = timeout_at(deadline, ready).await.map_err(|_| caller.unsent_error())?;
        let until = self.stall_timeout.map_or(deadline, |timeout| deadline.min(Instant::now() + timeout));
        Ok(Attempt { target, until, _permit: permit })
    }

    fn end_attempt(&mut self, attempt: &Attempt<'_>, failure: Failure) -> RpcError {
        if Instant::now() >= attempt.until {
            self.stall_timeout = self.stall_timeout.map(|timeout| timeout * 2);
        }
        match failure {
            // The old leader may only be paused, and may still apply the request.
            Failure::LeaderChanged => RpcError::unknown(Reason::OutcomeUnknown, "the leader changed"),
            Failure::Status(status) if !is_local_timeout(&status) => {
                self.caller.link.report_failure(&attempt.target, status)
            }
            Failure::Status(_) | Failure::TimedOut => {
                attempt.target.check_health();
                let message = format!("no response within {:?}", self.caller.request_timeout);
                RpcError::unknown(Reason::DeadlineExceeded, message)
            }
        }
    }

    /// Returns how long to wait before the next attempt, or the call's error if there is no next attempt.
    fn next_pause(
        &mut self,
        rpc_error: RpcError,
        gives_up: &dyn Fn(&ClientError) -> bool,
    ) -> Result<Duration, ClientError> {
        if !rpc_error.is_retryable() {
            return Err(permanent_error(rpc_error, self.maybe_done));
        }
        self.maybe_done |= rpc_error.certainty == Certainty::Unknown;
        let pause = rpc_error.retry_after.unwrap_or_else(|| self.backoff.next_delay());
        let is_last = Instant::now() + pause + ATTEMPT_TIME_MIN >= self.deadline;
        let rpc_error = if is_last { self.caller.with_root_cause(rpc_error) } else { rpc_error };
        let error =
            if self.maybe_done { ClientError::Unknown(rpc_error) } else { ClientError::NotDone(rpc_error) };
        if is_last || gives_up(&error) { Err(error) } else { Ok(pause) }
    }
}

/// Whether the channel enforced the call's deadline, which tonic reports like a broken connection.
fn is_local_timeout(status: &Status) -> bool {
    std::iter::successors(status.source(), |&error| error.source())
        .any(<dyn Error>::is::<tonic::TimeoutExpired>)
}

/// Converts a permanent error. The outcome is unknown if the rejection does not rule out that an earlier
/// attempt was applied, as when the cluster has purged the sequence number.
fn permanent_error(rpc_error: RpcError, maybe_done: bool) -> ClientError {
    // The token's permissions or the rate limits may have changed since the earlier attempt.
    let is_denied_late =
        maybe_done && matches!(rpc_error.reason, Reason::PermissionDenied | Reason::RequestTooLarge);
    let maybe_done = maybe_done || rpc_error.certainty == Certainty::Unknown;
    let is_inconclusive =
        rpc_error.is_foreign() || matches!(rpc_error.reason, Reason::ClientUnknown | Reason::Internal);
    if rpc_error.reason == Reason::SequenceForgotten || is_denied_late || (is_inconclusive && maybe_done) {
        ClientError::Unknown(rpc_error)
    } else {
        ClientError::Refused(rpc_error)
    }
}
