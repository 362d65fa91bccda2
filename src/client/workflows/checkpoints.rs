//! The calls that send signals to runs, read their checkpoints and retry them without checkpoints.

use std::pin::Pin;

use bytes::Bytes;
use raftsman_domain::FieldError;
use raftsman_protocol::payload::encode_sorted;
use raftsman_protocol::pb;
use serde::Serialize;

use super::workflows;
use crate::{ClientError, JobClient, JobRef};

/// A signal that has not been sent yet. Await it to send it.
///
/// The error is [`ClientError::Refused`] with SIGNAL_REJECTED if the run has ended, if its inbox is full, or if the job
/// does not have exactly one active run.
#[derive(Clone, Debug)]
#[must_use = "the signal is not sent until this is awaited"]
pub struct Signal {
    client: JobClient,
    to: JobRef,
    name: String,
    payload: Result<Bytes, FieldError>,
    request_id: Option<String>,
}

impl JobClient {
    /// Prepares a signal for a run (`42.0/3`), or for a job's only active run. The payload is encoded as JSON of at
    /// most 64 KiB. The run keeps the signal until it receives it.
    pub fn signal(&self, to: impl Into<JobRef>, name: impl Into<String>, payload: impl Serialize) -> Signal {
        // A request id requires the same bytes from every process.
        let payload = encode_sorted(&payload)
            .map(Bytes::from)
            .map_err(|error| FieldError::new("payload", format!("cannot be encoded as JSON: {error}")));
        Signal { payload, ..self.signal_raw(to, name, Bytes::new()) }
    }

    /// Like [`JobClient::signal`], with the payload as bytes.
    pub fn signal_raw(
        &self,
        to: impl Into<JobRef>,
        name: impl Into<String>,
        payload: impl Into<Bytes>,
    ) -> Signal {
        let payload = Ok(payload.into());
        Signal { client: self.clone(), to: to.into(), name: name.into(), payload, request_id: None }
    }

    /// Returns the checkpoints and unread signals of a run (`42.0/3`), or of a job's newest run, with the first 1 KiB
    /// of each value.
    ///
    /// # Errors
    /// [`ClientError::Refused`] if the job or run does not exist.
    pub async fn checkpoints(
        &self,
        of: impl Into<JobRef>,
    ) -> Result<pb::ListCheckpointsResponse, ClientError> {
        self.checkpoint(of, "").await
    }

    /// Like [`JobClient::checkpoints`], but only for one checkpoint, with its whole value.
    ///
    /// # Errors
    /// [`ClientError::Refused`] if the job, run or checkpoint does not exist.
    pub async fn checkpoint(
        &self,
        of: impl Into<JobRef>,
        name: &str,
    ) -> Result<pb::ListCheckpointsResponse, ClientError> {
        use pb::list_checkpoints_request::Target;
        let target = match of.into() {
            JobRef::Id(id) if id.contains('/') => Target::RunId(id),
            JobRef::Id(id) => Target::JobId(id),
            JobRef::Task { node_group, task_id } => Target::Task(JobRef::key(node_group, task_id)),
        };
        let request =
            pb::ListCheckpointsRequest { target: Some(target), name: name.into(), ..Default::default() };
        self.read(request, async |via, request| workflows(via).list_checkpoints(request).await).await
    }

    /// Retries a finished run (`42.0/3`), or a job's last dead run, without its checkpoints, signals and finished steps.
    ///
    /// # Errors
    /// [`ClientError::NotDone`] or [`ClientError::Unknown`] if the request times out.
    pub async fn retry_from_start(&self, of: impl Into<JobRef>) -> Result<pb::RetryResponse, ClientError> {
        use pb::retry_request::LastDeadOf;
        let mut request = pb::RetryRequest { from_start: Some(true), ..Default::default() };
        match of.into() {
            JobRef::Id(id) if id.contains('/') => request.run_id = id,
            JobRef::Id(id) => request.last_dead_of = Some(LastDeadOf::JobId(id)),
            JobRef::Task { node_group, task_id } => {
                request.last_dead_of = Some(LastDeadOf::Task(JobRef::key(node_group, task_id)));
            }
        }
        self.retry_with(request).await
    }
}

impl Signal {
    /// Sets an idempotency key. For 24 hours (`request_window`), the same signal with the same key returns the first
    /// response, from any process. The client's own retries need no key.
    pub fn request_id(mut self, request_id: impl Into<String>) -> Signal {
        self.request_id = Some(request_id.into());
        self
    }

    async fn send(self) -> Result<pb::SignalResponse, ClientError> {
        use pb::signal_request::Target;
        let Signal { client, to, name, payload, request_id } = self;
        let target = match to {
            JobRef::Id(id) if id.contains('/') => Target::RunId(id),
            JobRef::Id(id) => Target::JobId(id),
            JobRef::Task { node_group, task_id } => Target::Task(JobRef::key(node_group, task_id)),
        };
        let request = pb::SignalRequest { target: Some(target), name, payload: payload?, idempotency: None };
        let call = |via, idempotency| {
            let request = pb::SignalRequest { idempotency, ..request.clone() };
            async move { workflows(via).signal(request).await }
        };
        let Some(request_id) = request_id.filter(|key| !key.is_empty()) else {
            return client.mutate(call).await;
        };
        let (caller, idempotency) = (&client.0.caller, pb::Idempotency { request_id, ..Default::default() });
        caller.call(caller.deadline(), |via| call(via, Some(idempotency.clone()))).await
    }
}

impl IntoFuture for Signal {
    type Output = Result<pb::SignalResponse, ClientError>;
    type IntoFuture = Pin<Box<dyn Future<Output = Self::Output> + Send>>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(self.send())
    }
}
