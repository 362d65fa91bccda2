//! `LeadershipService`: streams leader changes as LTS's "available" and "unavailable" events.

use std::pin::Pin;
use std::time::Duration;

use futures_util::Stream;
use raftsman_jobtracker::JobTracker;
use raftsman_protocol::pb;
use raftsman_protocol::pb::leadership_service_server::LeadershipService;
use raftsman_protocol::pb::subscribe_response::Leadership as Event;
use raftsman_raft::{Leadership, Member};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status};

/// The number of events buffered for a subscriber. Only an election storm would produce more.
const EVENTS_MAX: usize = 16;

pub(crate) struct LeadershipHandler(pub(crate) JobTracker);

impl LeadershipService for LeadershipHandler {
    type SubscribeStream = Pin<Box<dyn Stream<Item = Result<pb::SubscribeResponse, Status>> + Send>>;

    async fn subscribe(
        &self,
        _request: Request<pb::SubscribeRequest>,
    ) -> Result<Response<Self::SubscribeStream>, Status> {
        let (sender, receiver) = mpsc::channel(EVENTS_MAX);
        tokio::spawn(send_events(self.0.clone(), sender));
        Ok(Response::new(Box::pin(ReceiverStream::new(receiver))))
    }
}

/// Sends an event whenever the leadership or the members change. A node that is cut off from the majority sees no
/// change, so it also polls its own state.
async fn send_events(tracker: JobTracker, sender: mpsc::Sender<Result<pb::SubscribeResponse, Status>>) {
    let (mut leadership, mut leader) = (tracker.leadership(), tracker.watch_leader());
    let poll_interval: Duration = tracker.options().raft.election_timeout_min.into();
    let (mut last_sent, mut last_members) = (None, Vec::new());
    loop {
        let seen = leadership.borrow_and_update().clone();
        leader.borrow_and_update();
        let event = event(&tracker, &seen);
        let members = jobtrackers(&tracker);
        if last_sent.as_ref() != Some(&event) || members != last_members {
            last_sent = Some(event.clone());
            last_members.clone_from(&members);
            let response = pb::SubscribeResponse {
                leadership: Some(event),
                jobtrackers: members,
                cluster_id: tracker.raft().identity().cluster().unwrap_or_default(),
            };
            if sender.send(Ok(response)).await.is_err() {
                return;
            }
        }
        // A follower may have thousands of idle subscribers, and polls less often.
        let is_following = !seen.am_leader && matches!(last_sent, Some(Event::Available(_)));
        let pause = poll_interval * if is_following { 4 } else { 1 };
        let changed = tokio::select! {
            () = tokio::time::sleep(pause), if seen.leader.is_some() => true,
            changed = leadership.changed() => changed.is_ok(),
            changed = leader.changed() => changed.is_ok(),
            () = tracker.stopping().cancelled() => false,
            () = tracker.raft().removed() => false,
            () = sender.closed() => false,
        };
        if !changed {
            return;
        }
    }
}

/// This node is available as leader once it has recovered, and until a majority has been unresponsive for the
/// election timeout. A remote leader counts as available unless it is silent, because this node neither knows
/// nor needs its recovery state.
fn event(tracker: &JobTracker, seen: &Leadership) -> Event {
    let is_serving_here = || tracker.leader().is_some() && tracker.raft().has_quorum();
    let available = seen.leader.as_ref().filter(|leader| match leader.id == tracker.raft().id() {
        true => is_serving_here(),
        false => !tracker.raft().is_leader_silent(),
    });
    match available {
        Some(leader) => {
            let member = Member { id: leader.id, node: leader.node.clone() };
            Event::Available(pb::Available { leader: Some(address(&member)), term: leader.term })
        }
        None => Event::Unavailable(pb::Unavailable { term: seen.term }),
    }
}

pub(crate) fn jobtrackers(tracker: &JobTracker) -> Vec<pb::JobTrackerAddress> {
    let metrics = tracker.raft().metrics();
    metrics.voters.iter().chain(&metrics.learners).map(address).collect()
}

pub(crate) fn address(member: &Member) -> pb::JobTrackerAddress {
    pb::JobTrackerAddress {
        node_id: member.id.to_string(),
        name: member.node.name.clone(),
        client_address: member.node.client_addr.clone(),
    }
}
