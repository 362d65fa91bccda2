//! Follows the job log at the leader. Each line is delivered once, even across leader changes.

use std::time::Duration;

use raftsman_connection::{Backoff, MESSAGE_BYTES_MAX, Target};
use raftsman_protocol::pb::job_service_client::JobServiceClient;
use raftsman_protocol::{Reason, RpcError, pb};
use tokio::time::{Instant, timeout, timeout_at};
use tonic::Streaming;

use super::{ClientError, JobClient};

/// The stream is reopened after this long without a message. A healthy JobTracker sends one every three
/// seconds.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);

/// Follows the job log. See [`JobClient::tail_logs`].
#[derive(Debug)]
pub struct LogTail {
    client: JobClient,
    request: pb::TailLogsRequest,
    stream: Option<(Target, Streaming<pb::TailLogsResponse>)>,
    backoff: Backoff,
}

impl JobClient {
    /// Follows the job log, returning the lines that match `filter` in log order. An empty `token` starts
    /// with new lines; a token from [`LogTail::token`] resumes after that position.
    pub fn tail_logs(&self, filter: pb::LogFilter, token: impl Into<String>) -> LogTail {
        let request = pb::TailLogsRequest { filter: Some(filter), token: token.into() };
        LogTail { client: self.clone(), request, stream: None, backoff: Backoff::seeded(fastrand::u64(..)) }
    }
}

impl LogTail {
    /// Returns a token for resuming at the current position, also in another process. Before the first
    /// [`LogTail::next`], it is the token that the tail was created with.
    pub fn token(&self) -> &str {
        &self.request.token
    }

    /// Returns the next lines, or a notice that lines were missed. The first message is empty, and empty
    /// messages also arrive periodically. If the JobTracker fails, the tail resumes at another one without
    /// duplicates or unreported gaps.
    ///
    /// This method is cancel-safe.
    ///
    /// # Errors
    /// If the filter is invalid, or no JobTracker responds within the request timeout.
    pub async fn next(&mut self) -> Result<pb::TailLogsResponse, ClientError> {
        self.client.0.caller.require_cluster()?;
        let mut deadline = self.client.0.caller.deadline();
        loop {
            let rpc_error = match self.receive(deadline).await {
                Ok(message) => {
                    self.request.token.clone_from(&message.token);
                    self.backoff.reset();
                    return Ok(message);
                }
                Err(rpc_error) => rpc_error,
            };
            if self.stream.take().is_some() {
                // The stream worked until now, so reconnecting gets a full request timeout.
                deadline = self.client.0.caller.deadline();
            }
            if !rpc_error.is_retryable() {
                return Err(ClientError::Refused(rpc_error));
            }
            let pause = rpc_error.retry_after.unwrap_or_else(|| self.backoff.next_delay());
            if Instant::now() + pause >= deadline {
                return Err(ClientError::NotDone(rpc_error));
            }
            self.client.0.caller.pause(pause).await;
        }
    }

    async fn receive(&mut self, deadline: Instant) -> Result<pb::TailLogsResponse, RpcError> {
        if self.stream.is_none() {
            self.stream = Some(self.open(deadline).await?);
        }
        let Some((target, stream)) = &mut self.stream else { return Err(stream_lost()) };
        let caller = &self.client.0.caller;
        let received = tokio::select! {
            received = timeout(IDLE_TIMEOUT, async { target.monitor(stream.message()).await? }) => received,
            () = caller.leader_changed(target) => return Err(stream_lost()),
        };
        match received {
            Ok(Ok(Some(message))) => Ok(message),
            Ok(Ok(None)) | Err(_) => Err(stream_lost()),
            Ok(Err(status)) => Err(caller.link.report_failure(target, status)),
        }
    }

    async fn open(&self, deadline: Instant) -> Result<(Target, Streaming<pb::TailLogsResponse>), RpcError> {
        let caller = &self.client.0.caller;
        let Ok(target) = timeout_at(deadline, caller.link.target()).await else {
            return Err(caller.unreachable_error());
        };
        let mut jobs =
            JobServiceClient::new(target.channel.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX);
        let opening = async { target.monitor(jobs.tail_logs(self.request.clone())).await? };
        let opening = tokio::select! {
            opening = timeout_at(deadline, opening) => opening,
            () = caller.leader_changed(&target) => return Err(stream_lost()),
        };
        match opening {
            Ok(Ok(stream)) => Ok((target, stream.into_inner())),
            Ok(Err(status)) => Err(caller.link.report_failure(&target, status)),
            Err(_) => Err(stream_lost()),
        }
    }
}

fn stream_lost() -> RpcError {
    RpcError::not_applied(Reason::NoJobTracker, "lost the job log stream from the JobTracker")
}
