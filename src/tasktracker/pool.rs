//! The runner pool, which runs each execution in its own task and reports how it ended.
//!
//! The pool makes no decisions: the session chooses which executions start, stop or are killed. A panic in
//! user code ends only that execution, not the TaskTracker.

use std::collections::BTreeMap;
use std::fmt;
use std::panic::AssertUnwindSafe;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use anyhow::anyhow;
use bytes::Bytes;
use futures_util::FutureExt as _;
use raftsman_connection::{execution_header, with_execution, with_trace};
use raftsman_domain::{Clock, ExecutionId, Outcome, Timestamp};
use raftsman_protocol::{pb, read_duration, read_timestamp};
use tokio::sync::mpsc;
use tokio::task::AbortHandle;
use tokio::time::Instant;
use tracing::Instrument;

use super::context::StopSignal;
use super::middleware::{self, Middleware};
use super::panics::{self, panicked};
use super::runner::{is_failure, outcome, within_limit};
use super::session::GRACE_DEFAULT;
use super::workflow::WorkflowLink;
use super::{JobContext, JobError, JobResult, Journal, RawRunner, StopCause};

/// How an execution ended.
#[derive(Clone, Debug)]
pub(super) struct EndedExecution {
    pub(super) execution: ExecutionId,
    pub(super) outcome: Outcome,
    /// Where the execution panicked, if that is its error.
    pub(super) origin: Option<pb::ErrorOrigin>,
    /// Whether the execution was killed or observed its stop signal. If so, its error does not indicate a
    /// problem with the job.
    pub(super) interrupted: bool,
    pub(super) started_at: Timestamp,
    pub(super) ended_at: Timestamp,
}

/// The runners by kind, and an optional fallback for all other kinds.
#[derive(Clone, Default)]
pub(super) struct Runners {
    pub(super) by_kind: BTreeMap<String, Arc<dyn RawRunner>>,
    pub(super) any: Option<Arc<dyn RawRunner>>,
    pub(super) middleware: Vec<Middleware>,
}

impl fmt::Debug for Runners {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.by_kind.keys()).finish()
    }
}

impl Runners {
    /// Returns the kinds to request from the cluster. An empty list means all kinds.
    pub(super) fn kinds(&self) -> Vec<String> {
        if self.any.is_some() { Vec::new() } else { self.by_kind.keys().cloned().collect() }
    }

    fn for_kind(&self, kind: &str) -> Option<Arc<dyn RawRunner>> {
        let runner = self.by_kind.get(kind).or(self.any.as_ref())?;
        Some(middleware::wrap(Arc::clone(runner), &self.middleware))
    }
}

#[derive(Debug)]
pub(super) struct RunnerPool {
    runners: Runners,
    journal: Arc<Journal>,
    clock: Arc<dyn Clock>,
    link: Arc<WorkflowLink>,
    /// The grace period of new executions.
    pub(super) grace: Duration,
    active: BTreeMap<ExecutionId, ActiveExecution>,
    /// Receives the ended executions. The channel is sized for the initial concurrency, so that a send does
    /// not normally wait.
    ends: mpsc::Sender<EndedExecution>,
}

#[derive(Debug)]
struct ActiveExecution {
    stop: Arc<StopSignal>,
    task: AbortHandle,
}

impl RunnerPool {
    pub(super) fn new(
        runners: Runners,
        journal: Arc<Journal>,
        clock: Arc<dyn Clock>,
        link: Arc<WorkflowLink>,
        ends: mpsc::Sender<EndedExecution>,
    ) -> RunnerPool {
        RunnerPool {
            runners,
            journal,
            clock,
            link,
            grace: GRACE_DEFAULT.into(),
            active: BTreeMap::new(),
            ends,
        }
    }

    /// Starts an execution. Its end is reported exactly once, whether it returns, panics or is killed.
    pub(super) fn start(&mut self, push: Arc<pb::JobPush>, payload: Bytes) {
        let execution = ExecutionId::from_u64(push.execution);
        let stop = Arc::new(StopSignal::new(self.grace));
        self.journal.open(execution);
        let started_at = self.clock.wall();
        let runner = self.runners.for_kind(&push.kind);
        let logged = runner.as_ref().is_some_and(|runner| runner.logs_failures()).then(|| Arc::clone(&push));
        // Box the future first, so that passing it on moves only a pointer.
        let running = Box::pin(catch_panic(self.run(runner, push, payload, Arc::clone(&stop), started_at)));
        let order = Arc::clone(&stop);
        let (ends, clock) = (self.ends.clone(), Arc::clone(&self.clock));
        let task = tokio::spawn(async move {
            let (result, killed) = until_killed(running, &order).await;
            let (outcome, origin) = conclude(result, &order, logged.as_deref());
            let interrupted = killed || order.is_observed();
            order.wait_for_cleanup().await;
            // The send fails only if the TaskTracker has stopped.
            let _ = ends
                .send(EndedExecution {
                    execution,
                    outcome,
                    origin,
                    interrupted,
                    started_at,
                    ended_at: clock.wall(),
                })
                .await;
        });
        self.active.insert(execution, ActiveExecution { stop, task: task.abort_handle() });
    }

    fn run(
        &self,
        runner: Option<Arc<dyn RawRunner>>,
        push: Arc<pb::JobPush>,
        payload: Bytes,
        stop: Arc<StopSignal>,
        now: Timestamp,
    ) -> impl Future<Output = JobResult<Bytes>> + Send + 'static + use<> {
        let span = raftsman_log::info_span!(
            "job",
            job = push.job_id,
            run = push.run_id,
            execution = push.execution_id
        );
        let timeout = push.run_timeout.and_then(|span| read_duration(span).ok());
        let start_at = push.start_at.and_then(|at| read_timestamp(at).ok()).unwrap_or(now);
        let begin = Instant::now() + start_at.since(now).into();
        let deadline = timeout.map(|span| begin + span.into());
        let (link, trace) = (Arc::clone(&self.link), push.trace.clone());
        let context = JobContext::new(push, stop, Arc::clone(&self.journal), deadline, link);
        let header = execution_header(context.fencing_token(), context.node_group(), context.tasktracker());
        let running = async move {
            let runner =
                runner.ok_or_else(|| JobError::fail(format!("no runner for {:?}", context.kind())))?;
            if start_at > now {
                tokio::select! {
                    () = tokio::time::sleep_until(begin) => {}
                    () = context.stopped() => return Err(JobError::Cancelled.into()),
                }
            }
            let result = catch_panic(runner.run_raw(context.clone(), payload)).await;
            let result = result.unwrap_or_else(|panic| Err(panicked(panic.as_ref())));
            let result = context.end_checkpoints(result).await?;
            context.finish_output().await?;
            within_limit(result)
        };
        with_execution(Some(header), with_trace(trace, running)).instrument(span)
    }

    /// Sets the value that [`JobContext::is_draining`] returns in all executions.
    pub(super) fn set_draining(&self, is_draining: bool) {
        self.link.is_draining.store(is_draining, Ordering::Relaxed);
    }

    /// Asks an execution to stop.
    pub(super) fn stop(&self, execution: ExecutionId, cause: StopCause) {
        if let Some(active) = self.active.get(&execution) {
            active.stop.request_stop(cause);
        }
    }

    /// Drops the future of an execution at its next await.
    pub(super) fn kill(&self, execution: ExecutionId) {
        if let Some(active) = self.active.get(&execution) {
            active.stop.kill();
        }
    }

    /// Removes an ended execution and returns its remaining log lines.
    pub(super) fn remove(&mut self, execution: ExecutionId) -> Vec<pb::BizLogLine> {
        self.active.remove(&execution);
        self.journal.close(execution)
    }
}

impl Drop for RunnerPool {
    fn drop(&mut self) {
        self.active.values().for_each(|active| active.task.abort());
    }
}

/// Catches panics in user code.
fn catch_panic(
    running: impl Future<Output = JobResult<Bytes>> + Send,
) -> impl Future<Output = std::thread::Result<JobResult<Bytes>>> + Send {
    AssertUnwindSafe(running).catch_unwind()
}

/// Runs user code until it returns, panics or is killed. Also returns whether it was killed.
async fn until_killed(
    mut running: Pin<Box<impl Future<Output = std::thread::Result<JobResult<Bytes>>> + Send>>,
    order: &StopSignal,
) -> (JobResult<Bytes>, bool) {
    let result = tokio::select! {
        biased;
        result = &mut running => (result.unwrap_or_else(|panic| Err(panicked(panic.as_ref()))), false),
        () = order.killed() => (Err(anyhow!("killed: the execution did not stop within its grace period")), true),
    };
    // Destructors in user code can panic too.
    if std::panic::catch_unwind(AssertUnwindSafe(move || drop(running))).is_err() {
        raftsman_log::error!("an execution panicked while it was dropped");
    }
    result
}

/// Logs a failure and converts the result. Formatting or dropping the user's error can panic too.
fn conclude(
    result: JobResult<Bytes>,
    stop: &StopSignal,
    logged: Option<&pb::JobPush>,
) -> (Outcome, Option<pb::ErrorOrigin>) {
    let convert = move || {
        let result = stop.checkpoints.overrule(result);
        if let (Some(push), Err(error)) = (logged, &result)
            && is_failure(error)
        {
            // The debug format has the causes and, with RUST_BACKTRACE=1, the stack.
            raftsman_log::error!(
                kind = push.kind,
                run = push.run_id,
                attempt = push.attempt,
                ?error,
                "job failed"
            );
        }
        with_origin(result)
    };
    std::panic::catch_unwind(AssertUnwindSafe(convert))
        .unwrap_or_else(|panic| with_origin(Err(panicked(panic.as_ref()))))
}

fn with_origin(result: JobResult<Bytes>) -> (Outcome, Option<pb::ErrorOrigin>) {
    let origin = result.as_ref().err().and_then(panics::origin);
    (outcome(result), origin)
}

#[cfg(test)]
mod tests {
    use raftsman_domain::{Action, BizLogLevel, Millis, SystemClock};
    use raftsman_protocol::{Payload, timestamp};

    use super::super::{JobRunner, runner::TypedRunner};
    use super::*;

    #[derive(serde::Serialize, serde::Deserialize)]
    struct Order {
        what: String,
    }
    impl Payload for Order {
        const KIND: &'static str = "order";
    }

    /// A value that panics when it is dropped.
    struct Bomb;
    impl Drop for Bomb {
        fn drop(&mut self) {
            panic!("while dropping");
        }
    }

    async fn handle(context: JobContext, order: Order) -> JobResult<String> {
        match order.what.as_str() {
            "panic" => panic!("at the disco"),
            "fail" => Err(JobError::fail("no carrier")),
            "wait" => {
                context.cancelled().await;
                Err(JobError::Cancelled.into())
            }
            "hang" => {
                let _bomb = Bomb;
                std::future::pending().await
            }
            what => Ok(format!("{what} {}", context.fencing_token())),
        }
    }

    fn pool() -> (RunnerPool, mpsc::Receiver<EndedExecution>) {
        let clock: Arc<dyn Clock> = Arc::new(SystemClock);
        let runner: Arc<dyn RawRunner> = Arc::new(TypedRunner::<Order, _>::new(handle));
        let runners = Runners { by_kind: [("order".to_owned(), runner)].into(), ..Runners::default() };
        let (ends, ended) = mpsc::channel(8);
        (
            RunnerPool::new(
                runners,
                Arc::new(Journal::new(clock.clone(), BizLogLevel::Debug)),
                clock,
                WorkflowLink::in_memory("w1", Arc::default()),
                ends,
            ),
            ended,
        )
    }

    fn begin(pool: &mut RunnerPool, kind: &str, payload: &str, start_at: Option<prost_types::Timestamp>) {
        let push = pb::JobPush { execution: 7, kind: kind.into(), start_at, ..Default::default() };
        pool.start(Arc::new(push), Bytes::copy_from_slice(payload.as_bytes()));
    }

    async fn run_to_end(kind: &str, payload: &str, action: impl FnOnce(&mut RunnerPool)) -> (Action, String) {
        let (mut pool, mut ends) = pool();
        begin(&mut pool, kind, payload, None);
        action(&mut pool);
        let ended = ends.recv().await.expect("every execution ends").outcome;
        let text = if ended.error.is_empty() {
            String::from_utf8(ended.result.to_vec()).unwrap()
        } else {
            ended.error
        };
        (ended.action, text)
    }

    #[tokio::test]
    async fn runner_results_map_to_outcomes() {
        let order = |what: &str| format!(r#"{{"what":"{what}"}}"#);
        let just_run = |_: &mut RunnerPool| {};
        assert_eq!(
            run_to_end("order", &order("ship"), just_run).await,
            (Action::ExecuteSuccess, "\"ship 7\"".into())
        );
        assert_eq!(
            run_to_end("order", &order("fail"), just_run).await,
            (Action::ExecuteFailed, "no carrier".into())
        );
        let panicked = run_to_end("order", &order("panic"), just_run).await;
        assert_eq!(panicked, (Action::ExecuteException, "panicked: at the disco".into()));
        let (action, error) = run_to_end("order", "not json", just_run).await;
        assert!(
            action == Action::ExecuteFailed && error.starts_with("the payload is not a order"),
            "{error}"
        );
        assert_eq!(run_to_end("other", "", just_run).await.0, Action::ExecuteFailed);
    }

    #[tokio::test]
    async fn an_execution_stops_when_it_is_asked_and_is_killed_when_it_does_not() {
        let stopped = run_to_end("order", r#"{"what":"wait"}"#, |pool| {
            pool.stop(ExecutionId::from_u64(7), StopCause::TimedOut);
        });
        assert_eq!(stopped.await, (Action::ExecuteException, "cancelled".into()));
        let killed = run_to_end("order", r#"{"what":"hang"}"#, |pool| pool.kill(ExecutionId::from_u64(7)));
        assert!(killed.await.1.starts_with("killed"));
    }

    #[tokio::test]
    async fn only_executions_that_observed_the_stop_are_interrupted() {
        for (what, interrupted) in [("panic", false), ("wait", true)] {
            let (mut pool, mut ends) = pool();
            begin(&mut pool, "order", &format!(r#"{{"what":"{what}"}}"#), None);
            pool.stop(ExecutionId::from_u64(7), StopCause::CutOff);
            let ended = ends.recv().await.expect("it ends");
            assert_eq!(
                (ended.outcome.action, ended.interrupted),
                (Action::ExecuteException, interrupted),
                "{what}"
            );
        }
    }

    #[tokio::test]
    async fn delayed_execution_can_be_stopped_before_it_starts() {
        let (mut pool, mut ends) = pool();
        let start_at = Some(timestamp(SystemClock.wall() + Millis::from_secs(3600)));
        begin(&mut pool, "order", r#"{"what":"panic"}"#, start_at);
        pool.stop(ExecutionId::from_u64(7), StopCause::Terminated("by ann".into()));
        assert_eq!(ends.recv().await.expect("it ends").outcome.error, "cancelled");
    }

    #[test]
    fn a_plain_async_function_is_a_runner() {
        fn takes<P: Payload, R: JobRunner<P>>(_: R) {}
        takes(handle);
    }
}
