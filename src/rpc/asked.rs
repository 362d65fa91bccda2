//! Idempotency keys for mutating calls whose commands have no key field: calls on node groups, TaskTrackers,
//! alarms, limits and feedback.
//!
//! A request without a key gets a random one, so that retries on the way to the leader cannot apply it twice.

use tonic::Status;

use super::edge::{DEADLINE, fault, request_key};
use crate::domain::RequestId;
use crate::jobtracker::{Committed, JobTracker, Named};
use crate::machine::Command;
use crate::machine::command::{Fingerprint, RequestKey};
use crate::wire::pb;

/// A request id and the fingerprint of the request's content.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Asked {
    id: RequestId,
    asks: Fingerprint,
}

impl Asked {
    /// Builds the key. The fingerprint covers `call` and `request`, from which the caller has removed the
    /// idempotency field.
    pub(super) fn of(
        idempotency: Option<pb::Idempotency>,
        call: &str,
        request: &impl prost::Message,
    ) -> Result<Asked, Status> {
        let id = |text: String| RequestId::new(text).expect("the generated id is short and printable");
        Ok(match request_key(idempotency, call, request)? {
            RequestKey::Id { id, asks } => Asked { id, asks },
            RequestKey::Session { client, sequence, asks } => {
                Asked { id: id(format!("{client}#{sequence}")), asks }
            }
            RequestKey::None => {
                let drawn = format!("{:016x}{:016x}", fastrand::u64(..), fastrand::u64(..));
                Asked { id: id(drawn), asks: Fingerprint::default() }
            }
        })
    }

    /// Converts the key for an operation that does not go through the log as a command.
    pub(super) fn named(self, tracker: &JobTracker) -> Named {
        let window = tracker.look(|machine| machine.tables().meta().limits.request_window).into();
        Named { id: self.id, asks: self.asks, window }
    }

    /// Proposes the command of a request that consists of a single command.
    pub(super) async fn command(&self, tracker: &JobTracker, command: Command) -> Result<Committed, Status> {
        self.step(0).propose(tracker, command).await
    }

    /// Derives the key for one command of a multi-command request. Steps are numbered from 0, and a retry
    /// must propose them in the same order.
    pub(super) fn step(&self, number: u32) -> Step {
        let Asked { id, asks } = self.clone();
        if number == 0 {
            return Step(RequestKey::Id { id, asks });
        }
        let whole = Fingerprint::of("step", id.as_str().as_bytes()).to_u64();
        let id = RequestId::new(format!("{whole:016x}#{number}")).expect("the derived id is short and printable");
        Step(RequestKey::Id { id, asks })
    }
}

/// The idempotency key of one command of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Step(RequestKey);

impl Step {
    /// Returns the key in wire form, for a handler that parses it like a client's key.
    pub(super) fn idempotency(&self) -> Option<pb::Idempotency> {
        let RequestKey::Id { id, .. } = &self.0 else { return None };
        Some(pb::Idempotency { request_id: id.to_string(), ..pb::Idempotency::default() })
    }

    pub(super) async fn propose(self, tracker: &JobTracker, command: Command) -> Result<Committed, Status> {
        tracker.command_once(self.0, command, DEADLINE).await.map_err(|error| fault(error).into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn asked(idempotency: pb::Idempotency, group: &str) -> Asked {
        let request = pb::ResumeGroupRequest { node_group: group.into(), ..Default::default() };
        Asked::of(Some(idempotency), "resume_group", &request).expect("the key is valid")
    }

    #[test]
    fn a_request_is_known_by_its_id_or_its_sequence_and_without_either_by_nothing() {
        let named = |id: &str| pb::Idempotency { request_id: id.into(), ..Default::default() };
        let numbered =
            |sequence| pb::Idempotency { client_id: "42.0".into(), sequence, ..Default::default() };
        assert_eq!(asked(named("r"), "g"), asked(named("r"), "g"));
        assert_eq!(asked(named("r"), "g").id, asked(named("r"), "h").id);
        assert_ne!(asked(named("r"), "g").asks, asked(named("r"), "h").asks);
        assert_eq!(asked(numbered(7), "g").id.as_str(), "42.0#7");
        assert_ne!(asked(named(""), "g"), asked(named(""), "g"));
    }

    #[test]
    fn each_step_is_known_by_itself() {
        let id = "x".repeat(64);
        let asked = asked(pb::Idempotency { request_id: id.clone(), ..Default::default() }, "g");
        let Step(RequestKey::Id { id: first, .. }) = asked.step(0) else { panic!("a step has a request id") };
        assert_eq!(first.as_str(), id);
        assert_eq!(asked.step(1), asked.step(1));
        assert_ne!(asked.step(1), asked.step(2));
    }
}
