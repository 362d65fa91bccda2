//! The builder for one step of a workflow. The cluster validates the steps when it receives them.

use std::time::Duration;

use bytes::Bytes;
use pb::step::FanOut;
use pb::step_condition::{Comparison, Operand};
use raftsman_domain::{FieldError, OnFailure, RetryPolicy, When};
use raftsman_protocol::payload::encode_sorted;
use raftsman_protocol::workflow::{TOLERATE_ALL, on_failure_to_pb};
use raftsman_protocol::{JSON, Payload, duration, pb};
use serde::Serialize;

use super::GateLimits;

/// Compares a param or a result with a fixed text, for [`Step::only_if`]. `!` negates it.
#[derive(Clone, Debug, PartialEq)]
#[must_use = "pass the condition to Step::only_if"]
pub struct Condition(pb::StepCondition);

impl Condition {
    /// Holds if the param has this value. A param that is not set counts as empty.
    pub fn param(name: impl Into<String>, equals: impl Into<String>) -> Condition {
        Condition::new(Operand::Param(name.into()), String::new(), equals.into())
    }

    /// Holds if the whole result of `step` is this text.
    pub fn result(step: impl Into<String>, equals: impl Into<String>) -> Condition {
        Condition::field(step, "", equals)
    }

    /// Holds if the JSON result of `step` has this value at `path`, such as `checks.0.state`.
    pub fn field(step: impl Into<String>, path: impl Into<String>, equals: impl Into<String>) -> Condition {
        Condition::new(Operand::ResultOf(step.into()), path.into(), equals.into())
    }

    fn new(operand: Operand, field: String, equals: String) -> Condition {
        Condition(pb::StepCondition {
            operand: Some(operand),
            field,
            comparison: Some(Comparison::Equals(equals)),
        })
    }
}

impl std::ops::Not for Condition {
    type Output = Condition;

    fn not(mut self) -> Condition {
        self.0.comparison = self.0.comparison.map(|comparison| match comparison {
            Comparison::Equals(text) => Comparison::NotEquals(text),
            Comparison::NotEquals(text) => Comparison::Equals(text),
        });
        self
    }
}

/// A step of a workflow: a template for one or more child jobs. The node group, payload, params and priority default
/// to those of the workflow.
///
/// ```
/// use raftsman::client::Step;
/// let list = Step::new("list", "album.list");
/// let resize = Step::new("resize", "photo.resize").items_from("list").parallel(50);
/// let index = Step::new("index", "album.index").after("resize");
/// ```
#[derive(Clone, Debug, PartialEq)]
#[must_use = "pass the step to a workflow"]
pub struct Step(pb::Step);

impl Step {
    /// Creates a step whose children have this kind. The name must be unique among the steps of the workflow.
    pub fn new(name: impl Into<String>, kind: impl Into<String>) -> Step {
        Step(pb::Step { name: name.into(), kind: kind.into(), ..Default::default() })
    }

    /// Creates a step whose children are executed by the runner for payloads of type `P`.
    pub fn of<P: Payload>(name: impl Into<String>) -> Step {
        Step::new(name, P::KIND).content_type(JSON)
    }

    /// Creates a step that executes nothing and ends after `delay`.
    pub fn sleep(name: impl Into<String>, delay: Duration) -> Step {
        Step::new(name, "").delay(delay)
    }

    /// Creates a step that executes nothing and ends when it is approved.
    pub fn wait_for_approval(name: impl Into<String>) -> Step {
        Step::new(name, "").approval()
    }

    /// Creates a step that executes nothing and waits for a signal, whose payload becomes its result.
    /// [`Step::run_timeout`] limits the wait.
    pub fn wait_for_signal(name: impl Into<String>, signal: impl Into<String>) -> Step {
        Step(pb::Step { name: name.into(), signal: Some(signal.into()), ..Default::default() })
    }

    /// Creates a step whose children are workflows with these steps.
    pub fn nested(name: impl Into<String>, steps: impl IntoIterator<Item = Step>) -> Step {
        let steps = steps.into_iter().map(pb::Step::from).collect();
        Step(pb::Step { name: name.into(), steps, ..Default::default() })
    }

    /// Sets the node group of the children.
    pub fn node_group(mut self, node_group: impl Into<String>) -> Step {
        self.0.node_group = node_group.into();
        self
    }

    /// Sets the media type of the payload.
    pub fn content_type(mut self, content_type: impl Into<String>) -> Step {
        self.0.content_type = content_type.into();
        self
    }

    /// Sets the payload bytes.
    pub fn payload(mut self, payload: impl Into<Bytes>) -> Step {
        self.0.payload = Some(payload.into());
        self
    }

    /// Sets the payload to the JSON encoding of `payload`.
    ///
    /// # Errors
    /// If the value cannot be encoded as JSON.
    pub fn json(self, payload: &impl Serialize) -> Result<Step, FieldError> {
        let json = encode_sorted(payload)
            .map_err(|error| FieldError::new("payload", format!("cannot be encoded as JSON: {error}")))?;
        Ok(self.payload(json).content_type(JSON))
    }

    /// Runs after `step`, which must have one child, and uses its result as the payload.
    pub fn payload_from(mut self, step: impl Into<String>) -> Step {
        self.0.payload_from = step.into();
        self
    }

    /// Adds a parameter, replacing a parameter of the workflow with the same name.
    pub fn param(mut self, name: impl Into<String>, value: impl Into<String>) -> Step {
        self.0.params.insert(name.into(), value.into());
        self
    }

    /// Sets the priority of the children.
    pub fn priority(mut self, priority: i32) -> Step {
        self.0.priority = Some(priority);
        self
    }

    /// Sets the retry policy of each child. Default: no retries.
    pub fn retry(mut self, retry: RetryPolicy) -> Step {
        self.0.retry = Some(retry.into());
        self
    }

    /// Gives each child at most one execution, as [`Submit::at_most_once`](super::Submit::at_most_once) does for a job.
    pub fn at_most_once(mut self) -> Step {
        self.0.at_most_once = Some(true);
        self
    }

    /// Limits each execution or, for nested steps, each child as a whole.
    pub fn run_timeout(mut self, timeout: Duration) -> Step {
        self.0.run_timeout = Some(duration(timeout.into()));
        self
    }

    /// Skips a child that has not started within `deadline` after its due time. That counts as a failure.
    pub fn start_deadline(mut self, deadline: Duration) -> Step {
        self.0.start_deadline = Some(duration(deadline.into()));
        self
    }

    /// Adds a step that must end before this one is evaluated.
    pub fn after(mut self, step: impl Into<String>) -> Step {
        self.0.after.push(step.into());
        self
    }

    /// Sets the condition on the predecessors under which the step runs. Default: all of them succeeded.
    pub fn when(mut self, when: When) -> Step {
        self.0.set_when(match when {
            When::Success => pb::When::Success,
            When::Failure => pb::When::Failure,
            When::Always => pb::When::Always,
        });
        self
    }

    /// Sets how long each child waits before it becomes due.
    pub fn delay(mut self, delay: Duration) -> Step {
        self.0.delay = Some(duration(delay.into()));
        self
    }

    /// Creates each child suspended. Resuming the child approves it, and cancelling the child rejects it.
    pub fn approval(mut self) -> Step {
        self.0.approval = true;
        self
    }

    /// Like [`Step::approval`], but only these callers may approve or reject. Each is the name of a token, or of a person
    /// who logs in.
    pub fn approvers(mut self, names: &[&str]) -> Step {
        self.0.approvers = names.iter().map(ToString::to_string).collect();
        self.approval()
    }

    /// Skips the step unless the condition holds. Later steps still run, except those that need its result or its items.
    pub fn only_if(mut self, condition: Condition) -> Step {
        self.0.only_if = Some(condition.0);
        self
    }

    /// Makes later steps and the workflow treat a failure of this step as a success.
    pub fn optional(mut self) -> Step {
        self.0.optional = Some(true);
        self
    }

    /// Gives the children only these secret params of the workflow. By default, they receive all of them.
    pub fn secrets(mut self, names: &[&str]) -> Step {
        self.0.secrets = Some(pb::StepSecrets { names: names.iter().map(ToString::to_string).collect() });
        self
    }

    /// Runs after `step`, with one child for each item that its children emitted.
    pub fn items_from(self, step: impl Into<String>) -> Step {
        self.fan_out(FanOut::ItemsFrom(step.into()))
    }

    /// Creates one child for each item of the execution that returns this step.
    pub fn each_item(self) -> Step {
        self.fan_out(FanOut::EachItem(true))
    }

    /// Creates a fixed number of children, from 1 to 1,000,000.
    pub fn shards(self, shards: u32) -> Step {
        self.fan_out(FanOut::Shards(wire_count(shards)))
    }

    /// Creates as many children as there are eligible TaskTrackers when the step starts, and at least one.
    pub fn auto_shards(self) -> Step {
        self.fan_out(FanOut::AutoShards(true))
    }

    /// Creates one child on each eligible TaskTracker.
    pub fn broadcast(self) -> Step {
        self.fan_out(FanOut::Broadcast(true))
    }

    /// Limits the number of active children, from 1 to 4,096. Default: 1,024.
    pub fn parallel(mut self, children: u32) -> Step {
        self.0.parallel = Some(wire_count(children));
        self
    }

    /// Sets how many children may end without success before the step fails. Default: 0.
    pub fn tolerate(mut self, children: u32) -> Step {
        self.0.tolerate = wire_count(children);
        self
    }

    /// Lets the step succeed even if all its children fail.
    pub fn tolerate_all(mut self) -> Step {
        self.0.tolerate = TOLERATE_ALL;
        self
    }

    /// Adds a label that a TaskTracker must have to execute the children.
    pub fn label(mut self, name: impl Into<String>, value: impl Into<String>) -> Step {
        self.0.labels.insert(name.into(), value.into());
        self
    }

    /// Uses the key of each item, or otherwise the workflow's sticky key, as the sticky key of the child.
    pub fn sticky(mut self) -> Step {
        self.0.sticky = true;
        self
    }

    /// Allows the children to return steps of this kind in their own node group.
    pub fn may_spawn(self, kind: impl Into<String>) -> Step {
        self.may_spawn_in(kind, "")
    }

    /// Allows the children to return steps of this kind in `node_group`.
    pub fn may_spawn_in(mut self, kind: impl Into<String>, node_group: impl Into<String>) -> Step {
        self.0.may_spawn.push(pb::SpawnTarget { kind: kind.into(), node_group: node_group.into() });
        self
    }

    /// Makes each child produce feedback for the workflow's feedback group.
    pub fn need_feedback(mut self) -> Step {
        self.0.need_feedback = true;
        self
    }

    /// Sets what happens to the other nested steps when one fails. Default: independent steps continue.
    pub fn on_failure(mut self, on_failure: OnFailure) -> Step {
        self.0.on_failure = on_failure_to_pb(on_failure).into();
        self
    }

    /// Starts the children only when this gate of their node group allows it. Default: the
    /// workflow's gate, if that is in the same node group and holds permits per execution.
    pub fn gate(mut self, name: impl Into<String>) -> Step {
        self.0.gate.get_or_insert_default().name = name.into();
        self
    }

    /// Sets the gate key of all children. Default: the empty key.
    pub fn gate_key(mut self, key: impl Into<String>) -> Step {
        self.0.gate.get_or_insert_default().key = key.into();
        self
    }

    /// Uses the key of each item as the gate key of its child.
    pub fn gate_key_from_item(mut self) -> Step {
        self.0.gate.get_or_insert_default().key_from_item = true;
        self
    }

    /// Declares the step's gate, as [`Submit::gate_limits`](super::Submit::gate_limits) does for a job.
    pub fn gate_limits(mut self, limits: GateLimits) -> Step {
        self.0.gate.get_or_insert_default().limits = Some(limits.into());
        self
    }

    fn fan_out(mut self, fan_out: FanOut) -> Step {
        self.0.fan_out = Some(fan_out);
        self
    }
}

impl From<Step> for pb::Step {
    fn from(step: Step) -> pb::Step {
        step.0
    }
}

/// Converts a count without wrapping, so that a count that is too large stays too large.
pub(super) fn wire_count(count: u32) -> i32 {
    i32::try_from(count).unwrap_or(i32::MAX)
}
