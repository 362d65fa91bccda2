//! Failure handlers: the jobs that the cluster creates for the failed runs of a job that names one.
//!
//! The state machine stores the job that [`JobSpec::handler_for`] returns, so a change to it needs a feature level.

use serde::{Deserialize, Serialize};

use crate::shell_command::SHELL_KIND;
use crate::{
    Backoff, FieldError, JobSpec, Kind, Millis, RetryPolicy, Route, RunId, TaskId, Timestamp, limits,
};

/// These retries last for about two hours, so that a handler outlasts an outage that has made its job fail.
const HANDLER_RETRY: RetryPolicy = RetryPolicy {
    retries_max: 20,
    backoff: Backoff::Exponential {
        initial: Millis::from_secs(1),
        max: Millis::from_secs(600),
        jitter_percent: 20,
    },
};

/// How much of the failed job's task id fits into that of its handler, beside the run id and a counter.
const TASK_ID_CHARS_KEPT: usize = 180;

/// The failure that a handler was created for. It is stored by position, so its fields never change.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RunFailure {
    pub run: RunId,
    pub task_id: TaskId,
    pub kind: Kind,
    /// The run's scheduled time.
    pub planned: Timestamp,
    pub cause: RunFailureCause,
    pub error: String,
    /// Whether at-most-once work reported no result, and so may or may not have happened.
    pub outcome_unknown: bool,
}

/// What ended a failed run. Variants are stored by position, so only append new ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum RunFailureCause {
    Failed,
    RetriesExhausted,
    WorkerLost,
    TimedOut,
    Terminated,
    StartDeadline,
    StepFailed,
}

impl RunFailure {
    /// Returns the task id of the handler. `collisions` is the number of earlier results that an active job holds.
    #[doc(hidden)]
    pub fn handler_task_id(&self, collisions: u64) -> TaskId {
        let task: String = self.task_id.as_str().chars().take(TASK_ID_CHARS_KEPT).collect();
        let counter = if collisions == 0 { String::new() } else { format!("-{collisions}") };
        TaskId::new(format!("{task}~failed-{}-{}{counter}", self.run.job, self.run.number))
            .expect("the shortened task id leaves room for the numbers")
    }
}

impl JobSpec {
    /// Returns the job that handles the failure of a run with this specification, or `None` if the job names no handler.
    #[doc(hidden)]
    pub fn handler_for(&self, failure: RunFailure) -> Option<JobSpec> {
        let kind = self.extension.failure_handler.clone()?;
        let mut handler = JobSpec {
            content_type: self.content_type.clone(),
            payload: self.payload.clone(),
            params: self.params.clone(),
            secret_params: self.secret_params.clone(),
            priority: self.priority,
            retry: HANDLER_RETRY,
            trace: self.trace.clone(),
            submitted_by: self.submitted_by.clone(),
            ..JobSpec::new(self.node_group.clone(), failure.handler_task_id(0), kind)
        };
        let (own, fields) = (&*self.extension, &mut *handler.extension);
        // The owner and the tags route the alarm about the handler's own failure.
        (fields.owner, fields.tags) = (own.owner.clone(), own.tags.clone());
        (fields.secret_payload, fields.secret_by_kind) = (own.secret_payload, own.secret_by_kind);
        let labels = own.route.as_ref().map(|route| route.labels.clone()).unwrap_or_default();
        fields.route = Route { labels, ..Route::default() }.unless_empty();
        fields.failure = Some(Box::new(failure));
        Some(handler)
    }

    pub(crate) fn check_failure_fields(&self, errors: &mut Vec<FieldError>) {
        let Some(fields) = self.extension.allocated() else { return };
        if let Some(count) = fields.reclaims_max.filter(|count| *count > limits::RECLAIMS_MAX) {
            let problem = format!("is {count}; must be between 0 and {}", limits::RECLAIMS_MAX);
            errors.push(FieldError::new("reclaims_max", problem));
        }
        let Some(kind) = &fields.failure_handler else { return };
        let problem = if kind.is_http() || kind.as_str() == SHELL_KIND {
            format!(
                "is {kind}, which would execute the job's payload; name a kind that your own worker handles"
            )
        } else if *kind == self.kind {
            "is the job's own kind; name the kind of a separate function".to_owned()
        } else if fields.parent.is_some() || fields.failure.is_some() {
            "is not allowed on a child or on another failure handler; remove it".to_owned()
        } else {
            return;
        };
        errors.push(FieldError::new("failure_handler", problem));
    }
}

#[cfg(test)]
mod tests;
