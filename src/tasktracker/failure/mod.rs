//! Decides which errors are failures of a job, names their causes, and calls the application's failure hook.
//!
//! The hook cannot change an outcome, and delays it only briefly.

mod handler;
pub(super) mod panics;

use std::borrow::Cow;
use std::fmt;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use raftsman_domain::Action;
use raftsman_protocol::pb;
use tokio::time::timeout;

use super::{JobContext, StopCause};

/// How long a result waits for the hook, so that a process that exits after its last job has usually reported it.
const HOOK_WAIT_MAX: Duration = Duration::from_secs(1);
/// How long a hook may continue in the background. This bounds the number of hanging hooks.
const HOOK_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) type FailureHook = Arc<dyn Fn(FailedExecution) -> BoxFuture<'static, ()> + Send + Sync>;

/// The argument of [`TaskTrackerBuilder::on_failure`](super::TaskTrackerBuilder::on_failure).
#[derive(Debug)]
#[non_exhaustive]
pub struct FailedExecution {
    /// The job's identity and params.
    pub context: JobContext,
    /// The runner's error, or a description of its panic or timeout.
    pub error: anyhow::Error,
    pub cause: FailureCause,
    /// Like [`JobContext::retries_left`], but 0 after a permanent failure.
    pub retries_left: Option<u32>,
}

/// Why an execution has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum FailureCause {
    /// The runner returned an error or panicked, or the payload could not be decoded.
    Error,
    /// The execution exceeded the job's run timeout.
    Timeout,
}

/// Writes `error` or `timeout`, as the other SDKs name them.
impl fmt::Display for FailureCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            FailureCause::Error => "error",
            FailureCause::Timeout => "timeout",
        })
    }
}

/// Names the cause of an error, as the class of an exception does. The cluster puts a job's failures with one name into one
/// group, whatever their messages are. Add it to an error as context, where it also becomes part of the message:
///
/// ```
/// use anyhow::Context;
/// use raftsman::JobResult;
/// use raftsman::tasktracker::ErrorName;
/// # fn charge(customer: &str) -> std::io::Result<()> { Ok(()) }
/// # fn example() -> JobResult {
/// charge("Ann").context(ErrorName::new("card declined"))?;
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ErrorName(Cow<'static, str>);

impl ErrorName {
    /// The name should be constant. If an error has several, the outermost one counts.
    pub fn new(name: impl Into<Cow<'static, str>>) -> ErrorName {
        ErrorName(name.into())
    }
}

impl fmt::Display for ErrorName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Returns the name of an error, or the place of a panic.
pub(super) fn origin(error: &anyhow::Error) -> Option<pb::ErrorOrigin> {
    match error.downcast_ref::<ErrorName>() {
        Some(name) => Some(pb::ErrorOrigin { r#type: name.to_string(), ..pb::ErrorOrigin::default() }),
        None => panics::origin(error),
    }
}

/// Returns `None` if an error with this action is no failure. `stop` is the request that interrupted the execution, if any.
pub(super) fn cause_of(action: Action, stop: Option<&StopCause>) -> Option<FailureCause> {
    match stop {
        Some(StopCause::TimedOut) => Some(FailureCause::Timeout),
        Some(StopCause::Terminated(_)) => None,
        // The session returns such an execution to the cluster.
        Some(StopCause::CutOff | StopCause::Draining) if action == Action::ExecuteException => None,
        Some(StopCause::CutOff | StopCause::Draining) | None => Some(FailureCause::Error),
    }
}

/// Runs the hook in its own task. The wait stays within one grace period, so that the cluster does not give up on a timed-out run.
pub(super) async fn report(hook: FailureHook, mut failure: FailedExecution) {
    if failure.cause == FailureCause::Timeout {
        failure.error = failure.error.context(StopCause::TimedOut);
    }
    let (run, wait) = (failure.context.run_id().to_owned(), HOOK_WAIT_MAX.min(failure.context.stop.grace));
    let reporting = tokio::spawn(async move {
        let hook = AssertUnwindSafe(async move { hook(failure).await });
        match timeout(HOOK_TIMEOUT, hook.catch_unwind()).await {
            Ok(Ok(())) => {}
            Ok(Err(panic)) => {
                raftsman_log::error!(run, error = %panics::panicked(panic.as_ref()), "the failure hook failed");
            }
            Err(_) => raftsman_log::error!(
                run,
                "the failure hook did not return within {HOOK_TIMEOUT:?} and was dropped"
            ),
        }
    });
    let _continues = timeout(wait, reporting).await;
}
