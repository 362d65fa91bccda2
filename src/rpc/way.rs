//! Routes leader-only calls: serves them on this node, or forwards them over one shared connection to the
//! leader.

use parking_lot::Mutex;
use tonic::transport::Channel;
use tonic::{Request, Status};

use super::at_leader::{Place, not_leader, place};
use super::relay;
use crate::jobtracker::JobTracker;
use crate::jobtracker::leader::LeaderHandle;
use crate::raft::Leader;

/// Where a call is served.
pub(super) enum Answering {
    Here(LeaderHandle),
    Elsewhere(Channel),
}

pub(super) struct Way {
    tracker: JobTracker,
    /// The cached connection to a remote leader, with its address. Calls share it, because most pollers make
    /// a call every second.
    known: Mutex<Option<(String, Channel)>>,
}

impl Way {
    pub(super) fn of(tracker: &JobTracker) -> Way {
        Way { tracker: tracker.clone(), known: Mutex::default() }
    }

    pub(super) async fn answering<T>(&self, request: &Request<T>) -> Result<Answering, Status> {
        let leader = match place(&self.tracker).await? {
            Place::Here(leader) => return Ok(Answering::Here(leader)),
            Place::At(_) if relay::is_relayed(request) => {
                return Err(not_leader("the call was forwarded to a JobTracker that is not the leader; retry"));
            }
            Place::At(leader) => leader,
        };
        let address = &leader.node.client_addr;
        let known = self.known.lock().clone().filter(|(to, _)| to == address);
        if let Some((_, channel)) = known {
            return Ok(Answering::Elsewhere(channel));
        }
        let channel = connect(&self.tracker, &leader).await?;
        *self.known.lock() = Some((address.clone(), channel.clone()));
        Ok(Answering::Elsewhere(channel))
    }
}

pub(super) async fn connect(tracker: &JobTracker, leader: &Leader) -> Result<Channel, Status> {
    let unreachable =
        |error: tonic::transport::Error| not_leader(&format!("the leader is not reachable ({error}); retry"));
    relay::connect(tracker, &leader.node.client_addr).await.map_err(unreachable)
}
