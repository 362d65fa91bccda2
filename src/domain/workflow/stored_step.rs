//! The stored form of a step.
//!
//! The fields from a step's gate on were added after its positional format was fixed. They therefore share the tag of the last
//! field, whose first two values are those of an `Option`, and a step without them keeps its bytes and its hash.

use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{Condition, Step, Workflow, nesting};
use crate::JobGate;

/// The fields that the derived encoding of [`Step`] skips.
#[derive(Serialize, Deserialize)]
enum Tail {
    Plain,
    Nested(Arc<Workflow>),
    Gated(Option<Arc<Workflow>>, Box<JobGate>),
    WithOptions {
        workflow: Option<Arc<Workflow>>,
        gate: Option<Box<JobGate>>,
        only_if: Option<Box<Condition>>,
        optional: bool,
        secrets: Option<Vec<String>>,
    },
    WithApprovers {
        workflow: Option<Arc<Workflow>>,
        gate: Option<Box<JobGate>>,
        only_if: Option<Box<Condition>>,
        optional: bool,
        secrets: Option<Vec<String>>,
        approvers: Vec<String>,
    },
    WithSignalOrAtMostOnce {
        workflow: Option<Arc<Workflow>>,
        gate: Option<Box<JobGate>>,
        only_if: Option<Box<Condition>>,
        optional: bool,
        secrets: Option<Vec<String>>,
        approvers: Vec<String>,
        signal: Option<String>,
        at_most_once: bool,
    },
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
            (workflow, gate) if self.has_signal_or_at_most_once() => Tail::WithSignalOrAtMostOnce {
                workflow,
                gate,
                only_if: self.only_if.clone(),
                optional: self.optional,
                secrets: self.secrets.clone(),
                approvers: self.approvers.clone(),
                signal: self.signal.clone(),
                at_most_once: self.at_most_once,
            },
            (workflow, gate) if !self.approvers.is_empty() => Tail::WithApprovers {
                workflow,
                gate,
                only_if: self.only_if.clone(),
                optional: self.optional,
                secrets: self.secrets.clone(),
                approvers: self.approvers.clone(),
            },
            (workflow, gate) if self.has_options() => Tail::WithOptions {
                workflow,
                gate,
                only_if: self.only_if.clone(),
                optional: self.optional,
                secrets: self.secrets.clone(),
            },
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
        Ok(match tail {
            Tail::Plain => step,
            Tail::Nested(nested) => Step { workflow: Some(nested), ..step },
            Tail::Gated(workflow, gate) => Step { workflow, gate: Some(gate), ..step },
            Tail::WithOptions { workflow, gate, only_if, optional, secrets } => {
                Step { workflow, gate, only_if, optional, secrets, ..step }
            }
            Tail::WithApprovers { workflow, gate, only_if, optional, secrets, approvers } => {
                Step { workflow, gate, only_if, optional, secrets, approvers, ..step }
            }
            Tail::WithSignalOrAtMostOnce {
                workflow,
                gate,
                only_if,
                optional,
                secrets,
                approvers,
                signal,
                at_most_once,
            } => Step { workflow, gate, only_if, optional, secrets, approvers, signal, at_most_once, ..step },
        })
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
        if self.has_options() {
            (&self.only_if, self.optional, &self.secrets).hash(state);
        }
        if !self.approvers.is_empty() {
            self.approvers.hash(state);
        }
        if self.has_signal_or_at_most_once() {
            (&self.signal, self.at_most_once).hash(state);
        }
    }
}

/// Shows the fields of later feature levels only if they are used, so that they change no golden file.
impl fmt::Debug for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut shown = f.debug_struct("Step");
        macro_rules! show {
            ($($always:ident)*; $($option:ident)*) => {
                let Step { $($always,)* $($option,)* approvers, signal, at_most_once } = self;
                $(shown.field(stringify!($always), $always);)*
                if self.has_options() {
                    $(shown.field(stringify!($option), $option);)*
                }
                if !approvers.is_empty() {
                    shown.field("approvers", approvers);
                }
                if self.has_signal_or_at_most_once() {
                    shown.field("signal", signal).field("at_most_once", at_most_once);
                }
            };
        }
        show! {
            name kind node_group content_type payload payload_from params priority retry run_timeout start_deadline
            after when delay approval fan_out labels sticky may_spawn need_feedback workflow gate;
            only_if optional secrets
        }
        shown.finish()
    }
}
