//! Routes leader-only calls: serves them on this node, or forwards them over one shared connection to the
//! leader.

use parking_lot::Mutex;
use raftsman_jobtracker::JobTracker;
use raftsman_jobtracker::leader::LeaderHandle;
use raftsman_raft::{LEADER_REPLACED, Leader, Member};
use tonic::transport::Channel;
use tonic::{Request, Status};

use super::leader_location::{LeaderLocation, locate_leader, not_leader};
use super::peer_calls;

/// Where a call is served.
pub(crate) enum Route<'a> {
    Local(LeaderHandle),
    Remote(RemoteLeader<'a>),
}

/// The leader, if it is another node.
pub(crate) struct RemoteLeader<'a> {
    tracker: &'a JobTracker,
    leader: Leader,
    channel: Channel,
}

impl RemoteLeader<'_> {
    pub(crate) fn channel(&self) -> Channel {
        self.channel.clone()
    }

    /// Sends the caller's address ahead of a call that may be audited.
    pub(crate) async fn announce<T>(&self, request: &mut Request<T>) {
        let member = Member { id: self.leader.id, node: self.leader.node.clone() };
        peer_calls::announce(self.tracker, &member, request).await;
    }

    /// Awaits a forwarded call, but not beyond the replacement of a leader that has stopped responding.
    pub(crate) async fn wait<T>(&self, call: impl Future<Output = Result<T, Status>>) -> Result<T, Status> {
        let response = self.tracker.raft().unless_replaced(&self.leader, call).await;
        response.unwrap_or_else(|| Err(Status::unavailable(LEADER_REPLACED))).map_err(peer_calls::call_error)
    }
}

pub(crate) struct LeaderRouter {
    tracker: JobTracker,
    /// The cached connection to a remote leader, with its address. Calls share it, because most pollers make
    /// a call every second.
    connection: Mutex<Option<(String, Channel)>>,
}

impl LeaderRouter {
    pub(crate) fn of(tracker: &JobTracker) -> LeaderRouter {
        LeaderRouter { tracker: tracker.clone(), connection: Mutex::default() }
    }

    pub(crate) async fn route<T>(&self, request: &Request<T>) -> Result<Route<'_>, Status> {
        let leader = match locate_leader(&self.tracker).await? {
            LeaderLocation::Local(leader) => return Ok(Route::Local(leader)),
            LeaderLocation::Remote(_) if peer_calls::is_forwarded(request) => {
                return Err(not_leader(
                    "the call was forwarded to a JobTracker that is not the leader; retry",
                ));
            }
            LeaderLocation::Remote(leader) => leader,
        };
        let address = &leader.node.client_addr;
        let cached = self.connection.lock().clone().filter(|(to, _)| to == address);
        let channel = match cached {
            Some((_, channel)) => channel,
            None => {
                let channel = connect(&self.tracker, &leader).await?;
                *self.connection.lock() = Some((address.clone(), channel.clone()));
                channel
            }
        };
        Ok(Route::Remote(RemoteLeader { tracker: &self.tracker, leader, channel }))
    }
}

pub(crate) async fn connect(tracker: &JobTracker, leader: &Leader) -> Result<Channel, Status> {
    let unreachable =
        |error: tonic::transport::Error| not_leader(&format!("the leader is not reachable ({error}); retry"));
    peer_calls::connect(tracker, &leader.node.client_addr).await.map_err(unreachable)
}
