//! The gRPC service on the peer port. It checks each request's identity metadata, passes the request to Raft,
//! and adds the wall clock to the response.
//!
//! A stream ends with an error at its first invalid message, after the earlier messages have been processed.
//! All streams end when the server is asked to stop, so shutdown needs no deadline.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::Stream;
use futures_util::stream::{BoxStream, StreamExt};
use openraft::raft::{AppendError, TransferLeaderRequest};
use parking_lot::Mutex;
use raftsman_net::listener::{self, ConnectionLimiter, TrackedService};
use raftsman_net::tls::Port;
use raftsman_protocol::FRAME_BYTES;
use raftsman_state_machine::schema::level;
use raftsman_storage::{NodeId, SnapshotChunk};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;
use tonic::transport::Server;
use tonic::transport::server::Connected;
use tonic::{Request, Response, Status, Streaming};

use super::convert::{self, MalformedMessage};
use super::peers::{
    CONNECTION_WINDOW_BYTES, KEEPALIVE, KEEPALIVE_TIMEOUT, MESSAGE_BYTES_MAX, STREAM_WINDOW_BYTES,
};
use super::snapshot_traits::chunk_in;
use crate::address_change;
use crate::core::{Append, RaftStopped};
use crate::error::{Member, ReadError};
use crate::forward::{self, ForwardTarget};
use crate::health::{CANNOT_RECEIVE, LOG_HUNG, Space, millis};
use crate::identity::Envelope;
use crate::node::{RaftNode, Shared};
use crate::pb;
use crate::pb::install_snapshot_request::Part;
use crate::pb::peer_service_server::{PeerService, PeerServiceServer};
use crate::probe;

/// A connection is closed if it has not sent the HTTP/2 preface within this time.
const PREFACE_TIMEOUT: Duration = Duration::from_secs(10);
/// The interval between messages on a watch stream. Each carries this node's wall clock.
const WATCH_INTERVAL: Duration = Duration::from_millis(500);

/// A failure of the peer port's server.
#[derive(Debug, thiserror::Error)]
#[error("the peer port failed: {0}")]
pub struct ServeError(#[from] tonic::transport::Error);

/// Serves the other JobTrackers until `stop` is cancelled. Shut the node down first, so that it can still
/// transfer leadership.
///
/// # Errors
/// If the listener fails.
pub async fn serve(
    listener: TcpListener,
    port: Port,
    connection_limit: ConnectionLimiter,
    node: RaftNode,
    target: Arc<dyn ForwardTarget>,
    stop: CancellationToken,
) -> Result<(), ServeError> {
    serve_on(listener::accept(listener, port, connection_limit, PREFACE_TIMEOUT), node, target, stop).await
}

/// Like [`serve`], for any stream of connections.
///
/// # Errors
/// If `incoming` fails.
pub async fn serve_on<IO>(
    incoming: impl Stream<Item = io::Result<IO>>,
    node: RaftNode,
    target: Arc<dyn ForwardTarget>,
    stop: CancellationToken,
) -> Result<(), ServeError>
where
    IO: AsyncRead + AsyncWrite + Connected + Send + Unpin + 'static,
{
    Server::builder()
        .http2_keepalive_interval(Some(KEEPALIVE))
        .http2_keepalive_timeout(Some(KEEPALIVE_TIMEOUT))
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .max_frame_size(FRAME_BYTES)
        .add_service(TrackedService(service(node, target, stop.clone())))
        .serve_with_incoming_shutdown(incoming, stop.cancelled_owned())
        .await?;
    Ok(())
}

/// Builds the peer service with its message size limits.
fn service(
    node: RaftNode,
    target: Arc<dyn ForwardTarget>,
    stop: CancellationToken,
) -> PeerServiceServer<PeerPort> {
    PeerServiceServer::new(PeerPort { node, target, stop })
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX)
}

struct PeerPort {
    node: RaftNode,
    target: Arc<dyn ForwardTarget>,
    stop: CancellationToken,
}

type RpcResult<T> = Result<Response<T>, Status>;

impl PeerPort {
    fn shared(&self) -> &Shared {
        &self.node.shared
    }

    fn wall_ms(&self) -> u64 {
        self.shared().peers.wall_ms()
    }

    /// Checks that a request is for this node and returns its message. All requests are rejected while the
    /// node stops. Otherwise openraft would end append streams without an error, causing immediate
    /// reconnects, and log an error for every other request.
    fn admit<T>(&self, request: Request<T>) -> Result<T, Status> {
        self.caller(&request)?;
        Ok(request.into_inner())
    }

    /// Like `admit`, for a request whose response counts in a quorum. See `repair`.
    fn admit_to_quorum<T>(&self, request: Request<T>) -> Result<T, Status> {
        let message = self.admit(request)?;
        self.shared().repair.admit()?;
        Ok(message)
    }

    /// Like `admit`, for a request that a peer makes on behalf of its own clients. Only members may do that;
    /// see `removal`.
    fn admit_member<T>(&self, request: Request<T>) -> Result<T, Status> {
        let from = self.caller(&request)?;
        if !self.shared().peers.is_member(from) {
            return Err(Status::failed_precondition(format!("node {from} is not a member of the cluster")));
        }
        Ok(request.into_inner())
    }

    fn check_log(&self) -> Result<(), Status> {
        match self.shared().health.is_log_hung() {
            true => Err(Status::failed_precondition(LOG_HUNG)),
            false => Ok(()),
        }
    }

    fn caller<T>(&self, request: &Request<T>) -> Result<NodeId, Status> {
        let envelope = self.node.identity().check_request(request.metadata())?;
        if self.shared().stop.is_cancelled() {
            return Err(stopping());
        }
        Ok(envelope.from)
    }
}

fn malformed(error: MalformedMessage) -> Status {
    Status::invalid_argument(error.to_string())
}

fn stopping() -> Status {
    Status::aborted("this node is shutting down")
}

fn stopped(error: RaftStopped) -> Status {
    Status::aborted(format!("Raft has stopped on this node: {error}"))
}

impl PeerService for PeerPort {
    async fn handshake(&self, request: Request<pb::HandshakeRequest>) -> RpcResult<pb::HandshakeResponse> {
        let from = Envelope::read(request.metadata()).ok().map(|envelope| envelope.from);
        let request = request.into_inner();
        let identity = self.node.identity();
        identity.check_handshake(&request.cluster_id, request.expected_id, &request.expected_address)?;
        // A handshake that verifies an announcement is not one itself. Two members would otherwise verify each other endlessly.
        let is_verification = request.expected_id != 0 && !request.expected_address.is_empty();
        if !is_verification && identity.cluster().is_some_and(|cluster| cluster == request.cluster_id) {
            let member =
                Member { id: request.node_id, node: convert::node_in(request.node.unwrap_or_default()) };
            let (node, is_direct) = (self.node.clone(), from == Some(member.id));
            tokio::spawn(async move { address_change::handle_announcement(&node, member, is_direct).await });
        }
        let metrics = self.shared().core.metrics();
        let predecessors = self.shared().lineage.predecessors.lock().clone();
        Ok(Response::new(pb::HandshakeResponse {
            wall_ms: self.wall_ms(),
            cluster_id: identity.cluster().unwrap_or_default(),
            node_id: identity.id,
            node: Some(convert::node_out(&identity.node)),
            initialized: metrics.last_log_index.is_some()
                || metrics.current_term > 0
                || self.node.awaits_repair().is_some(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            feature_level_max: level::NEWEST,
            predecessors: predecessors.cluster_ids,
            former_members: predecessors.former_members.into_iter().collect(),
            leads: self.node.serves_as_leader(),
        }))
    }

    async fn probe(&self, request: Request<pb::ProbeRequest>) -> RpcResult<pb::ProbeResponse> {
        // Checked like a handshake: a node that fails the probe must not have joined the cluster.
        let envelope = Envelope::read(request.metadata())?;
        self.node.identity().check_handshake(&envelope.cluster, envelope.to, "")?;
        let request = request.into_inner();
        if request.expect.len().max(request.call.len()) > probe::NODES_MAX {
            return Err(Status::invalid_argument(format!(
                "a probe may name at most {} nodes",
                probe::NODES_MAX
            )));
        }
        Ok(Response::new(probe::serve(&self.shared().peers, request).await))
    }

    async fn append(&self, request: Request<pb::AppendRequest>) -> RpcResult<pb::AppendResponse> {
        let request = self.admit(request)?;
        let stall = Duration::from_millis(request.stalled_ms);
        let append = convert::append_in(request).map_err(malformed)?;
        if let Some(vote) = self.shared().repair.higher_vote(&append.vote, self.node.id()) {
            let result = convert::append_result_out(&Err(AppendError::HigherVote(vote)));
            return Ok(Response::new(pb::AppendResponse { wall_ms: self.wall_ms(), result: Some(result) }));
        }
        self.shared().repair.admit()?;
        self.shared().record_append(&append);
        self.shared().health.record_leader_stall(append.vote.leader_id.term, stall);
        let is_heartbeat = append.entries.is_empty();
        let result = self.shared().core.append(append).await.map_err(stopped)?;
        if let (true, Err(AppendError::Conflict { log_id: acknowledged, .. })) = (is_heartbeat, &result) {
            self.shared().lost_entries_warning(acknowledged.index);
        }
        let result = Some(convert::append_result_out(&result));
        Ok(Response::new(pb::AppendResponse { wall_ms: self.wall_ms(), result }))
    }

    type StreamAppendStream = BoxStream<'static, Result<pb::StreamAppendResponse, Status>>;

    async fn stream_append(
        &self,
        request: Request<Streaming<pb::StreamAppendRequest>>,
    ) -> RpcResult<Self::StreamAppendStream> {
        let (bad, stop) = (Arc::new(Mutex::new(None)), self.shared().stop.clone());
        let shared = Arc::clone(&self.node.shared);
        let requests = decode_until_invalid(self.admit_to_quorum(request)?, bad.clone())
            .inspect(move |append| shared.record_append(append));
        self.check_log()?;
        // openraft keeps reading requests as long as they arrive, even after the response stream has been
        // dropped.
        let requests = requests.take_until(stop.clone().cancelled_owned()).boxed();
        let peers = self.shared().peers.clone();
        let responses = self.shared().core.stream_append(requests).map(move |append_result| {
            let result = Some(convert::append_result_out(&append_result.map_err(stopped)?));
            let append = pb::AppendResponse { wall_ms: peers.wall_ms(), result };
            Ok(pb::StreamAppendResponse { append: Some(append) })
        });
        let health = Arc::clone(&self.shared().health);
        let responses = responses
            .take_until(stop.clone().cancelled_owned())
            .take_until(async move { health.log_hung().await });
        let reason = futures_util::stream::once(async move {
            if stop.is_cancelled() { Some(stopping()) } else { bad.lock().take() }
        });
        let responses = responses.chain(reason.filter_map(|reason| async move { reason.map(Err) }));
        Ok(Response::new(responses.take_until(self.stop.clone().cancelled_owned()).boxed()))
    }

    async fn vote(&self, request: Request<pb::VoteRequest>) -> RpcResult<pb::VoteResponse> {
        let candidacy = convert::vote_request_in(
            self.admit_to_quorum(request)?.candidacy,
            self.shared().health.latest_vote(),
        )
        .map_err(malformed)?;
        let verdict = self.shared().core.vote(candidacy).await.map_err(stopped)?;
        let verdict = Some(convert::vote_response_out(&verdict));
        Ok(Response::new(pb::VoteResponse { wall_ms: self.wall_ms(), verdict }))
    }

    async fn pre_vote(&self, request: Request<pb::PreVoteRequest>) -> RpcResult<pb::PreVoteResponse> {
        let candidacy = convert::vote_request_in(
            self.admit_to_quorum(request)?.candidacy,
            self.shared().health.latest_vote(),
        )
        .map_err(malformed)?;
        let verdict = match self.shared().health.is_electing() {
            true => convert::pre_vote_rejection(),
            false => self.shared().core.pre_vote(candidacy).await.map_err(stopped)?,
        };
        let verdict = Some(convert::vote_response_out(&verdict));
        Ok(Response::new(pb::PreVoteResponse { wall_ms: self.wall_ms(), verdict }))
    }

    async fn install_snapshot(
        &self,
        request: Request<Streaming<pb::InstallSnapshotRequest>>,
    ) -> RpcResult<pb::InstallSnapshotResponse> {
        let mut parts = self.admit(request)?;
        self.check_log()?;
        let (ticket, bytes, (vote, meta)) = match next_part(&mut parts).await? {
            Part::Header(header) => {
                (header.repair_ticket, header.bytes, convert::snapshot_header_in(header).map_err(malformed)?)
            }
            Part::File(_) | Part::Data(_) | Part::End(_) => {
                return Err(out_of_order("a snapshot stream must start with a header"));
            }
        };
        self.shared().repair.admit_snapshot(ticket, &vote)?;
        let (core, announced) = (self.shared().core.clone(), meta.clone());
        let index = meta.last_log_id.map_or(0, |last| last.index);
        let record =
            |error: &Status| self.shared().health.snapshots.record_receive_error(index, error.message());
        let mut incoming =
            blocking(move || core.begin_snapshot(vote, announced, bytes)).await.inspect_err(record)?;
        raftsman_log::info!(index, bytes, "receiving a snapshot from the leader");
        let mut ended = false;
        while !ended {
            let chunk = chunk_in(next_part(&mut parts).await?);
            let chunk = chunk.ok_or_else(|| out_of_order("a snapshot stream must have only one header"))?;
            ended = matches!(chunk, SnapshotChunk::End { .. });
            incoming = blocking(move || incoming.push(chunk).map(|()| incoming)).await.inspect_err(record)?;
        }
        let install = blocking(move || incoming.finish()).await.inspect_err(record)?;
        let accepted = install.await.map_err(stopped)?;
        if accepted == vote {
            raftsman_log::info!(index, "received the snapshot");
            self.node.finish_repair(&meta).await?;
        }
        let vote = Some(convert::vote_out(&accepted));
        Ok(Response::new(pb::InstallSnapshotResponse { wall_ms: self.wall_ms(), vote }))
    }

    async fn check_repair(
        &self,
        request: Request<pb::CheckRepairRequest>,
    ) -> RpcResult<pb::CheckRepairResponse> {
        Ok(Response::new(self.shared().repair.respond(&self.admit(request)?, self.wall_ms())))
    }

    async fn transfer_leader(
        &self,
        request: Request<pb::TransferLeaderRequest>,
    ) -> RpcResult<pb::TransferLeaderResponse> {
        let request = self.admit_to_quorum(request)?;
        let mut transfer = convert::transfer_in(request).map_err(malformed)?;
        let Shared { core, health, config, .. } = self.shared();
        health.record_transfer(&request);
        // openraft gives up if the leader's entries are not synced within an election timeout. It is enough that they have
        // arrived, because the vote is saved after them.
        if let Some(last) =
            transfer.last_log_id().copied().filter(|_| *transfer.to_node_id() == self.node.id())
        {
            let _late =
                tokio::time::timeout(config.election_timeout_min.into(), core.wait_for_entry(last.index))
                    .await;
            if core.data_metrics().last_log >= Some(last) {
                transfer = TransferLeaderRequest::new(*transfer.from_leader(), self.node.id(), None);
            }
        }
        let result = core.handle_transfer(transfer).await.map_err(stopped)?;
        let refused = convert::transfer_result_out(result);
        Ok(Response::new(pb::TransferLeaderResponse { wall_ms: self.wall_ms(), refused }))
    }

    async fn read_index(&self, request: Request<pb::ReadIndexRequest>) -> RpcResult<pb::ReadIndexResponse> {
        self.admit_member(request)?;
        let index = self.node.read_index().await.map_err(read_error_status)?;
        Ok(Response::new(pb::ReadIndexResponse { wall_ms: self.wall_ms(), index }))
    }

    async fn forward(&self, request: Request<pb::ForwardRequest>) -> RpcResult<pb::ForwardResponse> {
        let request = self.admit_member(request)?;
        let outcome = Some(forward::serve(&*self.target, request).await);
        Ok(Response::new(pb::ForwardResponse { wall_ms: self.wall_ms(), outcome }))
    }

    async fn announce(&self, request: Request<pb::AnnounceRequest>) -> RpcResult<pb::AnnounceResponse> {
        let pb::AnnounceRequest { ticket, address } = self.admit(request)?;
        let from = address.parse().map_err(|_| malformed(MalformedMessage::Missing("an address")))?;
        self.target.expect_relayed_request(ticket, from);
        Ok(Response::new(pb::AnnounceResponse { wall_ms: self.wall_ms() }))
    }

    async fn peer_status(
        &self,
        request: Request<pb::PeerStatusRequest>,
    ) -> RpcResult<pb::PeerStatusResponse> {
        self.admit(request)?;
        let shared = self.shared();
        let uptime = shared.peers.local_clock.monotonic().saturating_duration_since(shared.started);
        let metrics = self.node.metrics();
        let mut status = metrics.to_wire(self.target.digest(), uptime, self.wall_ms());
        status.admin_secret_hash = self.target.admin_secret_hash().map(Vec::from).unwrap_or_default().into();
        if !self.node.has_quorum() {
            status.leader_id = 0;
        }
        status.feature_level_max = self.node.feature_level_max();
        status.disk = Some(shared.health.disk_report());
        status.damage = self.node.awaits_repair().unwrap_or_default().to_owned();
        let fitness = self.node.fitness();
        (status.disk_low, status.fitness) = (fitness.space <= Space::Low, Some(fitness.to_wire()));
        Ok(Response::new(status))
    }

    async fn standing(&self, request: Request<pb::StandingRequest>) -> RpcResult<pb::StandingResponse> {
        let from = self.caller(&request)?;
        let (health, core) = (&self.shared().health, &self.shared().core);
        core.metrics().running_state.map_err(stopped)?;
        health.voters.lock().record_call_from(from);
        let (vote, last_log) = (health.latest_vote(), core.data_metrics().last_log);
        let (vote, last_log) =
            (Some(convert::vote_out(&vote)), convert::optional_log_id_out(last_log.as_ref()));
        let leads_without_you = self.shared().is_leader_excluding(from);
        let cannot_vote =
            self.shared().health.is_stopping.load(Ordering::Relaxed) || self.node.awaits_repair().is_some();
        let silence =
            self.node.time_since_leader_contact().filter(|_| !self.node.is_leader()).unwrap_or_default();
        let fitness = self.node.fitness();
        let local_alarms = request.get_ref().with_local_alarms.then(|| self.target.encoded_local_alarms());
        let target_errors = request.get_ref().with_local_alarms.then(|| self.target.target_errors());
        Ok(Response::new(pb::StandingResponse {
            leader_silence_ms: millis(silence),
            wall_ms: self.wall_ms(),
            vote,
            last_log,
            leads_without_you,
            declines_leadership: cannot_vote || fitness.problem_ignoring_space().is_some(),
            fitness: Some(fitness.to_wire()),
            is_impaired: health.is_impaired(),
            local_alarms: local_alarms.unwrap_or_default(),
            target_errors: target_errors.into_iter().flatten().collect(),
            disk: Some(health.disk_report()),
            is_electing: health.is_electing(),
            cannot_vote,
        }))
    }

    type WatchStream = BoxStream<'static, Result<pb::WatchResponse, Status>>;

    async fn watch(&self, request: Request<pb::WatchRequest>) -> RpcResult<Self::WatchStream> {
        self.admit(request)?;
        let (peers, start) = (self.shared().peers.clone(), self.shared().incarnation);
        let ticks = tokio_stream::wrappers::IntervalStream::new(tokio::time::interval(WATCH_INTERVAL));
        let ticks = ticks.map(move |_| Ok(pb::WatchResponse { wall_ms: peers.wall_ms(), start }));
        Ok(Response::new(ticks.take_until(self.stop.clone().cancelled_owned()).boxed()))
    }
}

/// Decodes appends until the first invalid message, and stores the error in `bad`.
fn decode_until_invalid(
    messages: Streaming<pb::StreamAppendRequest>,
    bad: Arc<Mutex<Option<Status>>>,
) -> impl Stream<Item = Append> {
    messages.scan(bad, |bad, message| {
        let append = message.and_then(|message| {
            let append = message.append.ok_or_else(|| malformed(MalformedMessage::Missing("an append")))?;
            convert::append_in(append).map_err(malformed)
        });
        std::future::ready(append.map_err(|status| *bad.lock() = Some(status)).ok())
    })
}

fn read_error_status(error: ReadError) -> Status {
    match error {
        ReadError::Stopped => Status::aborted(error.to_string()),
        ReadError::NotLeader { .. }
        | ReadError::NoQuorum
        | ReadError::Leader(_)
        | ReadError::Behind { .. } => Status::unavailable(error.to_string()),
    }
}

fn out_of_order(problem: &str) -> Status {
    Status::invalid_argument(problem)
}

/// Reads the next snapshot part. A stream that ends before the end marker is broken, even if it closed
/// cleanly.
async fn next_part(parts: &mut Streaming<pb::InstallSnapshotRequest>) -> Result<Part, Status> {
    let message = parts
        .message()
        .await?
        .ok_or_else(|| Status::data_loss("the snapshot stream ended before its end marker"))?;
    message.part.ok_or_else(|| malformed(MalformedMessage::Missing("a snapshot's part")))
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> Result<T, Status> {
    let done = raftsman_storage::blocking(work).await;
    let done = done.map_err(|error| Status::internal(format!("writing the snapshot panicked: {error}")))?;
    done.map_err(|error| Status::internal(format!("{CANNOT_RECEIVE}: {error}")))
}
