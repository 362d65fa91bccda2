//! The traits that user code implements, and the mapping from a runner's return value to one of LTS's four
//! outcomes.
//!
//! `Ok` is `EXECUTE_SUCCESS`. An error is `EXECUTE_EXCEPTION` unless its chain contains a [`JobError`] that
//! selects another outcome. Runners are invoked by `pool`.

use std::future::Future;
use std::marker::PhantomData;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use raftsman_domain::{Action, Millis, Outcome, limits};
use raftsman_protocol::payload::{decode_payload, encode};
use raftsman_protocol::{Payload, truncate_utf8};
use serde::Serialize;

use super::excerpt::excerpt;
use super::{JobContext, SignalTimeout};

/// A notification quotes only the beginning of an error, so the innermost cause must start within about this many bytes.
const SUMMARY_BYTES_MAX: usize = 180;

/// The return type of a runner. `?` converts any standard error.
pub type JobResult<T = ()> = Result<T, anyhow::Error>;

/// An error that selects the outcome of an execution. It is recognised anywhere in the error chain, so
/// context can be added to it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum JobError {
    /// `EXECUTE_FAILED`: the run has failed permanently and is not retried.
    #[error("{0}")]
    Fail(String),
    /// `EXECUTE_LATER`: if the run has retries left, it is retried after `after`, or after its retry policy's
    /// delay if `after` is `None`.
    #[error("{why}")]
    Later { after: Option<Duration>, why: String },
    /// The runner returned early because it was asked to stop.
    #[error("cancelled")]
    Cancelled,
}

impl JobError {
    /// Fails the run permanently, without a retry.
    pub fn fail(why: impl Into<String>) -> anyhow::Error {
        JobError::Fail(why.into()).into()
    }

    /// Requests a retry after `after`. The retry counts towards the job's retry limit.
    pub fn retry_in(after: Duration, why: impl Into<String>) -> anyhow::Error {
        JobError::Later { after: Some(after), why: why.into() }.into()
    }

    /// Requests a retry after the delay of the job's retry policy. The retry counts towards the job's retry
    /// limit.
    pub fn later(why: impl Into<String>) -> anyhow::Error {
        JobError::Later { after: None, why: why.into() }.into()
    }
}

/// Runs jobs whose payload is a `P`. The trait is also implemented for async functions that take a
/// [`JobContext`] and a payload.
pub trait JobRunner<P: Payload>: Send + Sync + 'static {
    /// The job's result. It is returned to the submitter as JSON of at most 64 KiB; a larger result fails the
    /// run.
    type Output: Serialize + Send;

    /// Runs one execution. Long-running code should watch [`JobContext::cancelled`], because the future is
    /// dropped after a grace period.
    ///
    /// # Errors
    /// A [`JobError`] selects the outcome. Any other error is an `EXECUTE_EXCEPTION`.
    fn run(&self, context: JobContext, payload: P) -> impl Future<Output = JobResult<Self::Output>> + Send;
}

impl<P, F, Running, T> JobRunner<P> for F
where
    P: Payload,
    F: Fn(JobContext, P) -> Running + Send + Sync + 'static,
    Running: Future<Output = JobResult<T>> + Send,
    T: Serialize + Send,
{
    type Output = T;

    fn run(&self, context: JobContext, payload: P) -> impl Future<Output = JobResult<T>> + Send {
        self(context, payload)
    }
}

/// The future of a [`RawRunner`].
pub type RawRun<'a> = Pin<Box<dyn Future<Output = JobResult<Bytes>> + Send + 'a>>;

/// Runs jobs of any kind on their raw payload bytes. The shell and HTTP runners implement this trait.
pub trait RawRunner: Send + Sync + 'static {
    /// Runs one execution and returns the result as bytes.
    fn run_raw(&self, context: JobContext, payload: Bytes) -> RawRun<'_>;

    /// Returns whether failed executions are logged through `tracing`. Typed runners log them. By default a raw runner does not,
    /// because the failures of a command or a request are not faults of the process that runs it.
    fn logs_failures(&self) -> bool {
        false
    }
}

/// The settings of a TaskTracker for its typed runners. They are shared, because a runner may be registered before they are set.
#[derive(Default)]
pub(super) struct TypedSettings {
    pub(super) fail_undecodable: AtomicBool,
    pub(super) ignore_at_most_once: AtomicBool,
}

/// Adapts a typed runner to [`RawRunner`] by decoding the payload and encoding the result as JSON.
pub(super) struct TypedRunner<P, R> {
    runner: R,
    pub(super) settings: Arc<TypedSettings>,
    /// The payload of a failure handler is that of its job, whose at-most-once declaration does not cover the handler.
    pub(super) is_at_most_once: bool,
    payload: PhantomData<fn(P)>,
}

impl<P: Payload, R: JobRunner<P>> TypedRunner<P, R> {
    pub(super) fn new(runner: R) -> TypedRunner<P, R> {
        TypedRunner {
            runner,
            settings: Arc::default(),
            is_at_most_once: P::AT_MOST_ONCE,
            payload: PhantomData,
        }
    }

    async fn run_typed(&self, context: JobContext, payload: Bytes) -> JobResult<Bytes> {
        let payload: P = decode_payload(&payload, context.content_type()).map_err(|error| {
            // The decoder quotes the value that it rejects.
            let details: &dyn std::fmt::Display = if P::SECRET_PAYLOAD || context.push.secret_payload() {
                &"the details are hidden, because the payload is secret"
            } else {
                &error
            };
            let why = format!("the payload is not a {}: {details}", P::KIND);
            let is_retried = P::RETRY_UNDECODABLE && !self.settings.fail_undecodable.load(Ordering::Relaxed);
            if is_retried { anyhow::Error::msg(why) } else { JobError::fail(why) }
        })?;
        if self.is_at_most_once
            && !context.push.at_most_once()
            && !self.settings.ignore_at_most_once.load(Ordering::Relaxed)
        {
            context.at_most_once().await?;
        }
        let output = self.runner.run(context, payload).await?;
        let result = encode(&output)
            .map_err(|error| JobError::fail(format!("the result cannot be written as JSON: {error}")))?;
        // Middleware must see this failure, so it cannot wait for the pool's check.
        within_limit(result.into())
    }
}

impl<P: Payload, R: JobRunner<P>> RawRunner for TypedRunner<P, R> {
    fn run_raw(&self, context: JobContext, payload: Bytes) -> RawRun<'_> {
        Box::pin(self.run_typed(context, payload))
    }

    fn logs_failures(&self) -> bool {
        true
    }
}

/// Fails the run permanently if its result is too large.
pub(super) fn within_limit(result: Bytes) -> JobResult<Bytes> {
    let (size, limit) = (result.len(), limits::RESULT_BYTES_MAX);
    if size > limit {
        return Err(JobError::fail(format!("the result has {size} bytes; at most {limit} are allowed")));
    }
    Ok(result)
}

/// Converts a runner's return value to an outcome.
pub(super) fn outcome(returned: JobResult<Bytes>) -> Outcome {
    match returned.and_then(within_limit) {
        Ok(result) => {
            Outcome { action: Action::ExecuteSuccess, result, error: String::new(), retry_after: None }
        }
        Err(error) => failed(&error),
    }
}

/// Returns whether an error is a failure, and not a request for a retry or the response to a stop signal.
pub(super) fn is_failure(error: &anyhow::Error) -> bool {
    !matches!(marker(error), Some(JobError::Later { .. } | JobError::Cancelled))
}

fn marker(error: &anyhow::Error) -> Option<&JobError> {
    error.downcast_ref().or_else(|| error.chain().find_map(|cause| cause.downcast_ref()))
}

/// Converts an error to an outcome.
pub(super) fn failed(error: &anyhow::Error) -> Outcome {
    let text = describe(error);
    match marker(error) {
        Some(JobError::Fail(_)) => error_outcome(Action::ExecuteFailed, text),
        Some(JobError::Later { after, .. }) => {
            Outcome { retry_after: after.map(Millis::from), ..error_outcome(Action::ExecuteLater, text) }
        }
        None if error.chain().any(|cause| cause.is::<SignalTimeout>()) => {
            error_outcome(Action::ExecuteFailed, text)
        }
        Some(JobError::Cancelled) | None => error_outcome(Action::ExecuteException, text),
    }
}

/// Formats an error with its causes. A long chain is preceded by a summary that names the innermost one.
fn describe(error: &anyhow::Error) -> String {
    let (chain, cause) = (format!("{error:#}"), error.root_cause().to_string());
    if chain.len() <= SUMMARY_BYTES_MAX + cause.len() {
        return chain;
    }
    format!("{}\nCaused by: {cause}\n{chain}", truncate_utf8(error.to_string(), SUMMARY_BYTES_MAX))
}

/// Returns an outcome with an error message and no result.
pub(super) fn error_outcome(action: Action, error: String) -> Outcome {
    let error = excerpt(error, limits::ERROR_BYTES_MAX);
    Outcome { action, result: Bytes::new(), error, retry_after: None }
}

#[cfg(test)]
mod tests {
    use anyhow::Context as _;

    use super::*;

    fn outcome_of(error: anyhow::Error) -> (Action, String, Option<Millis>) {
        let outcome = outcome(Err(error));
        (outcome.action, outcome.error, outcome.retry_after)
    }

    #[test]
    fn errors_are_exceptions_unless_the_chain_contains_a_job_error() {
        let io = std::io::Error::other("disk on fire");
        assert_eq!(outcome_of(io.into()), (Action::ExecuteException, "disk on fire".into(), None));
        let fail =
            Err::<(), _>(JobError::fail("no carrier")).context("shipping").context("order 7").unwrap_err();
        assert_eq!(outcome_of(fail), (Action::ExecuteFailed, "order 7: shipping: no carrier".into(), None));
        let later = JobError::retry_in(Duration::from_secs(5), "busy");
        assert_eq!(outcome_of(later), (Action::ExecuteLater, "busy".into(), Some(Millis::from_secs(5))));
        assert_eq!(outcome_of(JobError::Cancelled.into()).0, Action::ExecuteException);
    }

    #[test]
    fn oversized_result_fails_the_run_and_long_error_is_truncated() {
        let large = outcome(Ok(vec![0; limits::RESULT_BYTES_MAX + 1].into()));
        assert_eq!(large.action, Action::ExecuteFailed);
        let long =
            anyhow::anyhow!("shipping: {} disk quota exceeded", "订单 ".repeat(limits::ERROR_BYTES_MAX));
        let error = outcome(Err(long)).error;
        assert!(error.starts_with("shipping: 订单 ") && error.ends_with(" disk quota exceeded"), "{error}");
        assert!(error.len() <= limits::ERROR_BYTES_MAX && error.contains(" bytes cut ...]"), "{error}");
    }
}
