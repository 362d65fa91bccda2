//! Fast failover: elects a new leader without waiting for the election timeout when the leader's process has
//! provably exited.
//!
//! Each follower keeps a watch stream open to its leader. If the stream breaks *and* the leader's host
//! refuses a new connection, the process has exited, as opposed to being slow, paused or partitioned. A
//! changed incarnation id proves the same. A timeout never triggers fast failover.
//!
//! A surviving voter then starts the leadership transfer that the leader would have requested in a graceful
//! shutdown. Votes and logs decide the election as usual, so a wrong diagnosis cannot violate safety.
//! However, the election happens within the old leader's lease, so reads must never rely on a lease.

mod decide;

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use openraft::raft::TransferLeaderRequest;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use self::decide::{Decision, Proof, Standing, Watched, decide, gives_way, time_to_be_elected};
use super::convert;
use super::core::Core;
use super::dial::DialError;
use super::leadership::{Leader, Leadership};
use super::pb;
use super::peers::{CallError, Lane, Peers};
use crate::failpoint::failpoint;
use crate::store::NodeId;

/// The maximum number of election attempts. Each takes twice as long as the previous one, so by then the
/// normal election timeout has expired.
const TRIES_MAX: u32 = 6;
/// The number of reconnects without a delay, which quickly detect a listener that is about to close. Later
/// reconnects back off.
const LOOKS_AT_ONCE: u32 = 3;
const LOOK_AGAIN_AFTER: Duration = Duration::from_millis(20);
/// How often a waiting survivor checks whether another one still ranks before it.
const ASK_AGAIN_AFTER: Duration = Duration::from_millis(5);
/// The delay before the watch stream is reopened after the leader did not respond.
const REWATCH_AFTER: Duration = Duration::from_millis(200);
/// The timeout for opening the watch stream.
const WATCH_OPENS_WITHIN: Duration = Duration::from_secs(1);

/// The task that watches the leader and starts an election when its process exits.
pub(super) struct Survivor {
    pub(super) core: Arc<dyn Core>,
    pub(super) peers: Arc<Peers>,
    pub(super) leadership: watch::Receiver<Leadership>,
    pub(super) step: Duration,
}

impl Survivor {
    pub(super) async fn run(mut self, stop: CancellationToken) {
        let stopped = stop.clone();
        tokio::select! {
            () = stopped.cancelled() => {}
            () = self.watch_leaders() => {}
        }
    }

    /// Watches each successive leader until Raft stops.
    async fn watch_leaders(&mut self) {
        let mut leadership = self.leadership.clone();
        loop {
            let leader = leadership.borrow_and_update().leader.clone();
            let goes_on = match leader.filter(|leader| leader.id != self.me()) {
                None => leadership.changed().await.is_ok(),
                Some(leader) => tokio::select! {
                    goes_on = another_leads(&mut leadership, &leader) => goes_on,
                    () = self.outlive(&leader) => another_leads(&mut self.leadership, &leader).await,
                },
            };
            if !goes_on {
                return;
            }
        }
    }

    fn me(&self) -> NodeId {
        self.peers.identity.id
    }

    /// Distant survivors need longer than the configured step to reach each other, and would otherwise split the vote.
    fn step(&self) -> Duration {
        self.step.max(2 * self.peers.round_trips.lock().longest())
    }

    /// Watches one leader until its process exits, and then starts an election. The future is dropped as soon
    /// as another node leads.
    async fn outlive(&self, leader: &Leader) {
        let (mut start, mut looks) = (None, 0);
        loop {
            match self.watch_until_it_breaks(leader, start).await {
                Watched::Restarted => return self.take_over(leader).await,
                Watched::Broke(seen) => (start, looks) = (Some(seen), 0),
                Watched::Nothing => {}
            }
            match self.look_for(leader).await {
                Proof::Gone => return self.take_over(leader).await,
                Proof::Silent => tokio::time::sleep(REWATCH_AFTER).await,
                Proof::Listening => {
                    looks += 1;
                    if looks > LOOKS_AT_ONCE {
                        tokio::time::sleep(LOOK_AGAIN_AFTER * looks.min(10)).await;
                    }
                }
            }
        }
    }

    /// Returns when the watch stream ends for any reason, or reports an incarnation id other than `before`.
    async fn watch_until_it_breaks(&self, leader: &Leader, before: Option<u64>) -> Watched {
        let mut client = self.peers.client(leader.id, &leader.node.peer_addr, Lane::Watch);
        let opening = client.watch(self.peers.request(leader.id, pb::WatchRequest {}));
        let opened = tokio::time::timeout(WATCH_OPENS_WITHIN, opening).await;
        let Ok(Ok(stream)) = opened else { return Watched::Nothing };
        let (mut stream, mut watched) = (stream.into_inner(), Watched::Nothing);
        while let Ok(Some(beat)) = stream.message().await {
            self.peers.hear(leader.id, &beat);
            watched = Watched::by_start(before, beat.start);
            if watched == Watched::Restarted {
                break;
            }
        }
        watched
    }

    async fn look_for(&self, leader: &Leader) -> Proof {
        match self.peers.dialer().dial(&self.peers.address(leader.id, &leader.node.peer_addr)).await {
            Ok(_) => Proof::Listening,
            Err(DialError::Refused(_)) => Proof::Gone,
            Err(DialError::Timeout { .. } | DialError::Failed { .. }) => Proof::Silent,
        }
    }

    async fn take_over(&self, gone: &Leader) {
        failpoint!("hand_over::before_take_over");
        for tries in 0..TRIES_MAX {
            let Some(before) = self.my_standing().await else { return };
            if !self.wait_for_its_turn(gone).await {
                return;
            }
            let Some(now) = self.my_standing().await else { return };
            if gives_way(&before, &now) {
                tracing::info!(term = now.vote.leader_id.term, "fast failover: waiting for the election of another candidate");
            } else {
                tracing::info!(gone = gone.id, term = gone.term, "fast failover: the leader's process has exited; starting an election");
                if !self.try_to_lead().await {
                    return;
                }
            }
            // If the election succeeds, the leader changes and this future is dropped.
            tokio::time::sleep(time_to_be_elected(self.step(), tries)).await;
        }
    }

    /// Waits until this node's rank allows it to start an election. Returns `false` if it should not start
    /// one.
    ///
    /// The leader's last entries may arrive while the survivors poll each other, so that each of them sees
    /// the other as further ahead. The survivors therefore poll repeatedly.
    async fn wait_for_its_turn(&self, gone: &Leader) -> bool {
        let began = self.peers.own.monotonic();
        loop {
            let Some(mine) = self.my_standing().await else { return false };
            let others = self.ask_the_others(gone.id).await;
            match decide(gone.term, &mine, &others, self.step()) {
                Decision::Leave => return false,
                Decision::TryAfter(delay) if self.peers.own.monotonic() - began >= delay => return true,
                Decision::TryAfter(_) => tokio::time::sleep(ASK_AGAIN_AFTER).await,
            }
        }
    }

    /// Returns `None` if this node is not a voter, or Raft has stopped.
    async fn my_standing(&self) -> Option<Standing> {
        let membership = self.core.metrics().membership_config;
        let votes = membership.membership().voter_ids().any(|id| id == self.me());
        let (vote, last_log) = self.core.vote_and_last_log().await.ok()?;
        votes.then(|| Standing { node: self.me(), vote, last_log })
    }

    async fn ask_the_others(&self, gone: NodeId) -> Vec<Standing> {
        let membership = self.core.metrics().membership_config.membership().clone();
        let others = membership.voter_ids().filter(|id| *id != self.me() && *id != gone);
        let asked = others.filter_map(|id| Some((id, membership.get_node(&id)?.peer_addr.clone())));
        let answers =
            join_all(asked.map(|(id, address)| standing_of(&self.peers, id, address, self.step()))).await;
        answers.into_iter().flatten().collect()
    }

    /// Starts an election through openraft's leadership transfer, using this node's current vote. Returns
    /// `false` if Raft has stopped.
    async fn try_to_lead(&self) -> bool {
        let Ok((vote, _)) = self.core.vote_and_last_log().await else { return false };
        let request = TransferLeaderRequest::new(vote, self.me(), None);
        match self.core.handle_transfer(request).await {
            Ok(Ok(())) => true,
            Ok(Err(refused)) => {
                tracing::info!(%refused, "fast failover: the election cannot start yet");
                true
            }
            Err(_) => false,
        }
    }
}

/// Waits until a leader other than `old` is known, through any period without a leader. Returns `false` if
/// Raft has stopped.
async fn another_leads(leadership: &mut watch::Receiver<Leadership>, old: &Leader) -> bool {
    // The same leader with a different address counts too, because a new learner receives the address late.
    let another = |seen: &Leadership| seen.leader.as_ref().is_some_and(|leader| leader != old);
    leadership.wait_for(another).await.is_ok()
}

async fn standing_of(peers: &Peers, id: NodeId, address: String, within: Duration) -> Option<Standing> {
    let answered = ask_standing(peers, id, &address, within).await;
    let response = answered.ok()?;
    let vote = convert::required_vote(response.vote).ok()?;
    Some(Standing { node: id, vote, last_log: convert::optional_in(response.last_log) })
}

/// Requests a peer's election state. The call also keeps an idle connection open and refreshes the peer's
/// clock reading.
pub(super) async fn ask_standing(
    peers: &Peers,
    id: NodeId,
    address: &str,
    within: Duration,
) -> Result<pb::StandingResponse, CallError> {
    let mut client = peers.client(id, address, Lane::Urgent);
    let call = client.standing(peers.request(id, pb::StandingRequest {}));
    peers.call(id, within, call).await
}
