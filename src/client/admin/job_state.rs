//! Reads a job's progress and new log lines, and resolves its failures.

use raftsman_protocol::pb;

use crate::{ClientError, JobClient, JobRef, jobs};

/// The state of a job, for a page that shows it.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct JobInfo {
    pub state: pb::JobState,
    /// The progress of the current run. It is `None` before the first report, and after the run has finished.
    pub progress: Option<Progress>,
    /// All other details.
    pub job: pb::StoredJob,
}

/// What a runner has last reported about its work.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Progress {
    pub done: u64,
    /// 0 if the total is unknown.
    pub total: u64,
    /// Empty if the runner gave none.
    pub message: String,
}

/// The result of [`JobClient::logs_after`].
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct LogPage {
    /// The job's events and the lines that its code logged.
    pub lines: Vec<pb::JobLogEntry>,
    /// Pass it to the next call, even if there were no lines.
    pub cursor: String,
    /// False if more lines can be read at once.
    pub at_end: bool,
    /// Whether the job has finished and all its lines have been returned.
    pub ended: bool,
}

impl JobClient {
    /// Returns a job's state and progress.
    ///
    /// # Errors
    /// [`ClientError::Refused`] with JOB_NOT_FOUND if the job does not exist.
    #[doc(alias("progress", "status", "get_state"))]
    pub async fn info(&self, job: impl Into<JobRef>) -> Result<JobInfo, ClientError> {
        let job = self.get(job).await?;
        let progress = job.run.as_ref().and_then(|run| {
            let pb::RunProgress { done, total } = run.progress?;
            Some(Progress { done, total, message: run.progress_message.clone() })
        });
        Ok(JobInfo { state: job.state(), progress, job })
    }

    /// Returns up to 1,000 log lines of a job (`42.0`) or a run (`42.0/3`) that were written after `cursor`. An empty cursor
    /// begins at the first line.
    ///
    /// ```no_run
    /// # async fn example(client: raftsman::JobClient) -> Result<(), raftsman::ClientError> {
    /// let mut cursor = String::new();
    /// loop {
    ///     let page = client.logs_after("42.0", &cursor).await?;
    ///     page.lines.iter().for_each(|line| println!("{}", line.text));
    ///     if page.ended {
    ///         break;
    ///     }
    ///     if page.at_end {
    ///         tokio::time::sleep(std::time::Duration::from_secs(1)).await;
    ///     }
    ///     cursor = page.cursor;
    /// }
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// [`ClientError::Refused`] if the job or run does not exist, or the cursor belongs to another one.
    pub async fn logs_after(&self, id: &str, cursor: &str) -> Result<LogPage, ClientError> {
        use pb::get_logs_request::Target;
        let target = if id.contains('/') { Target::RunId(id.into()) } else { Target::JobId(id.into()) };
        let after = if cursor.is_empty() { "start" } else { cursor }.to_owned();
        let page =
            self.logs(pb::GetLogsRequest { target: Some(target), after, ..Default::default() }).await?;
        Ok(LogPage { lines: page.entries, cursor: page.cursor, at_end: page.at_end, ended: page.ended })
    }

    /// Retries the last FAILED or DEAD run of a job as a new run.
    ///
    /// # Errors
    /// If the cluster rejects the request or is unavailable. A job without an open failure has the outcome NOT_DEAD.
    #[doc(alias("include_failed", "requeue"))]
    pub async fn retry_last_failed(&self, job: impl Into<JobRef>) -> Result<pb::RetryResponse, ClientError> {
        use pb::retry_request::LastDeadOf;
        let last_dead_of = Some(match job.into() {
            JobRef::Id(id) => LastDeadOf::JobId(id),
            JobRef::Task { node_group, task_id } => LastDeadOf::Task(JobRef::key(node_group, task_id)),
        });
        self.retry_with(pb::RetryRequest { last_dead_of, include_failed: true, ..Default::default() }).await
    }

    /// Closes the failure of a run (`42.0/3`), or the last failure of a job, without running anything.
    ///
    /// # Errors
    /// If the cluster rejects the request or is unavailable.
    pub async fn dismiss(
        &self,
        of: impl Into<JobRef>,
        reason: &str,
    ) -> Result<pb::DismissRunResponse, ClientError> {
        use pb::dismiss_run_request::LastDeadOf;
        let mut request = pb::DismissRunRequest { reason: reason.into(), ..Default::default() };
        match of.into() {
            JobRef::Id(id) if id.contains('/') => request.run_id = id,
            JobRef::Id(id) => request.last_dead_of = Some(LastDeadOf::JobId(id)),
            JobRef::Task { node_group, task_id } => {
                request.last_dead_of = Some(LastDeadOf::Task(JobRef::key(node_group, task_id)));
            }
        }
        request.include_failed = request.last_dead_of.is_some();
        let call = |via, idempotency| {
            let request = pb::DismissRunRequest { idempotency, ..request.clone() };
            async move { jobs(via).dismiss_run(request).await }
        };
        self.mutate(call).await
    }
}
