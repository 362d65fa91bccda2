//! The stored form of a step.
//!
//! A step's gate was added after its positional format was fixed. It therefore shares the tag of the last field, whose
//! first two values are those of an `Option`, and a step without a gate keeps its bytes and its hash.

use std::hash::{Hash, Hasher};
use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{Step, Workflow, nesting};
use crate::JobGate;

/// The fields that the derived encoding of [`Step`] skips.
#[derive(Serialize, Deserialize)]
enum Tail {
    Plain,
    Nested(Arc<Workflow>),
    Gated(Option<Arc<Workflow>>, Box<JobGate>),
}

/// The fields that the derived encoding of [`Step`] covers.
struct Head<S>(S);

impl Serialize for Head<&Step> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        Step::serialize(self.0, serializer)
    }
}

impl<'de> Deserialize<'de> for Head<Step> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Head<Step>, D::Error> {
        Step::deserialize(deserializer).map(Head)
    }
}

impl Serialize for Step {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let tail = match (self.workflow.clone(), self.gate.clone()) {
            (None, None) => Tail::Plain,
            (Some(nested), None) => Tail::Nested(nested),
            (nested, Some(gate)) => Tail::Gated(nested, gate),
        };
        (Head(self), tail).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Step {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Step, D::Error> {
        let (Head(step), tail): (Head<Step>, Tail) = nesting::deserialize(deserializer)?;
        let (workflow, gate) = match tail {
            Tail::Plain => (None, None),
            Tail::Nested(nested) => (Some(nested), None),
            Tail::Gated(nested, gate) => (nested, Some(gate)),
        };
        Ok(Step { workflow, gate, ..step })
    }
}

impl Hash for Step {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (&self.name, &self.kind, &self.node_group, &self.content_type, &self.payload, &self.payload_from)
            .hash(state);
        (&self.params, self.priority, &self.retry, self.run_timeout, self.start_deadline).hash(state);
        (&self.after, self.when, self.delay, self.approval, &self.fan_out, &self.labels).hash(state);
        (self.sticky, &self.may_spawn, self.need_feedback, &self.workflow).hash(state);
        if let Some(gate) = &self.gate {
            gate.hash(state);
        }
    }
}
