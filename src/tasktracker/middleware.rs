//! The chain of user functions around each execution.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;

use super::{JobContext, JobResult, RawRun, RawRunner};

pub(super) type Middleware = Arc<dyn Fn(JobContext, Bytes, NextRun) -> RawRun<'static> + Send + Sync>;

/// The rest of an execution: the inner middleware and the runner. See
/// [`TaskTrackerBuilder::middleware`](super::TaskTrackerBuilder::middleware).
pub struct NextRun(Arc<dyn RawRunner>);

impl fmt::Debug for NextRun {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("NextRun")
    }
}

impl NextRun {
    /// Continues the execution with this payload, and returns the encoded result.
    ///
    /// # Errors
    /// Returns the error of the inner middleware or of the runner.
    pub async fn run(self, context: JobContext, payload: Bytes) -> JobResult<Bytes> {
        self.0.run_raw(context, payload).await
    }
}

/// Wraps a runner so that the first middleware of `chain` is outermost.
pub(super) fn wrap(runner: Arc<dyn RawRunner>, chain: &[Middleware]) -> Arc<dyn RawRunner> {
    chain
        .iter()
        .rfold(runner, |inner, middleware| Arc::new(Wrapped { middleware: Arc::clone(middleware), inner }))
}

struct Wrapped {
    middleware: Middleware,
    inner: Arc<dyn RawRunner>,
}

impl RawRunner for Wrapped {
    fn run_raw(&self, context: JobContext, payload: Bytes) -> RawRun<'_> {
        (self.middleware)(context, payload, NextRun(Arc::clone(&self.inner)))
    }

    fn logs_failures(&self) -> bool {
        self.inner.logs_failures()
    }
}
