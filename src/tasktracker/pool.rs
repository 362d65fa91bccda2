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
use raftsman_domain::shell_command::SHELL_KIND;
use raftsman_domain::{Action, Clock, ExecutionId, Outcome, Timestamp};
use raftsman_protocol::{pb, read_duration, read_timestamp};
use tokio::sync::mpsc;
use tokio::task::AbortHandle;
use tokio::time::Instant;
use tracing::Instrument;

use super::attempts::{Attempt, Attempts};
use super::context::StopSignal;
use super::failure::panics::panicked;
use super::failure::{self, FailedExecution, FailureCause, FailureHook};
use super::middleware::{self, Middleware};
use super::runner::{failed, is_failure, outcome, within_limit};
use super::session::GRACE_DEFAULT;
use super::workflow::WorkflowLink;
use super::{JobContext, JobError, JobResult, Journal, RawRunner, StopCause};

/// How an execution ended.
#[derive(Clone, Debug)]
pub(super) struct EndedExecution {
    pub(super) execution: ExecutionId,
    pub(super) outcome: Outcome,
    /// The name of the execution's error, or the place where it panicked.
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
    pub(super) secret_kinds: Vec<String>,
    pub(super) failure_handler_kinds: Vec<String>,
    pub(super) middleware: Vec<Middleware>,
    pub(super) on_failure: Option<FailureHook>,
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

    /// A fallback runner would take a command for its own data.
    pub(super) fn excludes_commands(&self) -> bool {
        self.any.is_some() && !self.by_kind.contains_key(SHELL_KIND)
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
    attempts: Attempts,
    /// Receives the ended executions. The channel is sized for the initial concurrency, so that a send does
    /// not normally wait.
    ends: mpsc::Sender<EndedExecution>,
}

#[derive(Debug)]
struct ActiveExecution {
    run_id: String,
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
            attempts: Attempts::default(),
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
        let (attempt, run_id) = (self.attempts.begin(&push, &payload), push.run_id.clone());
        let (context, begin) = self.context(push, Arc::clone(&stop), started_at);
        let hook = self.runners.on_failure.clone().map(|hook| (hook, context.clone()));
        // Box the future first, so that passing it on moves only a pointer.
        let running = Box::pin(catch_panic(run(runner, context, payload, begin, attempt.clone())));
        let order = Arc::clone(&stop);
        let (ends, clock) = (self.ends.clone(), Arc::clone(&self.clock));
        let task = tokio::spawn(async move {
            let (result, killed) = until_killed(running, &order).await;
            let interrupted = killed || order.is_observed();
            let stop = order.cause().filter(|_| interrupted);
            let Conclusion { outcome, origin, failure } = conclude(result, &order, stop, logged.as_deref());
            order.wait_for_cleanup().await;
            attempt.end(&order, (outcome.action == Action::ExecuteSuccess).then_some(&outcome.result));
            let ended_at = clock.wall();
            match (hook, failure) {
                // The box keeps this state out of the future of every other execution.
                (Some((hook, context)), Some((error, cause))) => {
                    let is_permanent = outcome.action == Action::ExecuteFailed;
                    let retries_left = if is_permanent { Some(0) } else { context.retries_left() };
                    let failure = FailedExecution { context, error, cause, retries_left };
                    Box::pin(failure::report(hook, failure)).await;
                }
                (_, failure) => drop_guarded(failure),
            }
            // The send fails only if the TaskTracker has stopped.
            let _ = ends
                .send(EndedExecution { execution, outcome, origin, interrupted, started_at, ended_at })
                .await;
        });
        self.active.insert(execution, ActiveExecution { run_id, stop, task: task.abort_handle() });
    }

    /// Returns the context of an execution, and its start if that is in the future.
    fn context(
        &self,
        push: Arc<pb::JobPush>,
        stop: Arc<StopSignal>,
        now: Timestamp,
    ) -> (JobContext, Option<Instant>) {
        let timeout = push.run_timeout.and_then(|span| read_duration(span).ok());
        let start_at = push.start_at.and_then(|at| read_timestamp(at).ok()).unwrap_or(now);
        let begin = Instant::now() + start_at.since(now).into();
        let deadline = timeout.map(|span| begin + span.into());
        let context =
            JobContext::new(push, stop, Arc::clone(&self.journal), deadline, Arc::clone(&self.link));
        (context, (start_at > now).then_some(begin))
    }

    /// Sets the value that [`JobContext::is_draining`] returns in all executions.
    pub(super) fn set_draining(&self, is_draining: bool) {
        self.link.is_draining.store(is_draining, Ordering::Relaxed);
    }

    /// Returns the executions whose at-most-once mark was committed since the last call.
    pub(super) fn take_confirmed_marks(&self) -> Vec<ExecutionId> {
        std::mem::take(&mut self.link.confirmed_marks.lock())
    }

    /// Notes that the cluster has accepted the result of an execution.
    pub(super) fn on_accepted(&mut self, execution: ExecutionId) {
        self.attempts.forget(execution);
    }

    /// Asks an execution to stop. It will be killed after `grace`.
    pub(super) fn stop(&self, execution: ExecutionId, cause: StopCause, grace: Duration) {
        if let Some(active) = self.active.get(&execution) {
            active.stop.request_stop_within(cause, grace);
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
        if let Some(active) = self.active.remove(&execution) {
            self.attempts.end(execution, active.run_id);
        }
        self.journal.close(execution)
    }
}

impl Drop for RunnerPool {
    fn drop(&mut self) {
        self.active.values().for_each(|active| active.task.abort());
    }
}

fn run(
    runner: Option<Arc<dyn RawRunner>>,
    context: JobContext,
    payload: Bytes,
    begin: Option<Instant>,
    attempt: Attempt,
) -> impl Future<Output = JobResult<Bytes>> + Send + 'static {
    let push = &context.push;
    let span =
        raftsman_log::info_span!("job", job = push.job_id, run = push.run_id, execution = push.execution_id);
    let trace = push.trace.clone();
    let header = execution_header(context.fencing_token(), context.node_group(), context.tasktracker());
    let running = async move {
        let runner = runner.ok_or_else(|| JobError::fail(format!("no runner for {:?}", context.kind())))?;
        tokio::select! {
            biased;
            earlier = attempt.take_turn(&context.stop) => if let Some(result) = earlier {
                return Ok(result);
            },
            () = context.cancelled() => return Err(anyhow!("an earlier attempt of the run had not ended")),
        }
        if let Some(begin) = begin {
            tokio::select! {
                () = tokio::time::sleep_until(begin) => {}
                () = context.cancelled() => return Err(JobError::Cancelled.into()),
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
    drop_guarded(running);
    result
}

/// Destructors in user code can panic too.
fn drop_guarded<T>(value: T) {
    if std::panic::catch_unwind(AssertUnwindSafe(move || drop(value))).is_err() {
        raftsman_log::error!("an execution panicked while it was dropped");
    }
}

struct Conclusion {
    outcome: Outcome,
    origin: Option<pb::ErrorOrigin>,
    /// Set unless the execution has succeeded, has begun a wait or was stopped for a reason other than its timeout.
    failure: Option<(anyhow::Error, FailureCause)>,
}

/// Logs an error and converts the result. Formatting the user's error can panic too.
fn conclude(
    result: JobResult<Bytes>,
    signal: &StopSignal,
    stop: Option<&StopCause>,
    logged: Option<&pb::JobPush>,
) -> Conclusion {
    let of_error = |error: anyhow::Error| {
        let (outcome, origin) = (failed(&error), failure::origin(&error));
        let cause =
            if signal.checkpoints.is_parked() { None } else { failure::cause_of(outcome.action, stop) };
        if let Some(pb::JobPush { kind, run_id: run, attempt, .. }) = logged
            && is_failure(&error)
        {
            match cause {
                // The debug format has the causes and, with RUST_BACKTRACE=1, the stack.
                Some(_) => raftsman_log::error!(kind, run, attempt, ?error, "job failed"),
                None => raftsman_log::info!(kind, run, attempt, %error, "job stopped"),
            }
        }
        Conclusion { outcome, origin, failure: cause.map(|cause| (error, cause)) }
    };
    let convert = || match signal.checkpoints.overrule(result) {
        Ok(result) => Conclusion { outcome: outcome(Ok(result)), origin: None, failure: None },
        Err(error) => of_error(as_interruption(error, signal, stop)),
    };
    std::panic::catch_unwind(AssertUnwindSafe(convert))
        .unwrap_or_else(|panic| of_error(panicked(panic.as_ref())))
}

/// Discards the outcome that a job has chosen after the TaskTracker interrupted it for its own reasons, so that a deploy
/// neither fails the run nor uses a retry.
fn as_interruption(error: anyhow::Error, signal: &StopSignal, stop: Option<&StopCause>) -> anyhow::Error {
    let is_returned = matches!(stop, Some(StopCause::CutOff | StopCause::Draining));
    if is_returned && !signal.checkpoints.is_parked() && failed(&error).action != Action::ExecuteException {
        return anyhow!("{error:#}");
    }
    error
}

#[cfg(test)]
mod tests {
    use raftsman_domain::{BizLogLevel, Millis, SystemClock};
    use raftsman_protocol::{Payload, timestamp};

    use super::super::{ErrorName, JobRunner, runner::TypedRunner};
    use super::*;

    const GRACE: Duration = Duration::from_secs(10);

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
            "break" => {
                context.cancelled().await;
                Ok("half done".into())
            }
            "decline" => {
                context.cancelled().await;
                Err(JobError::fail("card declined"))
            }
            "later" => Err(JobError::later("busy")),
            "snooze" => context.snooze(Duration::from_secs(60)).await,
            "named" => {
                Err(JobError::fail("Ann has no card").context(ErrorName::new("declined")).context("order 7"))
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
            action == Action::ExecuteException && error.starts_with("the payload is not a order"),
            "{error}"
        );
        assert_eq!(run_to_end("other", "", just_run).await.0, Action::ExecuteFailed);
    }

    #[tokio::test]
    async fn an_execution_stops_when_it_is_asked_and_is_killed_when_it_does_not() {
        let stopped = run_to_end("order", r#"{"what":"wait"}"#, |pool| {
            pool.stop(ExecutionId::from_u64(7), StopCause::TimedOut, GRACE);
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
            pool.stop(ExecutionId::from_u64(7), StopCause::CutOff, GRACE);
            let ended = ends.recv().await.expect("it ends");
            assert_eq!(
                (ended.outcome.action, ended.interrupted),
                (Action::ExecuteException, interrupted),
                "{what}"
            );
        }
    }

    #[tokio::test]
    async fn only_a_job_that_was_never_told_chooses_its_outcome_after_a_drain() {
        for (what, expected) in [
            ("ship", Action::ExecuteSuccess),
            ("fail", Action::ExecuteFailed),
            ("break", Action::ExecuteException),
            ("decline", Action::ExecuteException),
        ] {
            let drain =
                |pool: &mut RunnerPool| pool.stop(ExecutionId::from_u64(7), StopCause::Draining, GRACE);
            assert_eq!(
                run_to_end("order", &format!(r#"{{"what":"{what}"}}"#), drain).await.0,
                expected,
                "{what}"
            );
        }
    }

    #[tokio::test]
    async fn delayed_execution_can_be_stopped_before_it_starts() {
        let (mut pool, mut ends) = pool();
        let start_at = Some(timestamp(SystemClock.wall() + Millis::from_secs(3600)));
        begin(&mut pool, "order", r#"{"what":"panic"}"#, start_at);
        pool.stop(ExecutionId::from_u64(7), StopCause::Terminated("by ann".into()), GRACE);
        assert_eq!(ends.recv().await.expect("it ends").outcome.error, "cancelled");
    }

    /// Returns the calls of the failure hook.
    async fn failures(what: &str, action: impl FnOnce(&RunnerPool, ExecutionId)) -> Vec<String> {
        let ((mut pool, mut ends), calls) = (pool(), Arc::new(parking_lot::Mutex::new(Vec::new())));
        let recorded = Arc::clone(&calls);
        pool.runners.on_failure = Some(Arc::new(move |failure| {
            recorded.lock().push(format!("{} {}", failure.cause, failure.error));
            Box::pin(async {})
        }));
        begin(&mut pool, "order", &format!(r#"{{"what":"{what}"}}"#), None);
        action(&pool, ExecutionId::from_u64(7));
        ends.recv().await.expect("every execution ends");
        std::mem::take(&mut calls.lock())
    }

    #[tokio::test]
    async fn failure_hook_sees_errors_and_timeouts_but_no_stops_or_waits() {
        let errors = [
            ("fail", "no carrier"),
            ("later", "busy"),
            ("panic", "panicked: at the disco"),
            ("\"", "the payload is not"),
        ];
        for (what, error) in errors {
            let calls = failures(what, |_, _| {}).await;
            assert!(matches!(&calls[..], [call] if call.starts_with(&format!("error {error}"))), "{calls:?}");
        }
        for what in ["ship", "snooze"] {
            assert_eq!(failures(what, |_, _| {}).await, [""; 0], "{what}");
        }
        for cause in [
            StopCause::Terminated(String::new()),
            StopCause::Draining,
            StopCause::CutOff,
            StopCause::TimedOut,
        ] {
            let expected = Vec::from_iter(
                (cause == StopCause::TimedOut).then_some("timeout ran longer than its run timeout"),
            );
            assert_eq!(failures("wait", |pool, id| pool.stop(id, cause.clone(), GRACE)).await, expected);
            let kill = |pool: &RunnerPool, id| {
                pool.stop(id, cause.clone(), GRACE);
                pool.kill(id);
            };
            assert_eq!(failures("hang", kill).await, expected);
        }
    }

    #[tokio::test]
    async fn failure_hook_that_panics_or_hangs_changes_nothing() {
        let (release, released) = tokio::sync::watch::channel(());
        let hang = move |_| {
            let mut released = released.clone();
            async move { drop(released.changed().await) }.boxed()
        };
        let hooks: [FailureHook; 2] = [Arc::new(|_| panic!("in the hook")), Arc::new(hang)];
        for hook in hooks {
            let (mut pool, mut ends) = pool();
            (pool.runners.on_failure, pool.grace) = (Some(hook), Duration::from_millis(1));
            begin(&mut pool, "order", r#"{"what":"fail"}"#, None);
            assert_eq!(ends.recv().await.expect("it ends").outcome.error, "no carrier");
        }
        assert!(!release.is_closed(), "the hanging hook continues after the result");
    }

    #[tokio::test]
    async fn name_of_an_error_is_its_origin_and_keeps_its_outcome() {
        let (mut pool, mut ends) = pool();
        begin(&mut pool, "order", r#"{"what":"named"}"#, None);
        let EndedExecution { outcome, origin, .. } = ends.recv().await.expect("it ends");
        assert_eq!(
            (outcome.action, &*outcome.error),
            (Action::ExecuteFailed, "order 7: declined: Ann has no card")
        );
        assert_eq!(origin, Some(pb::ErrorOrigin { r#type: "declined".into(), ..Default::default() }));
    }

    #[test]
    fn a_plain_async_function_is_a_runner() {
        fn takes<P: Payload, R: JobRunner<P>>(_: R) {}
        takes(handle);
    }
}
