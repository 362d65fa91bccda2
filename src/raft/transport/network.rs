//! Implements openraft's network traits over the peer protocol.
//!
//! Failures are classified as openraft expects: unreachable (it backs off), timeout, or any other error (it
//! retries immediately). This module enforces every deadline itself, because openraft only logs late
//! responses. Appends are pipelined on one stream, and heartbeats are unary calls on a separate connection.
//! Pre-vote and leadership transfer are implemented as real calls, because openraft's defaults always grant a
//! pre-vote and reject a transfer.

use std::future::Future;
use std::marker::PhantomData;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::Stream;
use futures_util::future::{BoxFuture, FutureExt};
use futures_util::stream::{BoxStream, StreamExt};
use openraft::OptionalSend;
use openraft::alias::SnapshotOf;
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Timeout, Unreachable};
use openraft::network::{
    Backoff, RPCOption, RPCTypes, RaftNetworkFactory, RaftNetworkV2, stream_append_sequential,
};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse,
    VoteRequest, VoteResponse,
};
use raftsman_storage::{Node, NodeId, Types, Vote, blocking};
use tokio::sync::{mpsc, watch};
use tokio_stream::wrappers::ReceiverStream;

use super::commit_notification;
use super::convert::{self, MalformedMessage};
use super::peers::{CallError, ConnectionKind, PeerClient, Peers};
use super::snapshot_traits::{SendableSnapshot, part_out};
use crate::error::Member;
use crate::health::{CANNOT_RECEIVE, Health, LOG_HUNG, millis};
use crate::pb;

/// The minimum and maximum backoff for an unreachable peer.
const RETRY_AFTER_MIN: Duration = Duration::from_millis(10);
const RETRY_AFTER_MAX: Duration = Duration::from_millis(160);
/// A voter responds only after it has synced its vote. A late response still counts, and waiting for it delays nothing.
const VOTE_TIMEOUT: Duration = Duration::from_secs(120);
/// The number of snapshot chunks that are read ahead of the network.
const CHUNKS_AHEAD: usize = 4;

type AppendOutcome = Result<AppendResult<Types>, RPCError<Types>>;

/// Creates the peer clients of one node. `P` is the storage's snapshot type.
pub(crate) struct Network<P> {
    peers: Arc<Peers>,
    health: Arc<Health>,
    /// The last index that was appended to this node's log.
    appended: watch::Receiver<Option<u64>>,
    snapshot_type: PhantomData<fn() -> P>,
}

impl<P> Network<P> {
    pub(crate) fn new(
        peers: Arc<Peers>,
        health: Arc<Health>,
        appended: watch::Receiver<Option<u64>>,
    ) -> Network<P> {
        Network { peers, health, appended, snapshot_type: PhantomData }
    }

    /// Sends the snapshot that repairs `member`, and returns the member's vote after it.
    pub(crate) async fn send_repair(
        &self,
        member: &Member,
        (vote, ticket): (Vote, u64),
        snapshot: SnapshotOf<Types, P>,
        deadline: Duration,
    ) -> Result<Vote, StreamingError<Types>>
    where
        P: SendableSnapshot,
    {
        let client = self.client_for(member.id, &member.node, ConnectionKind::Snapshot);
        Ok(client.send_snapshot(vote, ticket, snapshot, deadline).await?.vote)
    }

    fn client_for(&self, target: NodeId, node: &Node, kind: ConnectionKind) -> RaftClient<P> {
        let address = node.peer_addr.clone();
        let rejected = AtomicBool::new(false);
        let (peers, appended) = (self.peers.clone(), self.appended.clone());
        RaftClient {
            peers,
            health: self.health.clone(),
            appended,
            target,
            address,
            kind,
            rejected,
            snapshot_type: PhantomData,
        }
    }
}

impl<P: SendableSnapshot> RaftNetworkFactory<Types> for Network<P> {
    type Network = RaftClient<P>;

    async fn new_client(&mut self, target: NodeId, node: &Node) -> RaftClient<P> {
        self.client_for(target, node, ConnectionKind::Append)
    }

    async fn new_heartbeat_client(&mut self, target: NodeId, node: &Node) -> RaftClient<P> {
        self.client_for(target, node, ConnectionKind::Control)
    }

    async fn new_snapshot_client(&mut self, target: NodeId, node: &Node) -> RaftClient<P> {
        self.client_for(target, node, ConnectionKind::Snapshot)
    }
}

/// openraft's client for one peer and one connection kind.
pub(crate) struct RaftClient<P> {
    peers: Arc<Peers>,
    health: Arc<Health>,
    appended: watch::Receiver<Option<u64>>,
    target: NodeId,
    address: String,
    kind: ConnectionKind,
    /// Whether the peer has rejected an append, typically because its log lacked the previous entry.
    rejected: AtomicBool,
    snapshot_type: PhantomData<fn() -> P>,
}

impl<P> RaftClient<P> {
    /// Returns a client on the heartbeat connection, which votes and transfers always use.
    fn control_client(&self) -> PeerClient {
        self.peers.client(self.target, &self.address, ConnectionKind::Control)
    }

    /// The deadline of calls that do not wait for the peer's disk.
    fn timeout(&self) -> Duration {
        self.health.config.election_timeout_min.into()
    }

    fn rpc_error(&self, error: CallError, action: RPCTypes) -> RPCError<Types> {
        self.peers.log_failure(self.target, &error);
        match error {
            CallError::Unreachable { .. } => RPCError::Unreachable(Unreachable::from_string(error)),
            CallError::Failed { .. } => RPCError::Network(NetworkError::from_string(error)),
            CallError::Timeout { after, .. } => RPCError::Timeout(Timeout {
                action,
                id: self.peers.identity.id,
                target: self.target,
                timeout: after,
            }),
        }
    }

    /// Saves sending data that the peer would reject.
    fn check_log(&self, action: RPCTypes) -> Result<(), RPCError<Types>> {
        if !self.health.voters.lock().is_log_hung(self.target) {
            return Ok(());
        }
        Err(self.rpc_error(CallError::Unreachable { to: self.target, reason: LOG_HUNG.into() }, action))
    }

    fn malformed(&self, malformed: &MalformedMessage) -> RPCError<Types> {
        RPCError::Network(NetworkError::from_string(CallError::malformed(self.target, malformed)))
    }
}

impl<P: SendableSnapshot> RaftNetworkV2<Types> for RaftClient<P> {
    type SnapshotData = P;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        _option: RPCOption,
    ) -> Result<AppendResult<Types>, RPCError<Types>> {
        let mut client = self.peers.client(self.target, &self.address, self.kind);
        let heartbeat = pb::AppendRequest {
            stalled_ms: millis(self.health.own_stall()),
            ..convert::append_out(&request)
        };
        let call = client.append(self.peers.request(self.target, heartbeat));
        let result = self.peers.call(self.target, self.timeout(), call).await;
        let response = result.map_err(|error| self.rpc_error(error, RPCTypes::AppendEntries))?;
        self.peers.log_success(self.target);
        convert::append_result_in(response).map_err(|malformed| self.malformed(&malformed))
    }

    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, AppendOutcome>, RPCError<Types>>>
    where
        S: Stream<Item = AppendEntriesRequest<Types>> + OptionalSend + Unpin + 'static,
    {
        match self.kind {
            ConnectionKind::Append => self.pipelined(input).boxed(),
            ConnectionKind::Control
            | ConnectionKind::Snapshot
            | ConnectionKind::Forward
            | ConnectionKind::Watch => stream_append_sequential(self, input, option),
        }
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Types>,
        _option: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        let message = pb::VoteRequest { candidacy: Some(convert::vote_request_out(&request)) };
        let mut client = self.control_client();
        let call = client.vote(self.peers.request(self.target, message));
        let result = self.peers.call(self.target, VOTE_TIMEOUT, call).await;
        let response = result.map_err(|error| self.rpc_error(error, RPCTypes::Vote))?;
        convert::vote_response_in(response.verdict).map_err(|malformed| self.malformed(&malformed))
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<Types>,
        _option: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        if !self.health.may_campaign(self.peers.local_clock.monotonic()) {
            // openraft asks again after another election timeout.
            return Ok(convert::pre_vote_rejection());
        }
        let message = pb::PreVoteRequest { candidacy: Some(convert::vote_request_out(&request)) };
        let mut client = self.control_client();
        let call = client.pre_vote(self.peers.request(self.target, message));
        let result = self.peers.call(self.target, self.timeout(), call).await;
        let response = result.map_err(|error| self.rpc_error(error, RPCTypes::Vote))?;
        convert::vote_response_in(response.verdict).map_err(|malformed| self.malformed(&malformed))
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<Types>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<Types>, RPCError<Types>> {
        let disk_low = self.health.is_transferring_for_space.load(Ordering::Relaxed);
        let message = pb::TransferLeaderRequest { disk_low, ..convert::transfer_out(&request) };
        self.health.record_transfer(&message);
        let mut client = self.control_client();
        let call = client.transfer_leader(self.peers.request(self.target, message));
        let result = self.peers.call(self.target, option.soft_ttl(), call).await;
        let response = result.map_err(|error| self.rpc_error(error, RPCTypes::TransferLeader))?;
        convert::transfer_result_in(response.refused).map_err(|malformed| self.malformed(&malformed))
    }

    fn backoff(&self) -> Option<Backoff> {
        Some(Backoff::new(backoff_delays()))
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: SnapshotOf<Types, P>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        tokio::select! {
            closed = cancel => Err(StreamingError::Closed(closed)),
            sent = self.send_snapshot(vote, 0, snapshot, option.hard_ttl()) => sent,
        }
    }
}

/// Returns exponential backoff delays with a low cap, so that a peer that recovers is contacted quickly.
fn backoff_delays() -> impl Iterator<Item = Duration> + Send + 'static {
    std::iter::successors(Some(RETRY_AFTER_MIN), |after| Some((*after * 2).min(RETRY_AFTER_MAX)))
}

impl<P: SendableSnapshot> RaftClient<P> {
    /// Sends all appends of a replication session on one stream, which ends at the first error or rejection.
    async fn pipelined<'s, S>(&'s mut self, input: S) -> Result<BoxStream<'s, AppendOutcome>, RPCError<Types>>
    where
        S: Stream<Item = AppendEntriesRequest<Types>> + OptionalSend + Unpin + 'static,
    {
        self.check_log(RPCTypes::AppendEntries)?;
        let open_timeout = self.timeout();
        let unacknowledged = watch::Sender::new(0);
        let rejected = self.rejected.load(Ordering::Relaxed);
        let requests = commit_notification::hold_while_unacknowledged(
            input,
            unacknowledged.clone(),
            self.appended.clone(),
        )
        .map(move |request| {
            let request = if rejected { request } else { strip_older_terms(request) };
            pb::StreamAppendRequest { append: Some(convert::append_out(&request)) }
        });
        let mut client = self.peers.client(self.target, &self.address, ConnectionKind::Append);
        let opening = client.stream_append(self.peers.request(self.target, requests));
        let opened = tokio::time::timeout(open_timeout, opening).await;
        let opened = opened
            .map_err(|_| CallError::Timeout { to: self.target, after: open_timeout })
            .and_then(|opened| opened.map_err(|status| CallError::from_status(self.target, &status)));
        let responses = opened.map_err(|error| self.rpc_error(error, RPCTypes::AppendEntries))?.into_inner();
        let closed_error = CallError::Failed {
            to: self.target,
            reason: "the peer closed the stream with unacknowledged appends".into(),
        };
        let closed_error = RPCError::Network(NetworkError::from_string(closed_error));
        let responses = responses.map(move |response| self.convert_append_response(response));
        Ok(until_first_error(fail_if_unacknowledged(responses, unacknowledged, closed_error)).boxed())
    }

    fn convert_append_response(
        &self,
        response: Result<pb::StreamAppendResponse, tonic::Status>,
    ) -> AppendOutcome {
        let response = response.map_err(|status| {
            self.rpc_error(CallError::from_status(self.target, &status), RPCTypes::AppendEntries)
        })?;
        let append = response.append.ok_or(MalformedMessage::Missing("an append response"));
        let append = append.map_err(|malformed| self.malformed(&malformed))?;
        self.peers.record_clock(self.target, &append);
        let result = convert::append_result_in(append).map_err(|malformed| self.malformed(&malformed))?;
        self.rejected.fetch_or(result.is_err(), Ordering::Relaxed);
        Ok(result)
    }

    /// Streams a snapshot to the peer. `deadline` applies to each chunk and to the final response, because
    /// the total time depends on the snapshot's size.
    async fn send_snapshot(
        &self,
        vote: Vote,
        repair_ticket: u64,
        snapshot: SnapshotOf<Types, P>,
        deadline: Duration,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        self.check_log(RPCTypes::InstallSnapshot)?;
        let header = pb::SnapshotHeader {
            repair_ticket,
            bytes: snapshot.snapshot.bytes(),
            ..convert::snapshot_header_out(&vote, &snapshot.meta)
        };
        let header = part(pb::install_snapshot_request::Part::Header(header));
        let (sender, receiver) = mpsc::channel(CHUNKS_AHEAD);
        let (progress_sender, progress) = watch::channel(());
        let reading = tokio::spawn(read_snapshot(snapshot.snapshot, sender, progress_sender));
        let requests = futures_util::stream::once(async { header }).chain(ReceiverStream::new(receiver));
        let mut client = self.peers.client(self.target, &self.address, ConnectionKind::Snapshot);
        let call = client.install_snapshot(self.peers.request(self.target, requests));
        let result = self.peers.call_with_idle_timeout(self.target, deadline, progress, call).await;
        if let Ok(Err(error)) = reading.await {
            // The receiver got no end marker and installed nothing. Its error is only a consequence of this
            // one.
            raftsman_log::error!(%error, to = self.target, "failed to read a snapshot for sending");
        }
        match &result {
            Err(CallError::Failed { reason, .. }) if reason.contains(CANNOT_RECEIVE) => {
                // openraft would send the snapshot again at once.
                let retry_in = self.health.snapshots.next_backoff(self.target);
                raftsman_log::warn!(
                    to = self.target,
                    reason,
                    ?retry_in,
                    "a member could not store its snapshot"
                );
                tokio::time::sleep(retry_in).await;
            }
            Ok(_) | Err(_) => self.health.snapshots.reset_backoff(self.target),
        }
        let response = result.map_err(|error| self.rpc_error(error, RPCTypes::InstallSnapshot))?;
        let vote = convert::required_vote(response.vote).map_err(|malformed| self.malformed(&malformed))?;
        Ok(SnapshotResponse::new(vote))
    }
}

/// Replaces the entries of earlier terms in a request with a probe for the last of them.
///
/// A peer most likely has those entries already. A new leader probes about a dozen times to find the matching
/// index before it can lead, and each probe would carry up to a megabyte. By the log matching property, a
/// peer that has the last entry has all earlier ones.
///
/// Each probe must really reach the peer. Responding locally, from the log id in the peer's vote response,
/// would save 3 ms. But openraft counts each response as an acknowledgement that confirms reads. A leader
/// that is paused during the search could then confirm a read that is stale because of a later leader's
/// writes.
fn strip_older_terms(mut request: AppendEntriesRequest<Types>) -> AppendEntriesRequest<Types> {
    // A request from the start of the log is for a peer that has no entries.
    if request.prev_log_id.is_none() {
        return request;
    }
    let term = request.vote.leader_id.term;
    let older = request.entries.partition_point(|entry| entry.log_id.leader_id.term < term);
    if let Some(last) = request.entries.drain(..older).last() {
        request.prev_log_id = Some(last.log_id);
    }
    request
}

/// Appends an error if the response stream ends while requests are still unacknowledged.
///
/// A stopping peer ends its stream without an error, which openraft would treat as a successful session. It
/// would then resume a request that it had abandoned, and stop the leader if that part of the log has been
/// purged.
fn fail_if_unacknowledged<'s>(
    responses: impl Stream<Item = AppendOutcome> + Send + 's,
    unacknowledged: watch::Sender<usize>,
    closed_error: RPCError<Types>,
) -> impl Stream<Item = AppendOutcome> + Send + 's {
    let left = unacknowledged.subscribe();
    let responses = responses.inspect(move |_| {
        unacknowledged.send_if_modified(|count| {
            *count = count.saturating_sub(1);
            *count == 0
        });
    });
    let missing = async move { (*left.borrow() > 0).then_some(Err(closed_error)) };
    responses.chain(futures_util::stream::once(missing).filter_map(std::future::ready))
}

/// Ends the stream after the first error or rejected append, because later responses refer to entries that
/// the peer does not have.
fn until_first_error<'s>(
    responses: impl Stream<Item = AppendOutcome> + Send + 's,
) -> impl Stream<Item = AppendOutcome> + Send + 's {
    responses.scan(false, |ended, response| {
        let item = (!*ended).then_some(response);
        *ended = !matches!(item, Some(Ok(Ok(_))));
        std::future::ready(item)
    })
}

fn part(part: pb::install_snapshot_request::Part) -> pb::InstallSnapshotRequest {
    pb::InstallSnapshotRequest { part: Some(part) }
}

/// Reads a snapshot's chunks into `sender`. On an error the sender is dropped, so the peer's stream ends
/// without an end marker.
async fn read_snapshot(
    snapshot: impl SendableSnapshot,
    sender: mpsc::Sender<pb::InstallSnapshotRequest>,
    progress_sender: watch::Sender<()>,
) -> std::io::Result<()> {
    let mut reader = blocking(move || snapshot.reader()).await.map_err(std::io::Error::other)??;
    loop {
        let read = blocking(move || (reader.next(), reader)).await.map_err(std::io::Error::other)?;
        let Some(chunk) = read.0 else { return Ok(()) };
        reader = read.1;
        if sender.send(part(part_out(chunk?))).await.is_err() {
            // The call has ended, and its result carries the reason.
            return Ok(());
        }
        progress_sender.send_replace(());
    }
}

#[cfg(test)]
mod tests {
    use openraft::raft::AppendError;
    use raftsman_storage::types::log_id;
    use raftsman_storage::{Entry, Payload};

    use super::*;

    async fn session(sent: usize, responses: Vec<AppendOutcome>) -> Vec<AppendOutcome> {
        let closed_error = RPCError::Network(NetworkError::from_string("hung up"));
        let responses = futures_util::stream::iter(responses);
        until_first_error(fail_if_unacknowledged(responses, watch::Sender::new(sent), closed_error))
            .collect()
            .await
    }

    fn acknowledged(index: u64) -> AppendOutcome {
        Ok(Ok(Some(log_id(1, index))))
    }

    #[tokio::test]
    async fn session_succeeds_only_if_every_append_is_acknowledged() {
        assert_eq!(session(2, vec![acknowledged(1), acknowledged(2)]).await.len(), 2);
        let unfinished = session(2, vec![acknowledged(1)]).await;
        assert!(matches!(unfinished[..], [Ok(Ok(_)), Err(RPCError::Network(_))]), "{unfinished:?}");
        assert!(matches!(session(1, Vec::new()).await[..], [Err(RPCError::Network(_))]));
    }

    #[test]
    fn entries_of_older_terms_are_replaced_by_probe() {
        let sent = |previous, entries: &[(u64, u64)]| {
            let entry =
                |(term, index): &(u64, u64)| Entry { log_id: log_id(*term, *index), payload: Payload::Blank };
            let request = strip_older_terms(AppendEntriesRequest {
                vote: Vote::new_committed(3, 1),
                prev_log_id: previous,
                entries: entries.iter().map(entry).collect(),
                leader_commit: None,
            });
            (request.prev_log_id, request.entries.iter().map(|entry| entry.log_id).collect::<Vec<_>>())
        };
        let before = Some(log_id(1, 4));
        assert_eq!(sent(before, &[(1, 5), (2, 6)]), (Some(log_id(2, 6)), vec![]));
        assert_eq!(sent(before, &[(2, 5), (3, 6)]), (Some(log_id(2, 5)), vec![log_id(3, 6)]));
        assert_eq!(sent(before, &[(3, 5)]), (before, vec![log_id(3, 5)]));
        assert_eq!(sent(before, &[]), (before, vec![]));
        assert_eq!(sent(None, &[(0, 0), (1, 1)]), (None, vec![log_id(0, 0), log_id(1, 1)]));
    }

    #[tokio::test]
    async fn stream_ends_after_rejected_append() {
        let rejected = || Ok(Err(AppendError::Conflict { log_id: log_id(1, 1), hint: None }));
        let responses = session(3, vec![acknowledged(1), rejected(), acknowledged(2)]).await;
        assert!(matches!(responses[..], [Ok(Ok(_)), Ok(Err(_))]), "{responses:?}");
    }
}
