//! Forwards calls to another JobTracker. A forwarded call is marked, so that it takes at most one hop.
//!
//! The other JobTracker's errors are passed on unchanged. A transport error leaves the outcome of the call
//! unknown, so it must never be reported as a rejection.

use std::time::Duration;

use axum::http::HeaderMap;
use axum::http::header::AUTHORIZATION;
use raftsman_jobtracker::{Caller, CallerContext, JobTracker};
use raftsman_net::tls::Connector;
use raftsman_protocol::{Reason, RpcError};
use raftsman_raft::Member;
use tonic::metadata::MetadataValue;
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Status};

use crate::common::keepalive::KEEPALIVE_TIMEOUT;

/// The random id that links a forwarded call to its announcement.
#[derive(Clone, Copy, Debug)]
struct Ticket(u64);

/// The header that marks a forwarded call, so that it is not forwarded again. Its value is the ticket, if the
/// call was announced.
const FORWARDED_HEADER: &str = "x-raftsman-relayed";
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// The idle time after which the forwarding node pings. The caller is connected only to this node, so this
/// node must detect a dead peer.
const KEEPALIVE: Duration = Duration::from_secs(1);

/// Returns the ticket of a call that another JobTracker announced and forwarded.
pub(crate) fn ticket(headers: &HeaderMap) -> Option<u64> {
    headers.get(FORWARDED_HEADER)?.to_str().ok()?.parse().ok()
}

/// Sends the original caller's address to `member` ahead of a forwarded call.
pub(crate) async fn announce<T>(tracker: &JobTracker, member: &Member, request: &mut Request<T>) {
    let Some(from) = CallerContext::current().and_then(|context| context.from) else { return };
    let ticket = fastrand::u64(..);
    match tracker.raft().announce_relay(member, ticket, from, CONNECT_TIMEOUT).await {
        Ok(()) => drop(request.extensions_mut().insert(Ticket(ticket))),
        Err(error) => {
            raftsman_log::debug!(%error, member = member.node.name, "could not announce a forwarded call")
        }
    }
}

pub(crate) fn is_forwarded<T>(request: &Request<T>) -> bool {
    request.metadata().contains_key(FORWARDED_HEADER)
}

/// Builds the request to forward, with the original caller's credentials.
pub(crate) fn forwarded_request<T>(request: Request<T>) -> Request<T> {
    let bearer = request.extensions().get::<Caller>().and_then(Caller::bearer);
    let ticket = request.extensions().get::<Ticket>().copied();
    let mut request = Request::new(request.into_inner());
    if let Some(bearer) = bearer {
        request.metadata_mut().insert(AUTHORIZATION.as_str(), bearer);
    }
    let marker = ticket.map_or(MetadataValue::from_static("1"), |Ticket(ticket)| ticket.into());
    request.metadata_mut().insert(FORWARDED_HEADER, marker);
    request
}

/// Builds a request with a different message for the same caller.
pub(crate) fn with_message<T, U>(request: &Request<T>, message: U) -> Request<U> {
    let mut other = Request::new(message);
    other.extensions_mut().clone_from(request.extensions());
    other
}

/// Connects to the client port of another JobTracker.
pub(crate) async fn connect(
    tracker: &JobTracker,
    client_addr: &str,
) -> Result<Channel, tonic::transport::Error> {
    let connector =
        Connector { dialer: tracker.dialer().clone(), address: client_addr.into(), within: CONNECT_TIMEOUT };
    Endpoint::from_shared(format!("http://{client_addr}"))?
        .http2_keep_alive_interval(KEEPALIVE)
        .keep_alive_timeout(KEEPALIVE_TIMEOUT)
        .keep_alive_while_idle(true)
        .connect_with_connector(connector)
        .await
}

/// Fetches information that only the leader has. Returns `None` if this node is the leader, the call was
/// already forwarded, or the leader does not respond in time.
pub(crate) async fn from_leader<Q: Clone, A, Calling>(
    tracker: &JobTracker,
    request: &Request<Q>,
    call: impl FnOnce(Channel, Request<Q>) -> Calling,
) -> Option<A>
where
    Calling: Future<Output = Result<A, Status>>,
{
    let leader = tracker.leadership().borrow().leader.clone();
    let leader = leader.filter(|leader| leader.id != tracker.raft().id() && !is_forwarded(request))?;
    let fetch = async {
        let channel = connect(tracker, &leader.node.client_addr).await.ok()?;
        call(channel, forwarded_request(with_message(request, request.get_ref().clone()))).await.ok()
    };
    tokio::time::timeout(CONNECT_TIMEOUT, fetch).await.ok().flatten()
}

/// Maps the error of a forwarded call. The other JobTracker's error is unchanged, and a transport error
/// becomes an unknown outcome.
pub(crate) fn call_error(status: Status) -> Status {
    map_transport_error(status, Reason::OutcomeUnknown)
}

/// Maps the error of a forwarded stream. A transport error becomes NOT_LEADER, so that the client reopens the
/// stream at the current leader.
pub(crate) fn stream_error(status: Status) -> Status {
    map_transport_error(status, Reason::NotLeader)
}

/// Only a JobTracker's errors have details, so a status without them is a transport error.
fn map_transport_error(status: Status, reason: Reason) -> Status {
    if !status.details().is_empty() {
        return status;
    }
    let text = format!(
        "the call was forwarded to another JobTracker, which did not respond ({}); retry with the \
     same request id or sequence number",
        status.message()
    );
    RpcError::unknown(reason, text).retry_after(Duration::from_millis(50)).into()
}

#[cfg(test)]
mod tests {
    use raftsman_protocol::Certainty;

    use super::*;

    /// These are the errors that a forwarding node gets when a hung leader is killed. Reporting them as
    /// rejections would stop TaskTrackers permanently.
    #[test]
    fn transport_error_is_never_reported_as_a_rejection() {
        for broken in [
            Status::unknown("h2 protocol error: error reading a body from connection"),
            Status::internal("h2 protocol error: stream closed because of a broken pipe"),
            Status::unavailable("error trying to connect"),
            Status::cancelled("operation was canceled"),
        ] {
            let call = RpcError::from(call_error(broken.clone()));
            assert_eq!((call.reason, call.certainty), (Reason::OutcomeUnknown, Certainty::Unknown));
            let stream = RpcError::from(stream_error(broken));
            assert_eq!((stream.reason, stream.certainty), (Reason::NotLeader, Certainty::Unknown));
            assert!(stream.reason.is_retryable());
        }
    }

    #[test]
    fn jobtracker_error_is_passed_on_unchanged() {
        let rejected =
            RpcError::not_applied(Reason::MajorityAtRisk, "only 1 of the 2 remaining voters is reachable");
        assert_eq!(RpcError::from(call_error(rejected.clone().into())), rejected);
        assert_eq!(RpcError::from(stream_error(rejected.clone().into())), rejected);
    }
}
