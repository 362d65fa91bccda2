//! The gRPC stream of a session: a task that reads the cluster's messages, and a bounded queue of outgoing
//! messages.

use pb::session_request::Message as ToCluster;
use pb::session_response::Message as FromCluster;
use pb::task_tracker_service_client::TaskTrackerServiceClient;
use raftsman_connection::{ClusterConnection, MESSAGE_BYTES_MAX, Target};
use raftsman_domain::Millis;
use raftsman_protocol::{Reason, RpcError, pb};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

use super::lease_renewal;

/// The capacity of the outgoing queue. A full queue means that the connection is stalled. The stream is then
/// replaced, and the new one resends all important messages.
const QUEUE_MAX: usize = 1024;
/// A connection that has received this much since the latest message is transferring a large one.
const PROGRESS_BYTES_MIN: u64 = 16 << 10;

/// An event for the main loop. The number identifies the stream.
#[derive(Debug)]
pub(super) enum StreamEvent {
    Received(u64, FromCluster),
    /// The lease now counts from this time.
    LeaseRenewed(u64, Millis),
    Lost(u64, Status),
}

/// A stream that is open or being opened. Dropping it closes it.
#[derive(Debug)]
pub(super) struct Stream {
    pub(super) number: u64,
    pub(super) target: Target,
    /// The term of the leader that sent the welcome.
    pub(super) term: Option<u64>,
    /// Set while the session is moving to another stream: when this one is dropped at the latest.
    pub(super) drop_at: Option<Instant>,
    /// The bytes that the connection had received at the latest [`Stream::take_progress`].
    received_bytes: u64,
    /// The bytes that the connection had received at the latest acknowledgement or renewal of the lease.
    bytes_at_renewal: u64,
    /// Drives the task that renews the lease, while there is one.
    renewals: watch::Sender<Millis>,
    events: mpsc::Sender<StreamEvent>,
    queue: Option<mpsc::Sender<pb::SessionRequest>>,
    reader: JoinHandle<()>,
}

impl Stream {
    pub(super) fn open(number: u64, target: Target, events: mpsc::Sender<StreamEvent>) -> Stream {
        let (queue, requests) = mpsc::channel(QUEUE_MAX);
        let reader = tokio::spawn(read(number, target.clone(), requests, events.clone()));
        Stream {
            number,
            bytes_at_renewal: target.traffic().received_bytes(),
            renewals: watch::Sender::new(Millis::ZERO),
            events,
            target,
            term: None,
            drop_at: None,
            received_bytes: 0,
            queue: Some(queue),
            reader,
        }
    }

    /// # Errors
    /// Fails if the queue is full or the stream has ended. In both cases the stream must be replaced.
    pub(super) fn send(&self, message: ToCluster) -> Result<(), String> {
        let Some(queue) = &self.queue else { return Ok(()) };
        let sent = queue.try_send(pb::SessionRequest { message: Some(message) });
        sent.map_err(|error| format!("cannot send on the session stream: {error}"))
    }

    /// Returns whether a part of a large message has arrived since the previous call.
    pub(super) fn take_progress(&mut self) -> bool {
        let before = std::mem::replace(&mut self.received_bytes, self.target.traffic().received_bytes());
        self.received_bytes - before >= PROGRESS_BYTES_MIN
    }

    pub(super) fn on_received(&mut self, message: &FromCluster) {
        self.take_progress();
        if let FromCluster::Welcome(welcome) = message {
            self.term = Some(welcome.term);
        } else if let FromCluster::HeartbeatAck(_) = message {
            self.bytes_at_renewal = self.received_bytes;
        }
    }

    /// Renews the lease only while a download progresses. A slow leader must not get a connection from every TaskTracker.
    pub(super) fn renew_lease(&mut self, link: &ClusterConnection, request: pb::PollRequest, now: Millis) {
        let received = self.target.traffic().received_bytes();
        if received - self.bytes_at_renewal < PROGRESS_BYTES_MIN {
            return;
        }
        self.bytes_at_renewal = received;
        self.renewals.send_replace(now);
        if !self.renewals.is_closed() {
            return;
        }
        let (number, events, due_at) = (self.number, self.events.clone(), self.renewals.subscribe());
        let destination = (link.clone(), self.target.address.clone());
        tokio::spawn(async move {
            let report = |at| events.send(StreamEvent::LeaseRenewed(number, at));
            if let Err(error) = lease_renewal::run(destination, request, due_at, report).await {
                raftsman_log::debug!(%error, "failed to renew the lease during a download");
            }
        });
    }

    /// Makes the leader end the stream behind its last push. Later messages are discarded, as on a lost stream.
    pub(super) fn end_requests(&mut self) {
        self.queue = None;
    }

    /// Sends the queued messages and waits until the cluster ends the stream.
    pub(super) async fn close(mut self) {
        self.end_requests();
        let _ = (&mut self.reader).await;
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        self.reader.abort();
    }
}

async fn read(
    number: u64,
    target: Target,
    requests: mpsc::Receiver<pb::SessionRequest>,
    events: mpsc::Sender<StreamEvent>,
) {
    let ended = forward_responses(number, target, requests, &events).await;
    let lost = ended.err().unwrap_or_else(|| {
        RpcError::unknown(Reason::NoJobTracker, "the jobtracker ended the session").into()
    });
    // The send fails only if the TaskTracker has stopped.
    let _ = events.send(StreamEvent::Lost(number, lost)).await;
}

async fn forward_responses(
    number: u64,
    target: Target,
    requests: mpsc::Receiver<pb::SessionRequest>,
    events: &mpsc::Sender<StreamEvent>,
) -> Result<(), Status> {
    let mut client =
        TaskTrackerServiceClient::new(target.channel.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX);
    let mut responses = target.monitor(client.session(ReceiverStream::new(requests))).await??.into_inner();
    while let Some(response) = target.monitor(responses.message()).await?? {
        let Some(message) = response.message else { continue };
        if events.send(StreamEvent::Received(number, message)).await.is_err() {
            break;
        }
    }
    Ok(())
}
