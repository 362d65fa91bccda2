//! [`JobContext`]: the information, stop signal, progress reporting and logging that user code gets for one
//! execution.

use std::collections::BTreeMap;
use std::fmt;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use raftsman_domain::{ExecutionId, Timestamp, TraceContext};
use raftsman_protocol::{pb, read_timestamp};
use tokio::sync::Notify;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::attempts::RunLock;
use super::checkpoint::{CheckpointSlot, OnceScope};
use super::workflow::{OutputSlot, WorkflowLink};
use super::{BizLogger, Journal};

/// The reason why an execution is asked to stop.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StopCause {
    /// A user cancelled or terminated the job. The string is the user's reason and may be empty.
    Terminated(String),
    /// The execution exceeded the job's run timeout.
    TimedOut,
    /// The TaskTracker has lost contact with the cluster, which will soon run the job elsewhere.
    CutOff,
    /// The TaskTracker is stopping and its drain timeout has passed.
    Draining,
}

impl fmt::Display for StopCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            StopCause::Terminated(reason) if reason.is_empty() => f.write_str("terminated"),
            StopCause::Terminated(reason) => write!(f, "terminated: {reason}"),
            StopCause::TimedOut => f.write_str("ran longer than its run timeout"),
            StopCause::CutOff => f.write_str("stopped: the tasktracker was cut off from the cluster"),
            StopCause::Draining => f.write_str("stopped: the tasktracker is draining"),
        }
    }
}

/// The stop signal of one execution. The session sets it and user code observes it.
#[derive(Debug, Default)]
pub(super) struct StopSignal {
    request: OnceLock<StopRequest>,
    requested: Notify,
    observed: AtomicBool,
    /// Whether the job has seen the stop outside any `once`, and so may have passed it on to all that are running.
    has_spread: AtomicBool,
    killed: Notify,
    /// Cleanup tasks that must finish before the execution counts as ended.
    cleanup_tasks: Mutex<Vec<JoinHandle<()>>>,
    /// The execution's items and steps. They share this allocation, so that other jobs need no additional one.
    pub(super) output: OutputSlot,
    pub(super) checkpoints: CheckpointSlot,
    /// How long the `once` calls of a failed runner may continue.
    pub(super) grace: Duration,
    /// The last reported progress and total, which each checkpoint stores.
    pub(super) progress: Mutex<(u64, u64)>,
    /// Keeps later attempts of the run waiting, until this one has ended or parked.
    pub(super) run_lock: Mutex<Option<RunLock>>,
}

#[derive(Debug)]
pub(super) struct StopRequest {
    pub(super) cause: StopCause,
    pub(super) at: Instant,
    /// The time from the request until the execution is killed.
    pub(super) grace: Duration,
}

impl StopSignal {
    pub(super) fn new(grace: Duration) -> StopSignal {
        StopSignal { grace, ..StopSignal::default() }
    }

    /// Asks the execution to stop. Only the first cause is recorded.
    pub(super) fn request_stop_within(&self, cause: StopCause, grace: Duration) {
        let _ = self.request.set(StopRequest { cause, at: Instant::now(), grace });
        self.requested.notify_waiters();
    }

    #[cfg(test)]
    pub(super) fn request_stop(&self, cause: StopCause) {
        self.request_stop_within(cause, self.grace);
    }

    /// Waits for a stop request, which this does not mark as observed.
    pub(super) async fn requested(&self) {
        let mut notified = pin!(self.requested.notified());
        // Register before checking the cause, so that a concurrent notification is not missed.
        notified.as_mut().enable();
        if self.request.get().is_none() {
            notified.await;
        }
    }

    /// Returns the cause of the stop request, which this does not mark as observed.
    pub(super) fn cause(&self) -> Option<&StopCause> {
        self.request().map(|request| &request.cause)
    }

    pub(super) fn request(&self) -> Option<&StopRequest> {
        self.request.get()
    }

    /// Kills an execution that did not stop within its grace period.
    pub(super) fn kill(&self) {
        self.killed.notify_one();
    }

    /// Waits until [`StopSignal::kill`] is called.
    pub(super) async fn killed(&self) {
        self.killed.notified().await;
    }

    /// Returns whether the job was told of the stop, and therefore cannot succeed. If it was not, an error from it is a
    /// failure of the job and not an interruption.
    pub(super) fn is_observed(&self) -> bool {
        self.observed.load(Ordering::Relaxed)
    }

    pub(super) fn has_spread(&self) -> bool {
        self.has_spread.load(Ordering::Relaxed)
    }

    /// Waits for the tasks registered with [`JobContext::add_cleanup_task`].
    pub(super) async fn wait_for_cleanup(&self) {
        loop {
            let Some(task) = self.cleanup_tasks.lock().pop() else { return };
            // A task that panicked also counts as finished.
            let _ = task.await;
        }
    }

    /// Records that the stop has made a call fail, which interrupts only the `once` calls around it.
    pub(super) fn mark_observed(&self) {
        self.observed.store(true, Ordering::Relaxed);
        OnceScope::interrupt_current();
    }

    /// Records that the job has seen the stop. Outside a `once`, the caller may be a task that works for any of them.
    pub(super) fn mark_seen(&self) {
        self.mark_observed();
        if OnceScope::current().is_none() {
            self.has_spread.store(true, Ordering::Relaxed);
        }
    }
}

/// The context of one execution, passed to its runner. Cloning is cheap.
#[derive(Clone)]
pub struct JobContext {
    pub(super) push: Arc<pb::JobPush>,
    pub(super) stop: Arc<StopSignal>,
    journal: Arc<Journal>,
    deadline: Option<Instant>,
    pub(super) link: Arc<WorkflowLink>,
}

impl fmt::Debug for JobContext {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "JobContext({} {})", self.run_id(), self.execution_id())
    }
}

impl JobContext {
    pub(super) fn new(
        push: Arc<pb::JobPush>,
        stop: Arc<StopSignal>,
        journal: Arc<Journal>,
        deadline: Option<Instant>,
        link: Arc<WorkflowLink>,
    ) -> JobContext {
        JobContext { push, stop, journal, deadline, link }
    }

    /// Returns a number that increases with each execution of a run. Pass it to the systems that the job
    /// writes to, and have them reject a token smaller than the largest they have seen.
    pub fn fencing_token(&self) -> u64 {
        self.push.execution
    }

    /// Returns the execution's id. Its numeric value is the fencing token.
    pub fn execution_id(&self) -> ExecutionId {
        ExecutionId::from_u64(self.push.execution)
    }

    /// Returns the job id, such as `42.0`.
    pub fn job_id(&self) -> &str {
        &self.push.job_id
    }

    /// Returns the run id, such as `42.0/3`. It is the same for every retry.
    pub fn run_id(&self) -> &str {
        &self.push.run_id
    }

    /// Returns the submitter's name for the job.
    pub fn task_id(&self) -> &str {
        &self.push.task_id
    }

    pub fn node_group(&self) -> &str {
        &self.push.node_group
    }

    pub fn kind(&self) -> &str {
        &self.push.kind
    }

    /// The media type of the payload.
    pub fn content_type(&self) -> &str {
        &self.push.content_type
    }

    /// The job's string parameters.
    pub fn params(&self) -> &BTreeMap<String, String> {
        &self.push.params
    }

    /// Returns the attempt number of this execution within its run, starting at 1.
    pub fn attempt(&self) -> u32 {
        self.push.attempt
    }

    /// Whether the run was attempted before.
    pub fn is_retry(&self) -> bool {
        self.push.attempt > 1
    }

    /// Returns the number of retries that the run has used. Reclaims are not included.
    pub fn retries(&self) -> u32 {
        self.push.retries
    }

    /// Returns how many retries remain if this execution fails, so 0 means that a failure ends the run.
    pub fn retries_left(&self) -> Option<u32> {
        self.push.retries_left
    }

    /// Returns how many times the run was reclaimed from a TaskTracker that went offline.
    pub fn reclaims(&self) -> u32 {
        self.push.reclaims
    }

    /// Returns the failure that this job handles, if it is a failure handler.
    pub fn failure(&self) -> Option<&pb::RunFailure> {
        self.push.failure.as_ref()
    }

    /// Returns the identity of the TaskTracker that runs this execution.
    pub fn tasktracker(&self) -> &str {
        &self.link.identity
    }

    /// Returns the run's scheduled time, which a retry does not change. Returns the Unix epoch if the cluster
    /// did not send one.
    pub fn planned_time(&self) -> Timestamp {
        self.push.planned_time.and_then(|at| read_timestamp(at).ok()).unwrap_or_default()
    }

    /// Returns when the run timeout will stop the execution, or `None` if the job has no run timeout.
    pub fn deadline(&self) -> Option<Instant> {
        self.deadline
    }

    /// Returns the W3C trace context of the submit, if it had one.
    pub fn trace(&self) -> Option<TraceContext> {
        let trace = self.push.trace.clone()?;
        Some(TraceContext { traceparent: trace.traceparent, tracestate: trace.tracestate })
    }

    /// Waits until the execution is asked to stop. The execution then cannot succeed, whatever the runner returns. If the
    /// runner does not return within a grace period, its future is dropped.
    pub async fn cancelled(&self) {
        self.stop.requested().await;
        self.stop.mark_seen();
    }

    /// Returns whether the execution has been asked to stop. Once this has returned true, the execution cannot succeed.
    pub fn is_cancelled(&self) -> bool {
        self.stop_cause().is_some()
    }

    /// Like [`JobContext::is_cancelled`], and returns why the execution was asked to stop.
    pub fn stop_cause(&self) -> Option<&StopCause> {
        self.stop.cause().inspect(|_| self.stop.mark_seen())
    }

    /// Returns whether the TaskTracker has begun to drain, because it is shutting down or an operator has drained it. This
    /// does not stop the execution. A long job can save its cursor and call [`JobContext::snooze`] with a delay of zero, so
    /// that another TaskTracker continues it before the drain timeout interrupts its work.
    pub fn is_draining(&self) -> bool {
        self.link.is_draining.load(Ordering::Relaxed)
    }

    /// Delays the end of the execution until `task` finishes, even if the runner's future was dropped.
    #[cfg(feature = "cli")]
    pub(super) fn add_cleanup_task(&self, task: JoinHandle<()>) {
        self.stop.cleanup_tasks.lock().push(task);
    }

    /// Reports progress. A `total` of 0 means unknown. If several updates are pending, only the latest is
    /// sent.
    pub fn progress(&self, done: u64, total: u64) {
        self.progress_with_message(done, total, String::new());
    }

    /// Like [`JobContext::progress`], with a short text about the current work. The text is cut after 256 bytes.
    pub fn progress_with_message(&self, done: u64, total: u64, message: impl Into<String>) {
        *self.stop.progress.lock() = (done, total);
        let execution = self.push.execution;
        self.journal.progress(pb::ExecutionProgress { execution, done, total, message: message.into() });
    }

    /// Returns a logger that writes to the job log.
    pub fn biz_logger(&self) -> BizLogger {
        BizLogger::new(self.execution_id(), Arc::clone(&self.journal))
    }
}
