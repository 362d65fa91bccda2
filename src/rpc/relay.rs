//! Calls that another JobTracker answers: one hop, marked as such, and what a hop that broke means to the caller.
//!
//! A JobTracker's own refusals pass as they are. What the connection says instead is no answer: whether the call was done is
//! not known then, and nobody may take it for a refusal.

use std::time::Duration;

use axum::http::HeaderMap;
use axum::http::header::AUTHORIZATION;
use tonic::metadata::MetadataValue;
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Status};

use super::KEEPALIVE_TIMEOUT;
use crate::jobtracker::{Asking, Caller, JobTracker};
use crate::machine::{Machine, level};
use crate::raft::Member;
use crate::tls::Connector;
use crate::wire::{Fault, Reason};

/// By what an announced call is known.
#[derive(Clone, Copy, Debug)]
struct Ticket(u64);

/// Marks a relayed call, so that it is relayed once only. Its value is the ticket, if it was announced.
const RELAYED: &str = "x-raftsman-relayed";
const CONNECT_WITHIN: Duration = Duration::from_secs(1);
/// A relay sends a ping after so long without traffic: who waits for the answer hears from the relay alone.
const KEEPALIVE: Duration = Duration::from_secs(1);

/// What another JobTracker announced the call by, if it comes from one that did.
pub(super) fn ticket(headers: &HeaderMap) -> Option<u64> {
    headers.get(RELAYED)?.to_str().ok()?.parse().ok()
}

/// Tells a member for whom the call is that follows, so that it knows from where it comes; older ones do not ask.
pub(super) async fn announce<T>(tracker: &JobTracker, member: &Member, request: &mut Request<T>) {
    if tracker.look(Machine::feature_level) < level::AUDIT {
        return;
    }
    let Some(from) = Asking::now().and_then(|asking| asking.from) else { return };
    let ticket = fastrand::u64(..);
    match tracker.raft().announce(member, ticket, from, CONNECT_WITHIN).await {
        Ok(()) => drop(request.extensions_mut().insert(Ticket(ticket))),
        Err(error) => tracing::debug!(%error, member = member.node.name, "a call was not announced"),
    }
}

pub(super) fn is_relayed<T>(request: &Request<T>) -> bool {
    request.metadata().contains_key(RELAYED)
}

/// The request as it is sent on, by the same caller.
pub(super) fn relayed<T>(request: Request<T>) -> Request<T> {
    let bearer = request.extensions().get::<Caller>().and_then(Caller::bearer);
    let ticket = request.extensions().get::<Ticket>().copied();
    let mut request = Request::new(request.into_inner());
    if let Some(bearer) = bearer {
        request.metadata_mut().insert(AUTHORIZATION.as_str(), bearer);
    }
    let shown = ticket.map_or(MetadataValue::from_static("1"), |Ticket(ticket)| ticket.into());
    request.metadata_mut().insert(RELAYED, shown);
    request
}

/// Another message of the same caller.
pub(super) fn with<T, U>(request: &Request<T>, message: U) -> Request<U> {
    let mut other = Request::new(message);
    other.extensions_mut().clone_from(request.extensions());
    other
}

/// A connection to the client port of another JobTracker.
pub(super) async fn connect(
    tracker: &JobTracker,
    client_addr: &str,
) -> Result<Channel, tonic::transport::Error> {
    let connector =
        Connector { dialer: tracker.dialer().clone(), address: client_addr.into(), within: CONNECT_WITHIN };
    Endpoint::from_shared(format!("http://{client_addr}"))?
        .http2_keep_alive_interval(KEEPALIVE)
        .keep_alive_timeout(KEEPALIVE_TIMEOUT)
        .keep_alive_while_idle(true)
        .connect_with_connector(connector)
        .await
}

/// The leader's answer, for what it alone knows; none if this node leads or was asked by another one, or if none comes soon.
pub(super) async fn from_leader<Q: Clone, A, Calling>(
    tracker: &JobTracker,
    request: &Request<Q>,
    call: impl FnOnce(Channel, Request<Q>) -> Calling,
) -> Option<A>
where
    Calling: Future<Output = Result<A, Status>>,
{
    let leader = tracker.leadership().borrow().leader.clone();
    let leader = leader.filter(|leader| leader.id != tracker.raft().id() && !is_relayed(request))?;
    let asked = async {
        let channel = connect(tracker, &leader.node.client_addr).await.ok()?;
        call(channel, relayed(with(request, request.get_ref().clone()))).await.ok()
    };
    tokio::time::timeout(CONNECT_WITHIN, asked).await.ok().flatten()
}

/// How a relayed call failed: as the other JobTracker said, or, if it said nothing, unknown.
pub(super) fn failed(status: Status) -> Status {
    no_answer(status, Reason::OutcomeUnknown)
}

/// The same for a stream, which is opened anew with whoever leads then.
pub(super) fn stream_failed(status: Status) -> Status {
    no_answer(status, Reason::NotLeader)
}

/// Only a JobTracker gives details.
fn no_answer(status: Status, reason: Reason) -> Status {
    if !status.details().is_empty() {
        return status;
    }
    let text = format!("the JobTracker that was asked next did not answer: {}", status.message());
    Fault::unknown(reason, text).retry_after(Duration::from_millis(50)).into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::Certainty;

    /// A leader that hung and was killed ended agents for good: this is what its relay hears.
    #[test]
    fn a_broken_hop_is_never_a_refusal() {
        for broken in [
            Status::unknown("h2 protocol error: error reading a body from connection"),
            Status::internal("h2 protocol error: stream closed because of a broken pipe"),
            Status::unavailable("error trying to connect"),
            Status::cancelled("operation was canceled"),
        ] {
            let call = Fault::from(failed(broken.clone()));
            assert_eq!((call.reason, call.certainty), (Reason::OutcomeUnknown, Certainty::Unknown));
            let stream = Fault::from(stream_failed(broken));
            assert_eq!((stream.reason, stream.certainty), (Reason::NotLeader, Certainty::Unknown));
            assert!(stream.reason.is_retryable());
        }
    }

    #[test]
    fn what_a_jobtracker_answered_passes_as_it_is() {
        let refused = Fault::not_applied(Reason::MajorityAtRisk, "1 of the 2 voters would answer");
        assert_eq!(Fault::from(failed(refused.clone().into())), refused);
        assert_eq!(Fault::from(stream_failed(refused.clone().into())), refused);
    }
}
