//! The calls that submit, inspect and retry workflows, explain runs and start backfills.

pub(crate) mod checkpoints;

use pb::workflow_service_client::WorkflowServiceClient;
use raftsman_connection::MESSAGE_BYTES_MAX;
use raftsman_protocol::pb;

use super::retry::Route;
use super::{CallChannel, ClientError, JobClient, JobRef, Step, Submit, jobs};

/// The changes to a workflow's steps in [`JobClient::retry_steps`]. Both kinds of change name top-level steps.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[must_use = "pass the value to JobClient::retry_steps"]
pub struct RetrySteps {
    rerun: Vec<String>,
    skip: Vec<String>,
}

impl RetrySteps {
    /// Returns a retry that resumes the steps that did not succeed.
    pub fn new() -> RetrySteps {
        RetrySteps::default()
    }

    /// Runs a step again completely, even if it succeeded.
    pub fn rerun(mut self, step: impl Into<String>) -> RetrySteps {
        self.rerun.push(step.into());
        self
    }

    /// Counts a step that did not succeed as successful, without running it again.
    pub fn skip(mut self, step: impl Into<String>) -> RetrySteps {
        self.skip.push(step.into());
        self
    }
}

pub(super) fn workflows(via: CallChannel) -> WorkflowServiceClient<CallChannel> {
    WorkflowServiceClient::new(via).max_decoding_message_size(MESSAGE_BYTES_MAX)
}

impl JobClient {
    /// Prepares a workflow with these steps. Await the returned value to submit it. To give the workflow a payload
    /// that its steps inherit, use [`JobClient::submit`] and [`Submit::step`] instead.
    pub fn submit_workflow(&self, steps: impl IntoIterator<Item = Step>) -> Submit {
        let steps = steps.into_iter().map(pb::Step::from).collect();
        self.submit_job(pb::Job { steps, ..Default::default() })
    }

    /// Returns the progress of the steps of a run (`42.0/3`), or of a job's newest run.
    ///
    /// # Errors
    /// [`ClientError::Refused`] if the job or run does not exist.
    pub async fn steps(&self, of: impl Into<JobRef>) -> Result<pb::GetStepsResponse, ClientError> {
        use pb::get_steps_request::Target;
        let target = match of.into() {
            JobRef::Id(id) if id.contains('/') => Target::RunId(id),
            JobRef::Id(id) => Target::JobId(id),
            JobRef::Task { node_group, task_id } => Target::Task(JobRef::key(node_group, task_id)),
        };
        let request = pb::GetStepsRequest { target: Some(target), ..Default::default() };
        self.read(request, async |via, request| workflows(via).get_steps(request).await).await
    }

    /// Returns one page of the children of a step.
    ///
    /// # Errors
    /// [`ClientError::Refused`] if the run or step does not exist, or the page token is invalid.
    pub async fn list_children(
        &self,
        request: pb::ListChildrenRequest,
    ) -> Result<pb::ListChildrenResponse, ClientError> {
        let route = Route::for_consistency(request.consistency);
        self.read_from(route, request, async |via, request| workflows(via).list_children(request).await).await
    }

    /// Explains why a run (`42.0/3`), or a job's newest run, is waiting, was skipped, started late or failed.
    ///
    /// # Errors
    /// [`ClientError::Refused`] if the job or run does not exist.
    pub async fn explain(&self, of: impl Into<JobRef>) -> Result<pb::ExplainResponse, ClientError> {
        self.explain_step(of, "").await
    }

    /// Like [`JobClient::explain`], but only for one step of a workflow.
    ///
    /// # Errors
    /// [`ClientError::Refused`] if the job, run or step does not exist.
    pub async fn explain_step(
        &self,
        of: impl Into<JobRef>,
        step: &str,
    ) -> Result<pb::ExplainResponse, ClientError> {
        use pb::explain_request::Target;
        let target = match of.into() {
            JobRef::Id(id) if id.contains('/') => Target::RunId(id),
            JobRef::Id(id) => Target::JobId(id),
            JobRef::Task { node_group, task_id } => Target::Task(JobRef::key(node_group, task_id)),
        };
        let request = pb::ExplainRequest { target: Some(target), step: step.into() };
        self.read(request, async |via, request| workflows(via).explain(request).await).await
    }

    /// Runs a copy of a periodic job once for each of its scheduled times in a range. The client sets the request's
    /// `idempotency`.
    ///
    /// # Errors
    /// [`ClientError::Refused`] if the job is not periodic or the range is invalid. [`ClientError::NotDone`] or
    /// [`ClientError::Unknown`] if the request times out.
    pub async fn backfill(&self, request: pb::BackfillRequest) -> Result<pb::BackfillResponse, ClientError> {
        let call = |via, idempotency| {
            let request = pb::BackfillRequest { idempotency, ..request.clone() };
            async move { workflows(via).backfill(request).await }
        };
        self.mutate(call).await.inspect(|response| crate::warnings::log(response.plan.as_ref()))
    }

    /// Stops a run of a workflow. Unlike [`JobClient::terminate`], it lets the steps run that run always or on failure.
    ///
    /// # Errors
    /// [`ClientError::NotDone`] or [`ClientError::Unknown`] if the request times out.
    pub async fn terminate_with_cleanup(
        &self,
        run_id: &str,
        reason: &str,
    ) -> Result<pb::TerminateResponse, ClientError> {
        let call = |via, idempotency| {
            let request = pb::TerminateRequest {
                run_id: run_id.into(),
                reason: reason.into(),
                idempotency,
                cleanup: true,
            };
            async move { jobs(via).terminate(request).await }
        };
        self.mutate(call).await
    }

    /// Retries a finished run of a workflow, and reruns or skips some of its steps.
    ///
    /// # Errors
    /// [`ClientError::Refused`] if a step does not exist.
    /// [`ClientError::NotDone`] or [`ClientError::Unknown`] if the request times out.
    pub async fn retry_steps(
        &self,
        run_id: &str,
        steps: RetrySteps,
    ) -> Result<pb::RetryResponse, ClientError> {
        let RetrySteps { rerun: rerun_steps, skip: skip_steps } = steps;
        self.retry_with(pb::RetryRequest {
            run_id: run_id.into(),
            rerun_steps,
            skip_steps,
            ..Default::default()
        })
        .await
    }
}
