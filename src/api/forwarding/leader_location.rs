//! Helpers for streams that the leader serves: locating the leader, and reading the initial hello message.

use std::time::Duration;

use raftsman_domain::FieldError;
use raftsman_jobtracker::JobTracker;
use raftsman_jobtracker::leader::LeaderHandle;
use raftsman_protocol::{Reason, RpcError};
use raftsman_raft::Leader;
use tonic::{Status, Streaming};

use crate::common::handler_support::invalid_argument;

/// How long a stream waits for a leader to be known.
const LEADER_WAIT_TIMEOUT: Duration = Duration::from_secs(2);
/// A stream is closed if its hello does not arrive within this time.
const HELLO_TIMEOUT: Duration = Duration::from_secs(5);

/// Where the leader is.
pub(crate) enum LeaderLocation {
    Local(LeaderHandle),
    Remote(Leader),
}

pub(crate) fn not_leader(text: &str) -> Status {
    RpcError::not_applied(Reason::NotLeader, text).retry_after(Duration::from_millis(50)).into()
}

/// Returns this node if it is the leader, and otherwise the remote leader. Waits briefly during an election
/// or while a new leader recovers.
pub(crate) async fn locate_leader(tracker: &JobTracker) -> Result<LeaderLocation, Status> {
    let (mut here, mut leadership) = (tracker.watch_leader(), tracker.leadership());
    let timeout = tokio::time::sleep(LEADER_WAIT_TIMEOUT);
    tokio::pin!(timeout);
    loop {
        if let Some(leader) = here.borrow_and_update().clone() {
            return Ok(LeaderLocation::Local(leader));
        }
        let seen = leadership.borrow_and_update().leader.clone();
        if let Some(leader) = seen.filter(|leader| leader.id != tracker.raft().id()) {
            return Ok(LeaderLocation::Remote(leader));
        }
        tokio::select! {
            // A stopping node closes these channels. Matching only `Ok` prevents a busy loop.
            Ok(()) = here.changed() => {}
            Ok(()) = leadership.changed() => {}
            () = &mut timeout => return Err(not_leader("this JobTracker currently knows no leader; retry")),
        }
    }
}

/// Receives the first message of a stream and extracts the hello from it with `hello`.
pub(crate) async fn read_hello<Message, Hello>(
    messages: &mut Streaming<Message>,
    hello: impl FnOnce(Message) -> Option<Hello>,
) -> Result<Hello, Status> {
    let missing = |problem: &str| invalid_argument(vec![FieldError::new("hello", problem)]);
    let first = tokio::time::timeout(HELLO_TIMEOUT, messages.message()).await;
    let first =
        first.map_err(|_| missing("did not arrive within 5s; send it as soon as the stream is open"))??;
    first.and_then(hello).ok_or_else(|| missing("is missing; it must be the first message of the stream"))
}
