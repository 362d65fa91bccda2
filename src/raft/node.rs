//! `RaftNode`, the interface through which the JobTracker proposes entries, reads, watches the leadership and
//! changes the membership.
//!
//! It exposes no openraft types. A proposal is submitted immediately and resolves later, so a caller can keep
//! several in flight. "Definitely not applied" and "outcome unknown" are distinct errors. Proposals have no
//! built-in deadline: on a partitioned leader they wait until contact is restored. A caller that cannot wait
//! must add a timeout and treat the outcome as unknown.

use std::future::Future;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Once, OnceLock};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures_util::FutureExt;
use openraft::Raft;
use openraft::impls::ProgressResponder;
use openraft::raft::ClientWriteResult;
use raftsman_domain::{Clock, Timestamp};
use raftsman_state_machine::schema::level::NEWEST;
use raftsman_state_machine::{Envelope, LogEntry};
use raftsman_storage::{Applied, LogStore, NodeId, Proposal, SnapshotData, StateMachineAdapter, Types};
use tokio::sync::{oneshot, watch};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::address_change;
use super::clock::Skew;
use super::config::RaftConfig;
use super::core::{Append, OpenraftCore, RaftCore};
use super::error::{ForwardError, Member, NotApplied, ProposeError, ReadError, StartError};
use super::fast_failover::FastFailover;
use super::forward::{self, Forwarded, ForwardedCaller};
use super::health::{DiskHealth, Fitness, Health, Space, stall};
use super::identity::PeerIdentity;
use super::leadership::{self, Leader, Leadership};
use super::lineage::Lineage;
use super::membership;
use super::pb;
use super::read_index::{self, ReadIndexBatcher};
use super::removal::{RemovalTracker, poll_voters};
use super::repair::{self, PendingRepair, RepairGate};
use super::status::{self, NodeMetrics, PeerStatus, Role};
use super::transport::dial::Dial;
use super::transport::network::Network;
use super::transport::peers::{CallError, ConnectionKind, Peers};
use super::transport::snapshot_traits::SnapshotSink;

/// Why a call ended that [`RaftNode::unless_replaced`] gave up on.
pub const LEADER_REPLACED: &str = "the leader stopped responding and was replaced";

/// A node's configuration and dependencies, other than its storage.
#[derive(Clone, Debug)]
pub struct RaftSetup {
    pub config: RaftConfig,
    pub identity: Arc<PeerIdentity>,
    /// The local wall clock and monotonic clock.
    pub clock: Arc<dyn Clock>,
    /// Opens connections to the peers.
    pub dial: Arc<dyn Dial>,
    /// Set if the node may have lost synced entries, its term or its vote. Its storage must be empty then.
    pub repair: Option<PendingRepair>,
}

/// A shared handle to this node's Raft instance.
#[derive(Clone)]
pub struct RaftNode {
    pub(super) shared: Arc<Shared>,
}

pub(super) struct Shared {
    pub(super) core: Arc<dyn RaftCore>,
    pub(super) peers: Arc<Peers>,
    pub(super) config: RaftConfig,
    pub(super) leadership: watch::Receiver<Leadership>,
    pub(super) repair: RepairGate,
    reads: ReadIndexBatcher,
    pub(super) health: Arc<Health>,
    removal: Arc<RemovalTracker>,
    pub(super) lineage: Lineage,
    /// Ensures that the warning about lost acknowledged entries is logged only once.
    lost_entries_warning: Once,
    /// The highest feature level that this node reports. Only tests lower it.
    feature_level_max: AtomicU32,
    pub(super) started: Instant,
    /// A random id that distinguishes this start of the node from all others.
    pub(super) incarnation: u64,
    /// Set if this node ended consensus because it is a copy of a running member.
    copy_fault: Arc<OnceLock<String>>,
    /// Cancelled when Raft stops.
    pub(super) stop: CancellationToken,
    tasks: TaskTracker,
}

impl Shared {
    /// Records an append or a heartbeat from the leader.
    pub(super) fn record_append(&self, append: &Append) {
        let committed = append.leader_commit.as_ref().map_or(0, |committed| committed.index);
        let now = self.peers.local_clock.monotonic();
        self.health.contact.record(append.vote.leader_id.term, committed, self.health.applied(), now);
        self.health.record_elected_term(append.vote.leader_id.term);
        self.removal.record_leader_contact();
    }

    /// Returns whether this node is the leader and `node` is not a member.
    pub(super) fn is_leader_excluding(&self, node: NodeId) -> bool {
        !self.peers.is_member(node) && self.leadership.borrow().am_leader
    }

    /// Logs a warning when a heartbeat names an entry that this node once acknowledged but no longer has.
    pub(super) fn lost_entries_warning(&self, acknowledged: u64) {
        self.lost_entries_warning.call_once(|| {
            raftsman_log::warn!(
                acknowledged,
                last = self.core.data_metrics().last_log.map_or(0, |last| last.index),
                "this node has lost entries that it had acknowledged, because its data \
                 directory is an older copy; catching up from the leader (see `raftsman help \
                 operations`)"
            );
        });
    }
}

impl std::fmt::Debug for RaftNode {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RaftNode").field("id", &self.id()).finish_non_exhaustive()
    }
}

impl RaftNode {
    /// Starts Raft on the given storage. Peers cannot reach this node until `server::serve` runs.
    ///
    /// # Errors
    /// If the configuration is invalid or the storage cannot be read.
    pub async fn start(
        setup: RaftSetup,
        log: LogStore,
        state_machine: StateMachineAdapter,
        snapshot_sink: impl SnapshotSink<Snapshot = SnapshotData>,
    ) -> Result<RaftNode, StartError> {
        let RaftSetup { config, identity, clock, dial, repair } = setup;
        let openraft_config = config.to_openraft("raftsman").map_err(StartError::Config)?;
        let id = identity.id;
        let peers = Peers::new(identity, clock, dial);
        let health = Arc::new(Health::new(id, config.clone(), &log, state_machine.latency()));
        let network = Network::<SnapshotData>::new(peers.clone(), health.clone(), log.watch_appended());
        let raft = Raft::new(id, openraft_config, network, log, state_machine);
        let raft = raft.await.map_err(|error| StartError::Storage(error.to_string()))?;
        let node = RaftNode::run(
            Arc::new(OpenraftCore::new(raft.clone(), Arc::new(snapshot_sink))),
            peers,
            health,
            config,
            repair,
        );
        node.shared.tasks.spawn(repair::source::run(node.clone(), raft));
        Ok(node)
    }

    fn run(
        core: Arc<dyn RaftCore>,
        peers: Arc<Peers>,
        health: Arc<Health>,
        config: RaftConfig,
        repair: Option<PendingRepair>,
    ) -> RaftNode {
        let (stop, tasks) = (CancellationToken::new(), TaskTracker::new());
        health.applied.get_or_init(|| core.watch_applied());
        let started = peers.local_clock.monotonic();
        let (leadership_sender, leadership) = watch::channel(Leadership::unknown(started));
        let (reads, read_requests) = ReadIndexBatcher::channel();
        tasks.spawn(leadership::publish_changes(
            core.clone(),
            peers.clone(),
            health.clone(),
            leadership_sender,
            stop.clone(),
        ));
        tasks.spawn(stall::measure(health.clone(), core.clone(), leadership.clone(), stop.clone()));
        tasks.spawn(read_index::confirm_batches(core.clone(), read_requests, stop.clone()));
        let removal = Arc::new(RemovalTracker::default());
        tasks.spawn(poll_voters(core.clone(), peers.clone(), health.clone(), removal.clone(), stop.clone()));
        tasks.spawn(membership::complete_joint_consensus(core.clone(), stop.clone()));
        let copy_fault = Arc::new(OnceLock::new());
        tasks.spawn(address_change::announce_own_address(
            core.clone(),
            peers.clone(),
            Arc::clone(&copy_fault),
            stop.clone(),
        ));
        let fast_failover = FastFailover {
            core: core.clone(),
            peers: peers.clone(),
            leadership: leadership.clone(),
            health: health.clone(),
            timeout: config.election_timeout_min.into(),
        };
        tasks.spawn(fast_failover.run(stop.clone()));
        tasks.close();
        let incarnation = fastrand::u64(1..);
        RaftNode {
            shared: Arc::new(Shared {
                core,
                peers,
                config,
                leadership,
                repair: RepairGate::new(repair, incarnation),
                reads,
                health,
                removal,
                lineage: Lineage::default(),
                lost_entries_warning: Once::new(),
                feature_level_max: AtomicU32::new(NEWEST),
                started,
                incarnation,
                copy_fault,
                stop,
                tasks,
            }),
        }
    }

    pub fn id(&self) -> NodeId {
        self.shared.peers.identity.id
    }

    /// Returns the highest feature level that this node supports.
    pub fn feature_level_max(&self) -> u32 {
        self.shared.feature_level_max.load(Ordering::Relaxed)
    }

    /// Injects a fault for tests: the node's status reports that it supports no higher level.
    #[doc(hidden)]
    pub fn set_feature_level_max(&self, level: u32) {
        self.shared.feature_level_max.store(level, Ordering::Relaxed);
    }

    pub fn identity(&self) -> &Arc<PeerIdentity> {
        &self.shared.peers.identity
    }

    /// Submits an entry and returns immediately. The returned future resolves when the entry is applied or
    /// the proposal fails. Dropping it does not cancel the proposal. Entries are appended in call order.
    pub fn propose(&self, entry: LogEntry) -> PendingProposal {
        let (responder, receiver) = ProgressResponder::complete_only();
        let mut submission = self.shared.core.clone().write(Proposal::new(entry), responder);
        // openraft's queue holds 65,536 requests. Only when it is full does the submission wait, in a
        // separate task.
        match tokio::task::unconstrained(&mut submission).now_or_never() {
            Some(Ok(())) => {}
            Some(Err(_)) => return PendingProposal(ProposalState::Stopped),
            None => drop(tokio::spawn(submission)),
        }
        PendingProposal(ProposalState::Waiting(receiver))
    }

    /// Returns the read index: the index that must be applied before a linearizable read. A majority confirms
    /// the leadership after this call starts. Concurrent callers share one confirmation.
    ///
    /// # Errors
    /// If this node is not the leader, or no majority confirms it within the election timeout.
    pub async fn read_index(&self) -> Result<u64, ReadError> {
        self.shared.reads.request().await
    }

    /// Checks that this node may renew the lease of a TaskTracker. Frequent calls share one confirmation by a majority.
    ///
    /// # Errors
    /// As for [`RaftNode::read_index`].
    pub async fn confirm_lease_renewal(&self) -> Result<(), ReadError> {
        self.shared.reads.confirm_recently(self.shared.peers.local_clock.monotonic()).await
    }

    /// Prepares a linearizable read of the local tables, on a leader or a follower. It gets the read index,
    /// from the leader if necessary, waits until that index is applied locally, and returns it.
    ///
    /// # Errors
    /// If no leader is known, the leader is unreachable, or this node is too far behind.
    pub async fn linearize(&self, timeout: Duration) -> Result<u64, ReadError> {
        let index = if self.is_leader() {
            self.read_index().await?
        } else {
            self.read_index_from_leader(timeout).await?
        };
        self.wait_applied(index, timeout).await?;
        Ok(index)
    }

    pub(super) fn is_leader(&self) -> bool {
        self.shared.leadership.borrow().leader.as_ref().is_some_and(|leader| leader.id == self.id())
    }

    fn other_leader(&self) -> Option<Leader> {
        self.shared.leadership.borrow().leader.clone().filter(|leader| leader.id != self.id())
    }

    async fn read_index_from_leader(&self, timeout: Duration) -> Result<u64, ReadError> {
        let leader = self.other_leader().ok_or(ReadError::NotLeader { leader: None })?;
        let peers = &self.shared.peers;
        let mut client = peers.client(leader.id, &leader.node.peer_addr, ConnectionKind::Forward);
        let call = client.read_index(peers.request(leader.id, pb::ReadIndexRequest {}));
        let result = self.unless_replaced(&leader, peers.call(leader.id, timeout, call)).await;
        let result = result.ok_or_else(|| ReadError::Leader(LEADER_REPLACED.into()))?;
        result.map(|response| response.index).map_err(|error| ReadError::Leader(error.to_string()))
    }

    /// Awaits a call to another node that leads. Returns `None` as soon as that node has fallen silent and another one has taken
    /// over. A leader that hands over in good order still responds, so the call then continues.
    pub async fn unless_replaced<T>(&self, leader: &Leader, call: impl Future<Output = T>) -> Option<T> {
        let replaced = async {
            let has_successor =
                |seen: &Leadership| seen.leader.as_ref().is_some_and(|new| new.term > leader.term);
            let is_running = self.leadership().wait_for(has_successor).await.is_ok();
            let Shared { health, peers, config, .. } = &*self.shared;
            let silence = health.contact.silence_of(leader.term, peers.local_clock.monotonic());
            is_running
                && silence.is_some_and(|silence| silence >= Duration::from(config.election_timeout_min))
        };
        tokio::select! {
            biased;
            response = call => Some(response),
            true = replaced => None,
        }
    }

    /// Waits until an index is applied on this node.
    ///
    /// # Errors
    /// If the index is not applied in time, or Raft stops.
    pub async fn wait_applied(&self, index: u64, timeout: Duration) -> Result<(), ReadError> {
        let mut applied = self.shared.core.watch_applied();
        let reached = applied.wait_for(|applied| applied.is_some_and(|applied| applied.index >= index));
        match tokio::time::timeout(timeout, reached).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(_)) => Err(ReadError::Stopped),
            Err(_) => Err(ReadError::Behind { index, within: timeout }),
        }
    }

    /// Forwards a command from this follower to the leader.
    ///
    /// # Errors
    /// The error distinguishes a command that was definitely not applied from one whose outcome is unknown.
    pub async fn forward(
        &self,
        caller: &ForwardedCaller,
        envelope: &Envelope,
        deadline: Duration,
    ) -> Result<Forwarded, ForwardError> {
        let Some(leader) = self.other_leader() else {
            let reason = "no other node is known to be the leader".to_owned();
            return Err(ForwardError::NotApplied { cause: NotApplied::LeaderUnavailable, reason });
        };
        let request = forward::encode_request(caller, envelope, deadline);
        let call = forward::send(&self.shared.peers, leader.id, &leader.node.peer_addr, request);
        let replaced = || Err(ForwardError::Unknown { reason: LEADER_REPLACED.into() });
        self.unless_replaced(&leader, call).await.unwrap_or_else(replaced)
    }

    /// Returns a watch channel with the current leadership.
    pub fn leadership(&self) -> watch::Receiver<Leadership> {
        self.shared.leadership.clone()
    }

    /// On a leader, returns the time since a majority last acknowledged it. A value above the election
    /// timeout means that this node may be partitioned and replaced, regardless of `leadership`.
    pub fn time_since_quorum_ack(&self) -> Option<Duration> {
        status::time_since_quorum_ack(&self.shared.core.metrics())
    }

    /// Returns the time since the last append or heartbeat from a leader, or `None` if there has been none.
    pub fn time_since_leader_contact(&self) -> Option<Duration> {
        self.shared.health.contact.time_since_contact(self.shared.peers.local_clock.monotonic())
    }

    /// Returns whether the leader has reported that this node is not a member.
    pub fn is_removed(&self) -> bool {
        self.shared.removal.is_removed()
    }

    /// Completes when the leader reports that this node is not a member.
    pub async fn removed(&self) {
        self.shared.removal.removed().await;
    }

    /// Returns this node's judgement of itself, without waiting for the disk or the tables.
    pub fn fitness(&self) -> Fitness {
        self.shared.health.fitness(self.shared.peers.local_clock.monotonic())
    }

    /// Records the latest measurement of this node's free disk space.
    pub fn record_space(&self, space: Space) {
        *self.shared.health.space.lock() = space;
    }

    /// Records that the leader loop has advanced, and that it will do so again within `time`.
    pub fn expect_loop_step_within(&self, time: Duration) {
        self.shared.health.watchdog.expect_step_within(time);
    }

    /// Returns a timer for a periodic check. It fires at once, and then together with this node's other timers.
    pub fn ticker(&self, period: Duration) -> tokio::time::Interval {
        self.shared.health.ticker(period)
    }

    pub fn metrics(&self) -> NodeMetrics {
        let mut metrics = NodeMetrics::from_openraft(&self.shared.core.metrics());
        if self.shared.health.has_term_ended(metrics.term) {
            metrics.leader = None;
            if metrics.role == Role::Leader {
                metrics.role = Role::Follower;
            }
        }
        metrics
    }

    /// Returns `false` on a leader that no majority has acknowledged for the duration of an election, and `true` on any other node.
    pub fn has_quorum(&self) -> bool {
        let mut metrics = self.metrics();
        let leads_for = self.shared.peers.local_clock.monotonic() - self.shared.leadership.borrow().since;
        metrics.time_since_quorum_ack.get_or_insert(leads_for);
        !metrics.has_lost_quorum(self.election_time_max())
    }

    /// Returns how long one election may take, given the latency of this node's disk.
    pub fn election_time_max(&self) -> Duration {
        self.shared.health.election_time_max()
    }

    /// Returns the latency of this node's disk, without waiting for it.
    pub fn disk_health(&self) -> DiskHealth {
        self.shared.health.disk()
    }

    /// Returns the cluster time: the time that a majority of the voters' clocks have reached. It never
    /// decreases on this node.
    pub fn now(&self) -> Timestamp {
        self.shared.peers.now()
    }

    /// Returns the current time of a majority of clocks, which may be behind the cluster time. `None` if too
    /// few clocks are known.
    pub fn majority_clock_time(&self) -> Option<Timestamp> {
        self.shared.peers.majority_clock_time()
    }

    /// Sets a lower bound for the cluster time. Call it with the state machine's `now` when this node becomes
    /// the leader.
    pub fn raise_time(&self, floor: Timestamp) {
        self.shared.peers.clock.raise_floor(floor);
    }

    /// Returns the offset of each voter's clock from the majority's, for the clock skew alarm.
    pub fn clock_skews(&self) -> Vec<Skew> {
        self.shared.peers.skews()
    }

    /// The network round trip to another voter, once it has been measured.
    pub fn round_trip(&self, voter: NodeId) -> Option<Duration> {
        self.shared.peers.round_trips.lock().to(voter)
    }

    /// Requests another member's status.
    ///
    /// # Errors
    /// If the member does not respond.
    pub async fn peer_status(&self, member: &Member, timeout: Duration) -> Result<PeerStatus, CallError> {
        let peers = &self.shared.peers;
        // This connection is kept open, so the deadline does not have to cover DNS and handshakes.
        let mut client = peers.client(member.id, &member.node.peer_addr, ConnectionKind::Control);
        let call = client.peer_status(peers.request(member.id, pb::PeerStatusRequest {}));
        peers.call(member.id, timeout, call).await.map(PeerStatus::from)
    }

    /// Requests the encoded local alarms of another member, and its delivery errors by target.
    ///
    /// # Errors
    /// If the member does not respond in time.
    pub async fn local_alarms_of(
        &self,
        member: &Member,
        timeout: Duration,
    ) -> Result<(Bytes, Vec<(String, String)>), CallError> {
        let peers = &self.shared.peers;
        let mut client = peers.client(member.id, &member.node.peer_addr, ConnectionKind::Control);
        let call = client.standing(peers.request(member.id, pb::StandingRequest { with_local_alarms: true }));
        let response = peers.call(member.id, timeout, call).await?;
        Ok((response.local_alarms, response.target_errors.into_iter().collect()))
    }

    /// The hash of the secret in a member's `admin-token` file; `None` if it has none.
    ///
    /// # Errors
    /// If the member does not respond in time.
    pub async fn admin_secret_hash(
        &self,
        member: &Member,
        timeout: Duration,
    ) -> Result<Option<[u8; 32]>, CallError> {
        let peers = &self.shared.peers;
        let mut client = peers.client(member.id, &member.node.peer_addr, ConnectionKind::Forward);
        let call = client.peer_status(peers.request(member.id, pb::PeerStatusRequest {}));
        let status = peers.call(member.id, timeout, call).await?;
        Ok(status.admin_secret_hash[..].try_into().ok())
    }

    /// Notifies a member that this node will relay a request with this ticket to its client port. `from` is
    /// the original client's address.
    ///
    /// # Errors
    /// If the member does not respond in time.
    pub async fn announce_relay(
        &self,
        member: &Member,
        ticket: u64,
        from: IpAddr,
        timeout: Duration,
    ) -> Result<(), CallError> {
        let peers = &self.shared.peers;
        let mut client = peers.client(member.id, &member.node.peer_addr, ConnectionKind::Forward);
        let request = pb::AnnounceRequest { ticket, address: from.to_string() };
        peers.call(member.id, timeout, client.announce(peers.request(member.id, request))).await.map(drop)
    }

    /// Asks Raft to build a snapshot and purge the log behind it, without waiting for completion.
    ///
    /// # Errors
    /// If consensus has stopped.
    pub async fn trigger_snapshot(&self) -> Result<(), ProposeError> {
        self.shared.core.trigger_snapshot().await.map_err(|_| ProposeError::Stopped)
    }

    /// Asks Raft to purge the log through `upto`, but not beyond the current snapshot. It does not wait for
    /// completion.
    ///
    /// # Errors
    /// If consensus has stopped.
    pub async fn purge_log(&self, upto: u64) -> Result<(), ProposeError> {
        self.shared.core.purge_log(upto).await.map_err(|_| ProposeError::Stopped)
    }

    /// Returns the fatal error that stopped Raft, if any.
    pub fn fault(&self) -> Option<String> {
        let of_openraft = || self.shared.core.metrics().running_state.err().map(|error| error.to_string());
        self.shared.copy_fault.get().cloned().or_else(of_openraft)
    }

    /// Transfers leadership if this node is the leader, and then stops Raft. The peer service must keep
    /// running until this returns.
    pub async fn shutdown(&self) {
        self.transfer_before_shutdown().await;
        self.shared.stop.cancel();
        self.shared.core.shutdown().await;
        self.shared.tasks.wait().await;
    }
}

/// The future result of a proposal.
#[must_use = "the entry is proposed either way, but only this future reports the outcome"]
#[derive(Debug)]
pub struct PendingProposal(ProposalState);

#[derive(Debug)]
enum ProposalState {
    Stopped,
    Waiting(oneshot::Receiver<ClientWriteResult<Types>>),
}

impl Future for PendingProposal {
    type Output = Result<Applied, ProposeError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        match &mut self.0 {
            ProposalState::Stopped => Poll::Ready(Err(ProposeError::Stopped)),
            ProposalState::Waiting(receiver) => receiver.poll_unpin(context).map(|result| match result {
                Ok(Ok(response)) => Ok(response.data),
                Ok(Err(error)) => Err(ProposeError::from(error)),
                // Raft stopped while the proposal was in flight.
                Err(_) => Err(ProposeError::Unknown),
            }),
        }
    }
}
