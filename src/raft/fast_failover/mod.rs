//! Fast failover: elects a new leader without waiting for its lease and the election timeout, when its process
//! has exited or has stopped responding.
//!
//! Each follower keeps a watch stream open to its leader. If the stream breaks *and* the leader's host
//! refuses a new connection, the process has exited. A changed incarnation id proves the same. The `silence`
//! module detects a leader that is frozen or cut off, which takes longer. The `takeover` module detects one that
//! responds but is stalled. Only that module runs if fast failover is turned off, because no timer can replace such a leader.
//!
//! A surviving voter then starts the leadership transfer that the leader would have requested in a graceful
//! shutdown. Votes and logs decide the election as usual, so a wrong diagnosis cannot violate safety.
//! However, the election happens within the old leader's lease, so reads must never rely on a lease.

mod decide;
mod silence;
mod takeover;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use openraft::raft::TransferLeaderRequest;
use raftsman_fault_injection::failpoint::failpoint;
use raftsman_storage::NodeId;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use self::decide::{Decision, ElectionState, Liveness, WatchOutcome, decide, election_wait, voted_for_other};
use super::core::RaftCore;
use super::health::{Health, MUCH_LONGER};
use super::leadership::{Leader, Leadership};
use super::pb;
use super::transport::convert;
use super::transport::dial::DialError;
use super::transport::peers::{CallError, ConnectionKind, Peers};

/// The maximum number of election attempts. Each takes twice as long as the previous one, so by then the
/// normal election timeout has expired.
const ATTEMPTS_MAX: u32 = 6;
/// An unfit survivor waits this many steps, so that the fit ones of up to five voters go first.
const UNFIT_STEPS: u32 = 4;
/// The number of reconnects without a delay, which quickly detect a listener that is about to close. Later
/// reconnects back off.
const IMMEDIATE_RECONNECTS: u32 = 3;
const RECONNECT_BACKOFF: Duration = Duration::from_millis(20);
/// How often a waiting survivor checks whether another one still ranks before it.
const RANK_POLL_INTERVAL: Duration = Duration::from_millis(5);
/// The delay before the watch stream is reopened after the leader did not respond.
const REWATCH_DELAY: Duration = Duration::from_millis(200);
/// The timeout for opening the watch stream.
const WATCH_OPEN_TIMEOUT: Duration = Duration::from_secs(1);

/// The task that watches the leader and starts an election when it fails.
pub(super) struct FastFailover {
    pub(super) core: Arc<dyn RaftCore>,
    pub(super) peers: Arc<Peers>,
    pub(super) leadership: watch::Receiver<Leadership>,
    pub(super) health: Arc<Health>,
    /// The minimum election timeout.
    pub(super) timeout: Duration,
}

impl FastFailover {
    pub(super) async fn run(self, stop: CancellationToken) {
        let stopped = stop.clone();
        tokio::select! {
            () = stopped.cancelled() => {}
            () = self.watch_leaders() => {}
        }
    }

    /// Watches each successive leader until Raft stops.
    async fn watch_leaders(&self) {
        let mut leadership = self.leadership.clone();
        loop {
            let leader = leadership.borrow_and_update().leader.clone();
            let is_running = match leader.filter(|leader| leader.id != self.me()) {
                None => leadership.changed().await.is_ok(),
                Some(leader) => tokio::select! {
                    is_running = wait_for_new_leader(&mut leadership, &leader) => is_running,
                    never = self.watch_leader(&leader) => match never {},
                },
            };
            if !is_running {
                return;
            }
        }
    }

    fn me(&self) -> NodeId {
        self.peers.identity.id
    }

    /// Distant survivors need longer than the configured step to reach each other, and would otherwise split the vote.
    fn step(&self) -> Duration {
        Duration::from(self.health.config.fast_failover_step).max(2 * self.peers.round_trips.lock().longest())
    }

    /// Watches one leader until it fails, and then starts an election. The future is dropped as soon as another
    /// node leads.
    async fn watch_leader(&self, leader: &Leader) -> Infallible {
        let mut detects_death = self.health.config.fast_failover;
        loop {
            let (failure, is_dead) = tokio::select! {
                biased;
                () = self.wait_for_exit(leader), if detects_death => ("the leader's process has exited", true),
                () = self.wait_for_silence(leader), if detects_death => ("the leader has stopped responding", true),
                () = self.wait_for_stall(leader) => ("the leader is waiting for its disk, its loop or a majority", false),
            };
            detects_death &= !is_dead;
            if !(is_dead && self.health.is_impaired()) {
                self.fail_over(leader, failure).await;
            }
        }
    }

    async fn wait_for_exit(&self, leader: &Leader) {
        let (mut incarnation, mut reconnects) = (None, 0);
        let silence = 3 * Duration::from(self.health.config.heartbeat);
        loop {
            match self.read_watch_stream(leader, incarnation).await {
                WatchOutcome::Restarted => return,
                WatchOutcome::Ended(seen) => (incarnation, reconnects) = (Some(seen), 0),
                WatchOutcome::NotOpened => {}
            }
            match self.check_liveness(leader).await {
                // A firewall refuses connections too. Two nodes with one between them must not keep replacing each other.
                Liveness::Exited if incarnation.is_some() || self.majority_agrees(leader, silence).await => {
                    return;
                }
                Liveness::Exited | Liveness::Unknown => tokio::time::sleep(REWATCH_DELAY).await,
                Liveness::Listening => {
                    reconnects += 1;
                    if reconnects > IMMEDIATE_RECONNECTS {
                        tokio::time::sleep(RECONNECT_BACKOFF * reconnects.min(10)).await;
                    }
                }
            }
        }
    }

    /// Returns when the watch stream ends for any reason, or reports an incarnation id other than `before`.
    async fn read_watch_stream(&self, leader: &Leader, before: Option<u64>) -> WatchOutcome {
        let mut client = self.peers.client(leader.id, &leader.node.peer_addr, ConnectionKind::Watch);
        let opening = client.watch(self.peers.request(leader.id, pb::WatchRequest {}));
        let opened = tokio::time::timeout(WATCH_OPEN_TIMEOUT, opening).await;
        let Ok(Ok(stream)) = opened else { return WatchOutcome::NotOpened };
        let (mut stream, mut watched) = (stream.into_inner(), WatchOutcome::NotOpened);
        while let Ok(Some(message)) = stream.message().await {
            self.peers.record_clock(leader.id, &message);
            watched = WatchOutcome::from_incarnation(before, message.start);
            if watched == WatchOutcome::Restarted {
                break;
            }
        }
        watched
    }

    async fn check_liveness(&self, leader: &Leader) -> Liveness {
        match self.peers.dialer().dial(&self.peers.address(leader.id, &leader.node.peer_addr)).await {
            Ok(_) => Liveness::Listening,
            Err(DialError::Refused(_)) => Liveness::Exited,
            Err(DialError::Timeout { .. } | DialError::Failed { .. }) => Liveness::Unknown,
        }
    }

    async fn fail_over(&self, gone: &Leader, failure: &str) {
        failpoint("hand_over::before_take_over");
        if self.health.fitness(self.peers.local_clock.monotonic()).problem().is_some() {
            tokio::time::sleep(UNFIT_STEPS * self.step()).await;
        }
        for attempt in 0..ATTEMPTS_MAX {
            let Some(before) = self.local_election_state().await else { return };
            if !self.wait_for_rank(gone).await {
                return;
            }
            let Some(now) = self.local_election_state().await else { return };
            if voted_for_other(&before, &now) {
                raftsman_log::info!(
                    term = now.vote.leader_id.term,
                    "fast failover: waiting for the election of another candidate"
                );
            } else {
                raftsman_log::info!(
                    gone = gone.id,
                    term = gone.term,
                    "fast failover: {failure}; starting an election"
                );
                if !self.start_election().await {
                    return;
                }
            }
            // If the election succeeds, the leader changes and this future is dropped.
            tokio::time::sleep(election_wait(self.step(), attempt)).await;
        }
    }

    /// Waits until this node's rank allows it to start an election. Returns `false` if it should not start
    /// one.
    ///
    /// The leader's last entries may arrive while the survivors poll each other, so that each of them sees
    /// the other as further ahead. The survivors therefore poll repeatedly.
    async fn wait_for_rank(&self, gone: &Leader) -> bool {
        let mut began = self.peers.local_clock.monotonic();
        loop {
            let Some(mine) = self.local_election_state().await else { return false };
            let responses = self.poll_voters(Some(gone.id), self.step()).await;
            let others: Vec<ElectionState> = responses.iter().filter_map(election_state_in).collect();
            match decide(gone.term, &mine, &others, self.step()) {
                Decision::DoNothing => return false,
                Decision::TryAfter(_) if self.is_election_running(gone, &responses) => {
                    tokio::time::sleep(self.step()).await;
                    began = self.peers.local_clock.monotonic();
                }
                Decision::TryAfter(delay) if self.peers.local_clock.monotonic() - began >= delay => {
                    return true;
                }
                Decision::TryAfter(_) => tokio::time::sleep(RANK_POLL_INTERVAL).await,
            }
        }
    }

    /// Returns `None` if this node is not a voter, or Raft has stopped.
    async fn local_election_state(&self) -> Option<ElectionState> {
        let membership = self.core.metrics().membership_config;
        let votes = membership.membership().voter_ids().any(|id| id == self.me());
        let (vote, last_log) = self.core.vote_and_last_log().await.ok()?;
        votes.then(|| ElectionState { node: self.me(), vote, last_log })
    }

    /// Returns whether an election of a successor is waiting for a disk. Another candidacy would abort it or split the vote.
    fn is_election_running(&self, gone: &Leader, others: &BTreeMap<NodeId, pb::StandingResponse>) -> bool {
        let has_voted = self.health.latest_vote().leader_id.term > gone.term;
        // A disk that hangs must not delay the first attempt for long. After that, the election timers run as well.
        let wait_max = self.health.config.stall_timeout().max(MUCH_LONGER * self.health.disk_peak());
        let is_electing = |other: &pb::StandingResponse| {
            let is_hung = Duration::from_millis(other.disk.unwrap_or_default().log_pending_ms) > wait_max;
            other.is_electing
                && other.vote.is_some_and(|vote| vote.term > gone.term)
                && (has_voted || !is_hung)
        };
        (has_voted && self.health.is_electing()) || others.values().any(is_electing)
    }

    /// Requests the election state of the other voters, and returns the responses that arrive in time.
    async fn poll_voters(
        &self,
        except: Option<NodeId>,
        timeout: Duration,
    ) -> BTreeMap<NodeId, pb::StandingResponse> {
        let stored = self.core.metrics().membership_config;
        let membership = stored.membership();
        let poll = |id: NodeId| async move {
            let address = &membership.get_node(&id)?.peer_addr;
            Some((id, request_election_state(&self.peers, id, address, timeout).await.ok()?))
        };
        let others: Vec<NodeId> =
            membership.voter_ids().filter(|id| *id != self.me() && Some(*id) != except).collect();
        join_all(others.into_iter().map(poll)).await.into_iter().flatten().collect()
    }

    /// Starts an election through openraft's leadership transfer, using this node's current vote. Returns
    /// `false` if Raft has stopped.
    async fn start_election(&self) -> bool {
        let Ok((vote, _)) = self.core.vote_and_last_log().await else { return false };
        let request = TransferLeaderRequest::new(vote, self.me(), None);
        match self.core.handle_transfer(request).await {
            Ok(Ok(())) => true,
            Ok(Err(refused)) => {
                raftsman_log::info!(%refused, "fast failover: the election cannot start yet");
                true
            }
            Err(_) => false,
        }
    }
}

/// Waits until a leader other than `old` is known, through any period without a leader. Returns `false` if
/// Raft has stopped.
async fn wait_for_new_leader(leadership: &mut watch::Receiver<Leadership>, old: &Leader) -> bool {
    // The same leader with a different address counts too, because a new learner receives the address late.
    let another = |seen: &Leadership| seen.leader.as_ref().is_some_and(|leader| leader != old);
    leadership.wait_for(another).await.is_ok()
}

fn election_state_in((&id, response): (&NodeId, &pb::StandingResponse)) -> Option<ElectionState> {
    let vote = convert::required_vote(response.vote).ok()?;
    Some(ElectionState { node: id, vote, last_log: convert::optional_log_id_in(response.last_log) })
}

/// Requests a peer's election state. The call also keeps an idle connection open and refreshes the peer's
/// clock reading.
pub(super) async fn request_election_state(
    peers: &Peers,
    id: NodeId,
    address: &str,
    timeout: Duration,
) -> Result<pb::StandingResponse, CallError> {
    let mut client = peers.client(id, address, ConnectionKind::Control);
    let call = client.standing(peers.request(id, pb::StandingRequest::default()));
    peers.call(id, timeout, call).await
}
