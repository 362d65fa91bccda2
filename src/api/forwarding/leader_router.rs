//! Routes leader-only calls: serves them on this node, or forwards them over one shared connection to the
//! leader.

use std::time::Duration;

use parking_lot::Mutex;
use raftsman_domain::Principal;
use raftsman_jobtracker::leader::LeaderHandle;
use raftsman_jobtracker::{Caller, CallerContext, JobTracker};
use raftsman_raft::{LEADER_REPLACED, Leader, Member};
use tonic::transport::Channel;
use tonic::{Request, Response, Status};

use super::leader_location::{LeaderLocation, locate_leader, not_leader};
use super::peer_calls;

/// How long a read waits for an optional detail from the leader.
const ASK_TIMEOUT: Duration = Duration::from_secs(1);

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
        let channel = self.channel_to(&leader).await?;
        Ok(Route::Remote(RemoteLeader { tracker: &self.tracker, leader, channel }))
    }

    /// Asks a remote leader for an optional detail of a response. Returns `None` if this node is the leader or knows none,
    /// if the caller has no token to pass on, or if the leader does not respond in time.
    pub(crate) async fn ask<Q, A, Calling>(
        &self,
        request: Request<Q>,
        call: impl FnOnce(Channel, Request<Q>) -> Calling,
    ) -> Option<A>
    where
        Calling: Future<Output = Result<Response<A>, Status>>,
    {
        let leader = self.tracker.leadership().borrow().leader.clone()?;
        let needs_token = CallerContext::current().is_some_and(|context| context.who != Principal::Anybody);
        let lacks_token =
            needs_token && request.extensions().get::<Caller>().and_then(Caller::bearer).is_none();
        if leader.id == self.tracker.raft().id() || lacks_token {
            return None;
        }
        let ask =
            async { call(self.channel_to(&leader).await?, peer_calls::forwarded_request(request)).await };
        Some(tokio::time::timeout(ASK_TIMEOUT, ask).await.ok()?.ok()?.into_inner())
    }

    async fn channel_to(&self, leader: &Leader) -> Result<Channel, Status> {
        let address = &leader.node.client_addr;
        if let Some((_, channel)) = self.connection.lock().clone().filter(|(to, _)| to == address) {
            return Ok(channel);
        }
        let channel = connect(&self.tracker, leader).await?;
        *self.connection.lock() = Some((address.clone(), channel.clone()));
        Ok(channel)
    }
}

pub(crate) async fn connect(tracker: &JobTracker, leader: &Leader) -> Result<Channel, Status> {
    let unreachable =
        |error: tonic::transport::Error| not_leader(&format!("the leader is not reachable ({error}); retry"));
    peer_calls::connect(tracker, &leader.node.client_addr).await.map_err(unreachable)
}
