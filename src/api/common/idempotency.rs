//! Idempotency keys for mutating calls whose commands have no key field: calls on node groups, TaskTrackers,
//! alarms, limits and feedback.
//!
//! A request without a key gets a random one, so that retries on the way to the leader cannot apply it twice.

use raftsman_domain::RequestId;
use raftsman_jobtracker::{Committed, JobTracker, ResponseCacheKey};
use raftsman_protocol::pb;
use raftsman_state_machine::schema::command::{Fingerprint, RequestKey};
use raftsman_state_machine::{Command, Envelope};
use tonic::Status;

use super::handler_support::request_key;

/// A request id and the fingerprint of the request's content.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct IdempotencyKey {
    id: RequestId,
    fingerprint: Fingerprint,
}

impl IdempotencyKey {
    /// Builds the key. The fingerprint covers `call` and `request`, from which the caller has removed the
    /// idempotency field.
    pub(crate) fn of(
        idempotency: Option<pb::Idempotency>,
        call: &str,
        request: &impl prost::Message,
    ) -> Result<IdempotencyKey, Status> {
        let id = |text: String| RequestId::new(text).expect("the generated id is short and printable");
        Ok(match request_key(idempotency, call, request)? {
            RequestKey::Id { id, fingerprint } => IdempotencyKey { id, fingerprint },
            RequestKey::Session { client, sequence, fingerprint } => {
                IdempotencyKey { id: id(format!("{client}#{sequence}")), fingerprint }
            }
            RequestKey::None => {
                let random = format!("{:016x}{:016x}", fastrand::u64(..), fastrand::u64(..));
                IdempotencyKey { id: id(random), fingerprint: Fingerprint::default() }
            }
        })
    }

    /// Converts the key for an operation that does not go through the log as a command.
    pub(crate) fn for_local_operation(self, tracker: &JobTracker) -> ResponseCacheKey {
        let window = tracker.with_state(|machine| machine.tables().meta().limits.request_window).into();
        ResponseCacheKey { id: self.id, fingerprint: self.fingerprint, window }
    }

    /// Derives the id that all commands of a large bulk request share. It differs from the id of every step.
    pub(crate) fn bulk_id(&self) -> RequestId {
        let request_hash = Fingerprint::of("bulk", self.id.as_str().as_bytes()).to_u64();
        RequestId::new(format!("{request_hash:016x}#{:016x}", self.fingerprint.to_u64()))
            .expect("the derived id is short and printable")
    }

    /// Proposes the command of a request that consists of a single command.
    pub(crate) async fn propose(&self, tracker: &JobTracker, command: Command) -> Result<Committed, Status> {
        self.step(0).propose(tracker, command).await
    }

    /// Derives the key for one command of a multi-command request. Steps are numbered from 0, and a retry
    /// must propose them in the same order.
    pub(crate) fn step(&self, number: u32) -> StepKey {
        let IdempotencyKey { id, fingerprint } = self.clone();
        if number == 0 {
            return StepKey(RequestKey::Id { id, fingerprint });
        }
        let request_hash = Fingerprint::of("step", id.as_str().as_bytes()).to_u64();
        let id = RequestId::new(format!("{request_hash:016x}#{number}"))
            .expect("the derived id is short and printable");
        StepKey(RequestKey::Id { id, fingerprint })
    }
}

/// The idempotency key of one command of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct StepKey(RequestKey);

impl From<StepKey> for RequestKey {
    fn from(key: StepKey) -> RequestKey {
        key.0
    }
}

impl StepKey {
    /// Returns the key in wire form, for a handler that parses it like a client's key.
    pub(crate) fn idempotency(&self) -> Option<pb::Idempotency> {
        let RequestKey::Id { id, .. } = &self.0 else { return None };
        Some(pb::Idempotency { request_id: id.to_string(), ..pb::Idempotency::default() })
    }

    pub(crate) async fn propose(self, tracker: &JobTracker, command: Command) -> Result<Committed, Status> {
        super::handler_support::propose_command(tracker, Envelope::from(command).with_request(self.0)).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key_of(idempotency: pb::Idempotency, group: &str) -> IdempotencyKey {
        let request = pb::ResumeGroupRequest { node_group: group.into(), ..Default::default() };
        IdempotencyKey::of(Some(idempotency), "resume_group", &request).expect("the key is valid")
    }

    #[test]
    fn key_comes_from_request_id_or_sequence_or_is_random() {
        let named = |id: &str| pb::Idempotency { request_id: id.into(), ..Default::default() };
        let numbered =
            |sequence| pb::Idempotency { client_id: "42.0".into(), sequence, ..Default::default() };
        assert_eq!(key_of(named("r"), "g"), key_of(named("r"), "g"));
        assert_eq!(key_of(named("r"), "g").id, key_of(named("r"), "h").id);
        assert_ne!(key_of(named("r"), "g").fingerprint, key_of(named("r"), "h").fingerprint);
        assert_eq!(key_of(numbered(7), "g").id.as_str(), "42.0#7");
        assert_ne!(key_of(named(""), "g"), key_of(named(""), "g"));
    }

    #[test]
    fn each_step_has_its_own_key() {
        let id = "x".repeat(64);
        let key = key_of(pb::Idempotency { request_id: id.clone(), ..Default::default() }, "g");
        let StepKey(RequestKey::Id { id: first, .. }) = key.step(0) else {
            panic!("a step has a request id")
        };
        assert_eq!(first.as_str(), id);
        assert_eq!(key.step(1), key.step(1));
        assert_ne!(key.step(1), key.step(2));
    }
}
