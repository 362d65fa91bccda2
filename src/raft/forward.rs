//! Forwards a command from a follower to the leader, in a single hop and with the remainder of its deadline.
//!
//! The leader handles it like a local command. The distinction between "definitely not applied" and "outcome
//! unknown" is preserved all the way back to the client.

use std::error::Error;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use raftsman_domain::{ExecutionId, Identity, NodeGroup, RequestId, TokenId};
use raftsman_state_machine::schema::codec;
use raftsman_state_machine::schema::command::{Fingerprint, RequestKey};
use raftsman_state_machine::{Envelope, Reply};
use raftsman_storage::NodeId;

use super::error::{ForwardError, NotApplied};
use super::pb;
use super::pb::forward_response::Outcome;
use super::transport::peers::{CallError, ConnectionKind, Peers};

/// The result of a forwarded command that was applied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Forwarded {
    /// The index of the log entry that contained the command.
    pub index: u64,
    /// The term of the leader that proposed it.
    pub term: u64,
    pub reply: Reply,
}

/// The caller on whose behalf a command is forwarded.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ForwardedCaller {
    /// The token that the follower accepted. Its tables may be stale, so the leader checks the token again.
    pub token: Option<TokenId>,
    pub submitter: Option<Arc<Submitter>>,
}

/// The execution on whose behalf a caller claims to submit jobs. The leader checks the claim.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Submitter {
    pub execution: ExecutionId,
    pub tasktracker: (NodeGroup, Identity),
}

impl Submitter {
    fn to_wire(&self) -> pb::Submitter {
        let (group, identity) = &self.tasktracker;
        pb::Submitter {
            execution: self.execution.as_u64(),
            node_group: group.to_string(),
            identity: identity.to_string(),
        }
    }

    fn from_wire(wire: &pb::Submitter) -> Option<Submitter> {
        let tasktracker =
            (NodeGroup::new(wire.node_group.as_str()).ok()?, Identity::new(wire.identity.as_str()).ok()?);
        Some(Submitter { execution: ExecutionId::from_u64(wire.execution), tasktracker })
    }
}

/// The hash of all tables at a log index.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Digest {
    pub index: u64,
    pub value: u64,
}

/// The JobTracker operations that the peer service calls.
pub trait ForwardTarget: Send + Sync + 'static {
    /// Proposes a forwarded command and waits for its reply. A node that is not the leader rejects it,
    /// because only one hop is allowed.
    ///
    /// Commands are forwarded individually, because a batch could be applied partially. The future is boxed because the target is chosen at run time.
    fn forward(
        &self,
        caller: ForwardedCaller,
        envelope: Envelope,
        deadline: Duration,
    ) -> BoxFuture<'static, Result<Forwarded, ForwardError>>;

    /// Registers that a relayed request with this ticket will arrive on the client port, and that its
    /// original source address is `from`.
    fn expect_relayed_request(&self, ticket: u64, from: IpAddr);

    /// The hash of the secret in the node's `admin-token` file, if it requires tokens.
    fn admin_secret_hash(&self) -> Option<[u8; 32]> {
        None
    }

    fn digest(&self) -> Digest;

    /// Returns the encoded alarms that exist only on this node.
    fn encoded_local_alarms(&self) -> Bytes {
        Bytes::new()
    }

    /// Returns the name and the last error of each notification target that fails on this node.
    fn target_errors(&self) -> Vec<(String, String)> {
        Vec::new()
    }
}

pub(super) fn encode_request(
    caller: &ForwardedCaller,
    envelope: &Envelope,
    deadline: Duration,
) -> pb::ForwardRequest {
    pb::ForwardRequest {
        command: codec::encode_command(envelope),
        deadline_ms: u64::try_from(deadline.as_millis()).unwrap_or(u64::MAX),
        token_id: caller.token.as_ref().map(ToString::to_string).unwrap_or_default(),
        submitter: caller.submitter.as_deref().map(Submitter::to_wire),
        ..pb::ForwardRequest::default()
    }
}

fn decode_request(request: pb::ForwardRequest) -> Result<(ForwardedCaller, Envelope), Box<dyn Error>> {
    let mut envelope = codec::decode_command(request.command)?;
    // A follower of 0.2.0 sends these two parts of the envelope beside the command.
    if !request.request_id.is_empty() {
        let (id, fingerprint) = (RequestId::new(request.request_id)?, Fingerprint::from_u64(request.asks));
        envelope = envelope.with_request(RequestKey::Id { id, fingerprint });
    }
    if !request.actor.is_empty() {
        envelope = envelope.with_actor(codec::decode_actor(&request.actor)?);
    }
    let token = (!request.token_id.is_empty()).then(|| TokenId::new(request.token_id)).transpose()?;
    let submitter = request.submitter.as_ref().and_then(Submitter::from_wire).map(Arc::new);
    Ok((ForwardedCaller { token, submitter }, envelope))
}

/// Handles one forwarded request on the leader.
pub(super) async fn serve(target: &dyn ForwardTarget, request: pb::ForwardRequest) -> Outcome {
    let deadline = Duration::from_millis(request.deadline_ms);
    let outcome = match decode_request(request).map_err(|error| error.to_string()) {
        Ok((caller, envelope)) => {
            match tokio::time::timeout(deadline, target.forward(caller, envelope, deadline)).await {
                Ok(outcome) => outcome,
                Err(_) => Err(ForwardError::Unknown { reason: "the deadline was exceeded".to_owned() }),
            }
        }
        Err(error) => Err(ForwardError::NotApplied {
            cause: NotApplied::LeaderUnavailable,
            reason: format!("cannot decode the forwarded command: {error}"),
        }),
    };
    outcome_out(outcome)
}

fn outcome_out(outcome: Result<Forwarded, ForwardError>) -> Outcome {
    match outcome {
        Ok(Forwarded { index, term, reply }) => {
            Outcome::Forwarded(pb::Forwarded { index, term, reply: codec::encode_reply(&reply) })
        }
        Err(ForwardError::NotApplied { cause, reason }) => {
            let (cause, retry_after_ms) = cause_out(cause);
            Outcome::NotApplied(pb::NotApplied { reason, cause: cause.into(), retry_after_ms })
        }
        Err(ForwardError::Unknown { reason }) => Outcome::Unknown(pb::OutcomeUnknown { reason }),
    }
}

fn cause_out(cause: NotApplied) -> (pb::NotAppliedCause, u64) {
    match cause {
        NotApplied::LeaderUnavailable => (pb::NotAppliedCause::Unspecified, 0),
        NotApplied::Busy { retry_after } => {
            (pb::NotAppliedCause::Busy, u64::try_from(retry_after.as_millis()).unwrap_or(u64::MAX))
        }
        NotApplied::DiskLow => (pb::NotAppliedCause::DiskLow, 0),
        NotApplied::TokenEnded => (pb::NotAppliedCause::TokenEnded, 0),
    }
}

fn cause_in(not_applied: &pb::NotApplied) -> NotApplied {
    match not_applied.cause() {
        pb::NotAppliedCause::Unspecified => NotApplied::LeaderUnavailable,
        pb::NotAppliedCause::Busy => {
            NotApplied::Busy { retry_after: Duration::from_millis(not_applied.retry_after_ms) }
        }
        pb::NotAppliedCause::DiskLow => NotApplied::DiskLow,
        pb::NotAppliedCause::TokenEnded => NotApplied::TokenEnded,
    }
}

pub(super) fn outcome_in(outcome: Option<Outcome>) -> Result<Forwarded, ForwardError> {
    let unknown = |reason: String| ForwardError::Unknown { reason };
    match outcome.ok_or_else(|| unknown("the leader's response has no outcome".to_owned()))? {
        Outcome::Forwarded(pb::Forwarded { index, term, reply }) => {
            let reply = codec::decode_reply(reply);
            let reply =
                reply.map_err(|error| unknown(format!("cannot decode the leader's reply: {error}")))?;
            Ok(Forwarded { index, term, reply })
        }
        Outcome::NotApplied(not_applied) => {
            Err(ForwardError::NotApplied { cause: cause_in(&not_applied), reason: not_applied.reason })
        }
        Outcome::Unknown(outcome) => Err(unknown(outcome.reason)),
    }
}

/// Classifies a call error. A request that was never sent was definitely not applied; otherwise the outcome
/// is unknown.
fn forward_error(error: CallError) -> ForwardError {
    let reason = error.to_string();
    match error {
        CallError::Unreachable { .. } => {
            ForwardError::NotApplied { cause: NotApplied::LeaderUnavailable, reason }
        }
        CallError::Timeout { .. } | CallError::Failed { .. } => ForwardError::Unknown { reason },
    }
}

/// Sends a command to the leader.
pub(super) async fn send(
    peers: &Peers,
    leader: NodeId,
    address: &str,
    encode_request: pb::ForwardRequest,
) -> Result<Forwarded, ForwardError> {
    let deadline = Duration::from_millis(encode_request.deadline_ms);
    let mut client = peers.client(leader, address, ConnectionKind::Forward);
    let call = client.forward(peers.request(leader, encode_request));
    let response = peers.call(leader, deadline, call).await.map_err(forward_error)?;
    outcome_in(response.outcome)
}

#[cfg(test)]
mod tests {
    use raftsman_domain::{Actor, Principal};
    use raftsman_state_machine::Command;
    use raftsman_state_machine::schema::command::ResumeQueue;

    use super::*;

    #[test]
    fn outcomes_round_trip() {
        let not_applied = |cause| Err(ForwardError::NotApplied { cause, reason: "for people".into() });
        let outcomes = [
            Ok(Forwarded { index: 7, term: 3, reply: Reply::Done }),
            not_applied(NotApplied::Busy { retry_after: Duration::from_millis(20) }),
            not_applied(NotApplied::DiskLow),
            not_applied(NotApplied::TokenEnded),
            not_applied(NotApplied::LeaderUnavailable),
            Err(ForwardError::Unknown { reason: "lost".into() }),
        ];
        for outcome in outcomes {
            assert_eq!(outcome_in(Some(outcome_out(outcome.clone()))), outcome);
        }
    }

    #[test]
    fn missing_or_undecodable_outcome_is_unknown() {
        let garbage = pb::Forwarded { index: 7, term: 3, reply: Bytes::from_static(b"?") };
        for outcome in [None, Some(Outcome::Forwarded(garbage))] {
            assert!(matches!(outcome_in(outcome), Err(ForwardError::Unknown { .. })));
        }
    }

    /// A target that must never receive a command.
    struct UnreachableTarget;

    impl ForwardTarget for UnreachableTarget {
        fn forward(
            &self,
            _: ForwardedCaller,
            _: Envelope,
            _: Duration,
        ) -> BoxFuture<'static, Result<Forwarded, ForwardError>> {
            unreachable!("an undecodable command must not be forwarded")
        }

        fn expect_relayed_request(&self, _: u64, _: IpAddr) {}

        fn digest(&self) -> Digest {
            Digest::default()
        }
    }

    fn resume() -> Envelope {
        Command::ResumeQueue(ResumeQueue { node_group: NodeGroup::new("trade").unwrap() }).into()
    }

    fn resume_by_owner() -> Envelope {
        let request =
            RequestKey::Id { id: RequestId::new("r 1").unwrap(), fingerprint: Fingerprint::from_u64(9) };
        resume().with_request(request).with_actor(Actor { who: Principal::Owner, from: "::1".into() })
    }

    #[test]
    fn envelope_and_caller_round_trip() {
        let tasktracker = (NodeGroup::new("trade").unwrap(), Identity::new("w1").unwrap());
        let submitter = Some(Arc::new(Submitter { execution: ExecutionId::from_u64(7), tasktracker }));
        let caller = ForwardedCaller { token: TokenId::new("t1").ok(), submitter };
        for (caller, envelope) in [(ForwardedCaller::default(), resume()), (caller, resume_by_owner())] {
            let sent = encode_request(&caller, &envelope, Duration::from_secs(1));
            assert_eq!(decode_request(sent).unwrap(), (caller, envelope));
        }
    }

    #[test]
    fn request_id_and_actor_from_a_follower_of_the_previous_release_join_the_envelope() {
        let sent = pb::ForwardRequest {
            command: codec::encode_command(&resume()),
            request_id: "r 1".into(),
            asks: 9,
            actor: Bytes::from_static(b"\x2e\x01\x05\0\0\0\0\0\0\0\x01\x03::1"),
            ..pb::ForwardRequest::default()
        };
        assert_eq!(decode_request(sent).unwrap().1, resume_by_owner());
    }

    #[tokio::test]
    async fn undecodable_command_is_rejected_before_proposing() {
        let command = Bytes::from_static(b"garbage garbage");
        let outcome = serve(
            &UnreachableTarget,
            pb::ForwardRequest { command, deadline_ms: 1000, ..Default::default() },
        )
        .await;
        let Outcome::NotApplied(not_applied) = outcome else { panic!("{outcome:?}") };
        assert!(
            not_applied.reason.starts_with("cannot decode the forwarded command"),
            "{}",
            not_applied.reason
        );
    }
}
