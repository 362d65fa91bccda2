//! Registers the function that handles the failed runs of a typed job.

use std::sync::Arc;

use raftsman_protocol::{Payload, pb};
use serde::Serialize;

use crate::runner::TypedRunner;
use crate::{JobContext, JobError, JobResult, TaskTrackerBuilder};

impl TaskTrackerBuilder {
    /// Registers the function that the cluster calls when a run with a payload of type `P` has failed for good, also if it has
    /// crashed its TaskTracker. The call is a job of the kind `KIND.failed` with 20 retries, so the function must be idempotent.
    /// `P` must set [`Payload::HAS_FAILURE_HANDLER`].
    ///
    /// # Panics
    /// Panics if that kind is already registered or is longer than 64 characters.
    pub fn register_failure_handler<P, F, T>(
        mut self,
        handler: impl Fn(JobContext, P, pb::RunFailure) -> F + Send + Sync + 'static,
    ) -> TaskTrackerBuilder
    where
        P: Payload,
        F: Future<Output = JobResult<T>> + Send,
        T: Serialize + Send,
    {
        const {
            assert!(
                P::HAS_FAILURE_HANDLER,
                "set Payload::HAS_FAILURE_HANDLER, so that submits name the handler"
            )
        };
        let kind = P::failure_handler_kind();
        self.runners.failure_handler_kinds.push(kind.clone());
        if P::SECRET_PAYLOAD {
            self.runners.secret_kinds.push(kind.clone());
        }
        let mut runner = TypedRunner::<P, _>::new(move |context: JobContext, payload: P| {
            let running = match context.failure().cloned() {
                Some(failure) => Ok(handler(context, payload, failure)),
                None => Err(JobError::fail(format!(
                    "kind {} is a failure handler, but this job was submitted directly",
                    context.kind()
                ))),
            };
            async move { running?.await }
        });
        (runner.settings, runner.is_at_most_once) = (Arc::clone(&self.typed_settings), false);
        self.register_raw(kind, runner)
    }
}
