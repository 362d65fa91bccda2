//! An object-safe wrapper around openraft, used by `RaftNode` and the peer service.
//!
//! `Raft<Types, StateMachine>` is generic and is compiled again wherever it is used, so this trait hides the
//! type parameters. It only delegates and makes no decisions.
//!
//! openraft publishes its metrics after a call has returned, and after the server metrics. A membership
//! change therefore waits for them, so that its caller reads the new members.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use futures_util::future::{BoxFuture, FutureExt};
use futures_util::stream::{BoxStream, StreamExt};
use openraft::alias::{WatchReceiverOf, WriteResponderOf};
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{ClientWriteError, Fatal, InitializeError, LinearizableReadError, RaftError};
use openraft::metrics::{RaftDataMetrics, RaftMetrics, RaftServerMetrics};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, TransferLeaderRequest, TransferLeaderResponse, VoteRequest,
    VoteResponse,
};
use openraft::storage::{RaftStateMachine, Snapshot};
use openraft::{ChangeMembers, Raft, ReadPolicy};
use raftsman_storage::{LogId, Node, NodeId, Proposal, SnapshotChunk, SnapshotMeta, Types, Vote};
use tokio::sync::watch;

use super::transport::snapshot_traits::{SnapshotReceiver, SnapshotSink};

pub(super) type RaftStopped = Fatal<Types>;
pub(super) type MembershipChange = ChangeMembers<NodeId, Node>;
pub(super) type Append = AppendEntriesRequest<Types>;
pub(super) type WriteError = RaftError<Types, ClientWriteError<Types>>;

/// An incoming snapshot that is installed into Raft once it is complete.
pub(super) trait IncomingSnapshot: Send {
    fn push(&mut self, chunk: SnapshotChunk) -> io::Result<()>;
    /// Verifies the snapshot, which blocks, and returns a future that installs it.
    fn finish(self: Box<Self>) -> io::Result<InstallFuture>;
}

/// A future that installs a verified snapshot and returns this node's current vote.
pub(super) type InstallFuture = BoxFuture<'static, Result<Vote, RaftStopped>>;

/// The openraft operations that this module needs, independent of the storage types.
pub(super) trait RaftCore: Send + Sync + 'static {
    fn append(&self, request: Append) -> BoxFuture<'_, Result<AppendResult<Types>, RaftStopped>>;
    fn stream_append(
        &self,
        requests: BoxStream<'static, Append>,
    ) -> BoxStream<'static, Result<AppendResult<Types>, RaftStopped>>;
    fn vote(&self, request: VoteRequest<Types>) -> BoxFuture<'_, Result<VoteResponse<Types>, RaftStopped>>;
    fn pre_vote(
        &self,
        request: VoteRequest<Types>,
    ) -> BoxFuture<'_, Result<VoteResponse<Types>, RaftStopped>>;
    fn begin_snapshot(
        &self,
        vote: Vote,
        meta: SnapshotMeta,
        bytes: u64,
    ) -> io::Result<Box<dyn IncomingSnapshot>>;
    fn handle_transfer(
        &self,
        request: TransferLeaderRequest<Types>,
    ) -> BoxFuture<'_, Result<TransferLeaderResponse<Types>, RaftStopped>>;

    fn write(
        self: Arc<Self>,
        proposal: Proposal,
        responder: WriteResponderOf<Types>,
    ) -> BoxFuture<'static, Result<(), RaftStopped>>;
    fn read_index(&self) -> BoxFuture<'_, Result<u64, RaftError<Types, LinearizableReadError<Types>>>>;
    fn vote_and_last_log(&self) -> BoxFuture<'_, Result<(Vote, Option<LogId>), RaftStopped>>;

    fn initialize(
        &self,
        members: BTreeMap<NodeId, Node>,
    ) -> BoxFuture<'_, Result<(), RaftError<Types, InitializeError<Types>>>>;
    fn add_learner(&self, id: NodeId, node: Node) -> BoxFuture<'_, Result<(), WriteError>>;
    fn change_membership(&self, change: MembershipChange) -> BoxFuture<'_, Result<(), WriteError>>;
    fn trigger_transfer(&self, to: NodeId) -> BoxFuture<'_, Result<(), RaftStopped>>;
    fn trigger_snapshot(&self) -> BoxFuture<'_, Result<(), RaftStopped>>;
    fn purge_log(&self, upto: u64) -> BoxFuture<'_, Result<(), RaftStopped>>;
    fn shutdown(&self) -> BoxFuture<'_, ()>;

    fn metrics(&self) -> RaftMetrics<Types>;
    /// Waits until [`RaftCore::metrics`] has caught up with the server metrics, or Raft has stopped.
    fn sync_metrics(&self) -> BoxFuture<'_, ()>;
    /// Waits until the log has an entry at `index`, synced or not, or Raft has stopped.
    fn wait_for_entry(&self, index: u64) -> BoxFuture<'_, ()>;
    fn data_metrics(&self) -> RaftDataMetrics<Types>;
    fn watch_server(&self) -> WatchReceiverOf<Types, RaftServerMetrics<Types>>;
    /// Watches the last applied log id.
    fn watch_applied(&self) -> watch::Receiver<Option<LogId>>;
}

/// Implements [`RaftCore`] with an openraft instance and the store that receives its snapshots.
pub(super) struct OpenraftCore<SM, I>
where
    SM: RaftStateMachine<Types>,
{
    raft: Raft<Types, SM>,
    snapshot_sink: Arc<I>,
    applied: watch::Receiver<Option<LogId>>,
}

impl<SM, I> OpenraftCore<SM, I>
where
    SM: RaftStateMachine<Types>,
{
    pub(super) fn new(raft: Raft<Types, SM>, snapshot_sink: Arc<I>) -> OpenraftCore<SM, I> {
        let mut progress = raft.watch_apply_progress();
        let (sender, applied) = watch::channel(progress.get());
        tokio::spawn(async move {
            while progress.changed().await.is_ok() && !sender.is_closed() {
                sender.send_replace(progress.get());
            }
        });
        OpenraftCore { raft, snapshot_sink, applied }
    }

    /// Returns when the metrics meet the condition, or Raft has stopped.
    async fn wait_for_metrics(&self, condition: impl Fn(&RaftMetrics<Types>) -> bool + Send + Sync) {
        let is_done = |metrics: &RaftMetrics<Types>| metrics.running_state.is_err() || condition(metrics);
        let _stopped = self.raft.wait(None).metrics(is_done, "for current metrics").await;
    }

    /// Returns when the metrics show the membership of the entry at `index`, or a later one.
    async fn wait_for_membership(&self, index: u64) {
        self.wait_for_metrics(|metrics| {
            metrics.membership_config.log_id().is_some_and(|shown| shown.index >= index)
        })
        .await;
    }
}

impl<SM, I> RaftCore for OpenraftCore<SM, I>
where
    SM: RaftStateMachine<Types>,
    I: SnapshotSink<Snapshot = SM::SnapshotData>,
{
    fn append(&self, request: Append) -> BoxFuture<'_, Result<AppendResult<Types>, RaftStopped>> {
        self.raft.append_entries(request).map(only_fatal).boxed()
    }

    fn stream_append(
        &self,
        requests: BoxStream<'static, Append>,
    ) -> BoxStream<'static, Result<AppendResult<Types>, RaftStopped>> {
        self.raft.stream_append(requests).boxed()
    }

    fn vote(&self, request: VoteRequest<Types>) -> BoxFuture<'_, Result<VoteResponse<Types>, RaftStopped>> {
        self.raft.vote(request).map(only_fatal).boxed()
    }

    fn pre_vote(
        &self,
        request: VoteRequest<Types>,
    ) -> BoxFuture<'_, Result<VoteResponse<Types>, RaftStopped>> {
        self.raft.pre_vote(request).map(only_fatal).boxed()
    }

    fn begin_snapshot(
        &self,
        vote: Vote,
        meta: SnapshotMeta,
        bytes: u64,
    ) -> io::Result<Box<dyn IncomingSnapshot>> {
        let receiver = self.snapshot_sink.begin(bytes)?;
        Ok(Box::new(SnapshotInstaller { raft: self.raft.clone(), vote, meta, receiver }))
    }

    fn handle_transfer(
        &self,
        request: TransferLeaderRequest<Types>,
    ) -> BoxFuture<'_, Result<TransferLeaderResponse<Types>, RaftStopped>> {
        self.raft.handle_transfer_leader(request).boxed()
    }

    fn write(
        self: Arc<Self>,
        proposal: Proposal,
        responder: WriteResponderOf<Types>,
    ) -> BoxFuture<'static, Result<(), RaftStopped>> {
        async move { self.raft.client_write_ff(proposal, Some(responder)).await }.boxed()
    }

    fn read_index(&self) -> BoxFuture<'_, Result<u64, RaftError<Types, LinearizableReadError<Types>>>> {
        async {
            let linearizer = self.raft.get_read_linearizer(ReadPolicy::ReadIndex).await?;
            Ok(linearizer.read_log_id().index())
        }
        .boxed()
    }

    fn vote_and_last_log(&self) -> BoxFuture<'_, Result<(Vote, Option<LogId>), RaftStopped>> {
        async {
            let vote = self.raft.with_raft_state(|state| *state.vote_ref()).await?;
            Ok((vote, self.data_metrics().last_log))
        }
        .boxed()
    }

    fn initialize(
        &self,
        members: BTreeMap<NodeId, Node>,
    ) -> BoxFuture<'_, Result<(), RaftError<Types, InitializeError<Types>>>> {
        async {
            self.raft.initialize(members).await?;
            self.wait_for_membership(0).await;
            Ok(())
        }
        .boxed()
    }

    fn add_learner(&self, id: NodeId, node: Node) -> BoxFuture<'_, Result<(), WriteError>> {
        async move {
            let written = self.raft.add_learner(id, node, false).await?;
            self.wait_for_membership(written.log_id.index).await;
            Ok(())
        }
        .boxed()
    }

    fn change_membership(&self, change: MembershipChange) -> BoxFuture<'_, Result<(), WriteError>> {
        async {
            let written = self.raft.change_membership(change, false).await?;
            self.wait_for_membership(written.log_id.index).await;
            Ok(())
        }
        .boxed()
    }

    fn trigger_transfer(&self, to: NodeId) -> BoxFuture<'_, Result<(), RaftStopped>> {
        async move { self.raft.trigger().transfer_leader(to).await }.boxed()
    }

    fn trigger_snapshot(&self) -> BoxFuture<'_, Result<(), RaftStopped>> {
        async { self.raft.trigger().snapshot().await }.boxed()
    }

    fn purge_log(&self, upto: u64) -> BoxFuture<'_, Result<(), RaftStopped>> {
        async move { self.raft.trigger().purge_log(upto).await }.boxed()
    }

    fn shutdown(&self) -> BoxFuture<'_, ()> {
        // The error concerns only openraft's main task, which has ended either way.
        self.raft.shutdown().map(drop).boxed()
    }

    fn metrics(&self) -> RaftMetrics<Types> {
        // Clone immediately, because openraft's loop blocks while the metrics are borrowed.
        self.raft.metrics().borrow_watched().clone()
    }

    fn sync_metrics(&self) -> BoxFuture<'_, ()> {
        self.wait_for_metrics(|all| {
            let server = self.watch_server().borrow_watched().clone();
            (all.vote, all.state, all.current_leader) == (server.vote, server.state, server.current_leader)
                && all.membership_config == server.membership_config
        })
        .boxed()
    }

    fn wait_for_entry(&self, index: u64) -> BoxFuture<'_, ()> {
        self.wait_for_metrics(move |metrics| metrics.last_log_index >= Some(index)).boxed()
    }

    fn data_metrics(&self) -> RaftDataMetrics<Types> {
        self.raft.data_metrics().borrow_watched().clone()
    }

    fn watch_server(&self) -> WatchReceiverOf<Types, RaftServerMetrics<Types>> {
        self.raft.server_metrics()
    }

    fn watch_applied(&self) -> watch::Receiver<Option<LogId>> {
        self.applied.clone()
    }
}

/// Unwraps the fatal error, which is the only error that these protocol calls can return.
fn only_fatal<T>(result: Result<T, RaftError<Types>>) -> Result<T, RaftStopped> {
    result.map_err(|error| match error {
        RaftError::Fatal(fatal) => fatal,
        RaftError::APIError(never) => match never {},
    })
}

struct SnapshotInstaller<SM: RaftStateMachine<Types>> {
    raft: Raft<Types, SM>,
    vote: Vote,
    meta: SnapshotMeta,
    receiver: Box<dyn SnapshotReceiver<SM::SnapshotData>>,
}

impl<SM> IncomingSnapshot for SnapshotInstaller<SM>
where
    SM: RaftStateMachine<Types>,
{
    fn push(&mut self, chunk: SnapshotChunk) -> io::Result<()> {
        self.receiver.push(chunk)
    }

    fn finish(self: Box<Self>) -> io::Result<InstallFuture> {
        let SnapshotInstaller { raft, vote, meta, receiver } = *self;
        let snapshot = Snapshot { meta, snapshot: receiver.finish()? };
        Ok(async move { raft.install_full_snapshot(vote, snapshot).await.map(|response| response.vote) }
            .boxed())
    }
}
