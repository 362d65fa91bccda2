//! Manual actions on a job: suspend, resume, trigger and delete.

use raftsman_domain::RunOverrides;
use raftsman_protocol::pb;

use super::{ClientError, JobClient, JobRef, jobs};

/// The job that a manual action applies to, with an optional expected revision and reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JobAction {
    job: JobRef,
    expected_revision: u64,
    reason: String,
}

impl JobAction {
    /// Selects a job, with no revision check and no reason.
    pub fn on(job: impl Into<JobRef>) -> JobAction {
        JobAction { job: job.into(), expected_revision: 0, reason: String::new() }
    }

    /// Applies the action only if the job is at this revision. Default: 0, which disables the check.
    #[must_use]
    pub fn expect_revision(mut self, revision: u64) -> JobAction {
        self.expected_revision = revision;
        self
    }

    /// Sets the reason that the job log shows: at most 256 printable characters. Default: empty.
    #[must_use]
    pub fn reason(mut self, reason: impl Into<String>) -> JobAction {
        self.reason = reason.into();
        self
    }
}

impl<T: Into<JobRef>> From<T> for JobAction {
    fn from(job: T) -> JobAction {
        JobAction::on(job)
    }
}

impl JobClient {
    /// Suspends a job. Running executions finish, and no further run is dispatched until the job is resumed.
    ///
    /// # Errors
    /// [`ClientError::NotDone`] or [`ClientError::Unknown`] if the request times out.
    /// [`ClientError::Refused`] with REVISION_CONFLICT if the job is not at the revision given to
    /// [`JobAction::expect_revision`].
    pub async fn suspend(&self, action: impl Into<JobAction>) -> Result<pb::SuspendResponse, ClientError> {
        let JobAction { job, expected_revision, reason } = action.into();
        let target = match job {
            JobRef::Id(id) => pb::suspend_request::Target::JobId(id),
            JobRef::Task { node_group, task_id } => {
                pb::suspend_request::Target::Task(JobRef::key(node_group, task_id))
            }
        };
        let call = |via, idempotency| {
            let (target, reason) = (Some(target.clone()), reason.clone());
            let request =
                pb::SuspendRequest { target, expected_revision, reason, idempotency, ..Default::default() };
            async move { jobs(via).suspend(request).await }
        };
        self.mutate(call).await.inspect(|response| crate::warnings::log(response.plan.as_ref()))
    }

    /// Resumes a suspended job. Occurrences that became due while it was suspended are skipped.
    ///
    /// # Errors
    /// [`ClientError::NotDone`] or [`ClientError::Unknown`] if the request times out.
    /// [`ClientError::Refused`] with REVISION_CONFLICT if the job is not at the revision given to
    /// [`JobAction::expect_revision`].
    pub async fn resume(&self, action: impl Into<JobAction>) -> Result<pb::ResumeResponse, ClientError> {
        let JobAction { job, expected_revision, reason } = action.into();
        let target = match job {
            JobRef::Id(id) => pb::resume_request::Target::JobId(id),
            JobRef::Task { node_group, task_id } => {
                pb::resume_request::Target::Task(JobRef::key(node_group, task_id))
            }
        };
        let call = |via, idempotency| {
            let (target, reason) = (Some(target.clone()), reason.clone());
            let request = pb::ResumeRequest { target, expected_revision, reason, idempotency };
            async move { jobs(via).resume(request).await }
        };
        self.mutate(call).await
    }

    /// Runs a job now, even if it is suspended. Its schedule does not change.
    ///
    /// # Errors
    /// [`ClientError::NotDone`] or [`ClientError::Unknown`] if the request times out.
    /// [`ClientError::Refused`] with REVISION_CONFLICT if the job is not at the revision given to
    /// [`JobAction::expect_revision`].
    pub async fn trigger(&self, action: impl Into<JobAction>) -> Result<pb::TriggerResponse, ClientError> {
        self.send_trigger(action.into(), None).await
    }

    /// Runs a job now with another payload or additional parameters. Only this run and its retries use them.
    ///
    /// # Errors
    /// The errors of [`JobClient::trigger`]. [`ClientError::Refused`] with INVALID_ARGUMENT if the overrides are too large
    /// or name a secret parameter.
    pub async fn trigger_with(
        &self,
        action: impl Into<JobAction>,
        overrides: &RunOverrides,
    ) -> Result<pb::TriggerResponse, ClientError> {
        self.send_trigger(action.into(), Some(overrides.into())).await
    }

    async fn send_trigger(
        &self,
        action: JobAction,
        overrides: Option<pb::RunOverrides>,
    ) -> Result<pb::TriggerResponse, ClientError> {
        let JobAction { job, expected_revision, reason } = action;
        let target = match job {
            JobRef::Id(id) => pb::trigger_request::Target::JobId(id),
            JobRef::Task { node_group, task_id } => {
                pb::trigger_request::Target::Task(JobRef::key(node_group, task_id))
            }
        };
        let call = |via, idempotency| {
            let (target, reason) = (Some(target.clone()), reason.clone());
            let overrides = overrides.clone();
            let request = pb::TriggerRequest {
                target,
                expected_revision,
                reason,
                idempotency,
                overrides,
                ..Default::default()
            };
            async move { jobs(via).trigger(request).await }
        };
        self.mutate(call).await.inspect(|response| crate::warnings::log(response.plan.as_ref()))
    }

    /// Deletes a job and its history. The job must have no running execution.
    ///
    /// # Errors
    /// [`ClientError::NotDone`] or [`ClientError::Unknown`] if the request times out.
    /// [`ClientError::Refused`] with REVISION_CONFLICT if the job is not at the revision given to
    /// [`JobAction::expect_revision`].
    pub async fn delete(&self, action: impl Into<JobAction>) -> Result<pb::DeleteResponse, ClientError> {
        let JobAction { job, expected_revision, reason } = action.into();
        let target = match job {
            JobRef::Id(id) => pb::delete_request::Target::JobId(id),
            JobRef::Task { node_group, task_id } => {
                pb::delete_request::Target::Task(JobRef::key(node_group, task_id))
            }
        };
        let call = |via, idempotency| {
            let (target, reason) = (Some(target.clone()), reason.clone());
            let request = pb::DeleteRequest { target, expected_revision, reason, idempotency };
            async move { jobs(via).delete(request).await }
        };
        self.mutate(call).await
    }
}
