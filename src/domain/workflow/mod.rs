//! The definition of a workflow: steps, their dependencies and the number of children that each step creates.
//!
//! These types are stored by position, so only append variants, and never change fields.

mod check;
mod child_spec;
mod condition;
mod graph;
mod nesting;
mod normal_form;
mod stored_step;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::{
    ContentType, JobGate, JobSpec, Kind, Labels, Millis, NodeGroup, RetryPolicy, RunId, StepName, Timestamp,
};

pub use condition::{Comparison, Condition, Operand};
pub use normal_form::{is_same_payload, normal_payload};

/// The limits of workflows.
pub mod limits {
    /// The maximum number of steps of a workflow, including nested ones.
    pub const STEPS_MAX: usize = 256;
    /// The maximum number of workflows between a child and the root of its tree, including the root.
    pub const DEPTH_MAX: u32 = 8;
    /// The maximum total size of the payloads, params and labels in a workflow's steps.
    pub const DEFINITION_BYTES_MAX: usize = 1 << 20;
    /// The maximum number of children of one step.
    pub const CHILDREN_MAX: u32 = 1_000_000;
    /// The default number of active children of one step.
    pub const PARALLEL_DEFAULT: u32 = 1024;
    /// The maximum number of active children of one step.
    pub const PARALLEL_MAX: u32 = 4096;
    /// The maximum total size of the items, results and child records of one root run.
    pub const TREE_BYTES_MAX: u64 = 256 << 20;
    /// The maximum number of items in one `Emit` call.
    pub const EMIT_ITEMS_MAX: usize = 1000;
    /// The maximum total size of the payloads and keys in one `Emit` call.
    pub const EMIT_BYTES_MAX: usize = 1 << 20;
    /// The longest key of an item, and the longest sticky key, in bytes.
    pub const KEY_BYTES_MAX: usize = 256;
    /// The maximum number of entries in a `may_spawn` list.
    pub const SPAWN_TARGETS_MAX: usize = 32;
    /// The maximum number of scheduled times of a backfill.
    pub const BACKFILL_TIMES_MAX: usize = 100_000;
    /// The maximum total size of the param name or field path and the value of a condition.
    pub const CONDITION_BYTES_MAX: usize = 1024;
    /// The maximum number of names in the field path of a condition. Each costs one pass over the result.
    pub const FIELD_DEPTH_MAX: usize = 8;
    /// The maximum number of approvers of a step. A refusal names all of them.
    pub const APPROVERS_MAX: usize = 32;
    /// The longest name of an approver in bytes, which is enough for any email address.
    pub const APPROVER_BYTES_MAX: usize = 256;
}

/// The param with a child's index among the children of its step, starting at 0.
pub const SHARD_INDEX_PARAM: &str = "shard.index";
/// The param with the number of children of the step.
pub const SHARD_TOTAL_PARAM: &str = "shard.total";
/// The param with the key of a child's item.
pub const ITEM_KEY_PARAM: &str = "item.key";
/// The kind of a workflow that names none.
pub const WORKFLOW_KIND: &str = "workflow";
/// The name of the only step of a sharded or broadcast job.
pub const SHARDS_STEP: &str = "shards";

/// A graph of steps.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Workflow {
    pub steps: Vec<Step>,
    pub on_failure: OnFailure,
}

/// What happens to the other steps when a step fails.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum OnFailure {
    /// Independent branches continue.
    #[default]
    Continue,
    /// All steps with [`When::Success`] are cancelled or blocked.
    Stop,
}

/// A template for child jobs. A field that is `None` or empty is inherited from the workflow's job.
///
/// Releases add fields, so end a struct literal with `..Step::new(name)`.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
// `stored_step` completes the encoding.
#[serde(remote = "Self")]
pub struct Step {
    pub name: StepName,
    /// If both this and `workflow` are `None`, the step executes nothing and only waits.
    pub kind: Option<Kind>,
    pub node_group: Option<NodeGroup>,
    pub content_type: Option<ContentType>,
    pub payload: Option<Bytes>,
    /// The step whose result becomes the payload.
    pub payload_from: Option<StepName>,
    pub params: BTreeMap<String, String>,
    pub priority: Option<i32>,
    pub retry: RetryPolicy,
    pub run_timeout: Option<Millis>,
    pub start_deadline: Option<Millis>,
    pub after: Vec<StepName>,
    pub when: When,
    pub delay: Option<Millis>,
    /// Whether the children are created suspended.
    pub approval: bool,
    pub fan_out: FanOut,
    pub labels: Labels,
    /// Whether the children get a sticky key: that of their item, or otherwise that of the workflow.
    pub sticky: bool,
    pub may_spawn: Vec<SpawnTarget>,
    pub need_feedback: bool,
    /// Makes each child a nested workflow.
    #[serde(skip)]
    pub workflow: Option<Arc<Workflow>>,
    /// If `None`, a child in the workflow's node group inherits a gate whose permits are held per execution.
    #[serde(skip)]
    pub gate: Option<Box<JobGate>>,
    /// The step is skipped unless this holds.
    #[serde(skip)]
    pub only_if: Option<Box<Condition>>,
    /// Whether a failure of the step counts as a success.
    #[serde(skip)]
    pub optional: bool,
    /// The secret params that the children receive, sorted and unique. `None` stands for all of them.
    #[serde(skip)]
    pub secrets: Option<Vec<String>>,
    /// The names of the only callers who may approve or reject the children. If empty, every caller may.
    #[serde(skip)]
    pub approvers: Vec<String>,
    /// The signal for which a step without a kind waits. Its payload becomes the step's result.
    #[serde(skip)]
    pub signal: Option<String>,
    /// Whether the children run at most once, even if the workflow's job does not.
    #[serde(skip)]
    pub at_most_once: bool,
}

/// The condition on its predecessors under which a step runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum When {
    #[default]
    Success,
    Failure,
    Always,
}

/// How many children a step has, how many may be active, and how many may fail.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct FanOut {
    pub children: Children,
    pub parallel: u32,
    /// [`FanOut::TOLERATE_ALL`] lets every child fail.
    pub tolerate: u32,
}

/// The source of a step's children.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Children {
    #[default]
    One,
    /// One for each item that the children of this step emitted.
    ItemsFrom(StepName),
    /// One for each item of the execution that returned the steps.
    EachItem,
    Shards(u32),
    /// As many as there are eligible TaskTrackers, and at least one.
    AutoShards,
    /// One pinned to each eligible TaskTracker.
    Broadcast,
    /// One for each scheduled time of a backfill.
    PlannedTimes(Arc<Vec<Timestamp>>),
}

/// A kind of job that returned steps may create.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct SpawnTarget {
    pub kind: Kind,
    /// `None` stands for the node group of the job or step that has the list.
    pub node_group: Option<NodeGroup>,
}

/// The input of one child of a fan-out.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Item {
    pub payload: Bytes,
    /// May be empty.
    pub key: String,
}

/// The position of a child job in its tree.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Parent {
    /// The run of the job that was submitted.
    pub root: RunId,
    /// The run that created the child.
    pub run: RunId,
    pub step: StepName,
    pub index: u32,
}

impl Default for FanOut {
    fn default() -> FanOut {
        FanOut { children: Children::One, parallel: limits::PARALLEL_DEFAULT, tolerate: 0 }
    }
}

impl FanOut {
    pub const TOLERATE_ALL: u32 = u32::MAX;

    pub fn of(children: Children) -> FanOut {
        FanOut { children, ..FanOut::default() }
    }
}

impl Item {
    /// The size of the payload and the key.
    pub fn bytes(&self) -> usize {
        self.payload.len() + self.key.len()
    }
}

impl Workflow {
    /// Returns the position of the step with this name.
    pub fn position(&self, name: &StepName) -> Option<usize> {
        self.steps.iter().position(|step| step.name == *name)
    }

    /// The position of the step that provides the workflow's result: the last listed one that runs on success.
    pub fn result_position(&self) -> Option<usize> {
        self.steps.iter().rposition(|step| step.when == When::Success)
    }

    /// Whether any step has the named one as a predecessor.
    pub fn has_successor(&self, name: &StepName) -> bool {
        self.steps.iter().flat_map(Step::predecessors).any(|before| before == name)
    }

    /// Whether any step, including nested ones, sets `only_if`, `optional` or `secrets`.
    pub fn uses_step_options(&self) -> bool {
        self.any_step(Step::has_options)
    }

    /// Whether any step, including nested ones, names its approvers.
    pub fn uses_approvers(&self) -> bool {
        self.any_step(|step| !step.approvers.is_empty())
    }

    /// Whether any step, including nested ones, sets `signal` or `at_most_once`.
    pub fn uses_signals_or_at_most_once(&self) -> bool {
        self.any_step(Step::has_signal_or_at_most_once)
    }

    /// Whether any step, including nested ones, sets `at_most_once`.
    pub fn has_at_most_once_step(&self) -> bool {
        self.any_step(|step| step.at_most_once)
    }

    fn any_step(&self, matches: fn(&Step) -> bool) -> bool {
        let mut steps = self.steps.iter();
        steps.any(|step| {
            matches(step) || step.workflow.as_ref().is_some_and(|nested| nested.any_step(matches))
        })
    }

    /// The number of nested levels of steps. It is 0 without steps.
    pub fn depth(&self) -> u32 {
        let of_step = |step: &Step| 1 + step.workflow.as_ref().map_or(0, |nested| nested.depth());
        self.steps.iter().map(of_step).max().unwrap_or(0)
    }

    /// The total size of the payloads, params, labels and scheduled times of all steps.
    pub fn bytes(&self) -> usize {
        self.steps.iter().map(Step::bytes).sum()
    }

    /// Returns all steps, including nested ones.
    pub fn all_steps(&self) -> Vec<&Step> {
        let nested = self.steps.iter().filter_map(|step| step.workflow.as_deref());
        self.steps.iter().chain(nested.flat_map(Workflow::all_steps)).collect()
    }

    /// Returns every node group and kind that the steps can execute or spawn, if the workflow's job is in `group`.
    pub fn targets(&self, group: &NodeGroup) -> BTreeSet<(NodeGroup, Kind)> {
        let mut targets = BTreeSet::new();
        for step in &self.steps {
            let group = step.node_group.as_ref().unwrap_or(group);
            targets.extend(step.kind.clone().map(|kind| (group.clone(), kind)));
            targets.extend(step.may_spawn.iter().map(|target| target.resolved(group)));
            targets.extend(step.workflow.iter().flat_map(|nested| nested.targets(group)));
        }
        targets
    }

    /// The number of steps, including nested ones.
    pub fn stored_steps(&self) -> usize {
        let nested = self.steps.iter().filter_map(|step| step.workflow.as_deref());
        self.steps.len() + nested.map(Workflow::stored_steps).sum::<usize>()
    }
}

impl Step {
    /// Creates a step that has no kind, one child and no predecessors.
    pub fn new(name: StepName) -> Step {
        Step {
            name,
            kind: None,
            node_group: None,
            content_type: None,
            payload: None,
            payload_from: None,
            params: BTreeMap::new(),
            priority: None,
            retry: RetryPolicy::default(),
            run_timeout: None,
            start_deadline: None,
            after: Vec::new(),
            when: When::default(),
            delay: None,
            approval: false,
            fan_out: FanOut::default(),
            labels: Labels::new(),
            sticky: false,
            may_spawn: Vec::new(),
            need_feedback: false,
            workflow: None,
            gate: None,
            only_if: None,
            optional: false,
            secrets: None,
            approvers: Vec::new(),
            signal: None,
            at_most_once: false,
        }
    }

    /// The steps that must end before this one is evaluated. A name can occur more than once.
    pub fn predecessors(&self) -> impl Iterator<Item = &StepName> {
        self.after.iter().chain(self.data_sources())
    }

    /// The predecessors whose items or result the step uses.
    #[doc(hidden)]
    pub fn data_sources(&self) -> impl Iterator<Item = &StepName> {
        self.items_from().into_iter().chain(&self.payload_from).chain(self.condition_source())
    }

    /// The step whose items this one fans out over.
    pub fn items_from(&self) -> Option<&StepName> {
        if let Children::ItemsFrom(source) = &self.fan_out.children { Some(source) } else { None }
    }

    fn condition_source(&self) -> Option<&StepName> {
        self.only_if.as_ref()?.source()
    }

    fn has_options(&self) -> bool {
        self.only_if.is_some() || self.optional || self.secrets.is_some()
    }

    fn has_signal_or_at_most_once(&self) -> bool {
        self.signal.is_some() || self.at_most_once
    }

    /// Whether the step has neither a kind nor nested steps.
    pub fn only_waits(&self) -> bool {
        self.kind.is_none() && self.workflow.is_none()
    }

    /// Whether the step executes nothing, although it has fields that only an execution would use.
    pub fn lacks_kind(&self) -> bool {
        let has_input = self.payload.is_some() || self.payload_from.is_some() || !self.params.is_empty();
        let has_settings = self.run_timeout.is_some() || !self.labels.is_empty() || !self.has_one_child();
        // The input of an approval describes what is to be approved.
        let awaits_caller = self.approval || self.signal.is_some();
        self.only_waits() && !awaits_caller && (has_input || has_settings && self.delay.is_none())
    }

    /// Whether both steps have the same condition, and take their payload and items from the same steps.
    pub fn has_sources_of(&self, other: &Step) -> bool {
        self.only_if == other.only_if
            && self.payload_from == other.payload_from
            && self.items_from() == other.items_from()
    }

    /// Whether the step gives this param to each of its children.
    #[doc(hidden)]
    pub fn is_param_of_children(&self, name: &str) -> bool {
        let is_position = name == SHARD_INDEX_PARAM || name == SHARD_TOTAL_PARAM;
        match self.fan_out.children {
            Children::One | Children::PlannedTimes(_) => false,
            Children::Shards(_) | Children::AutoShards | Children::Broadcast => is_position,
            Children::ItemsFrom(_) | Children::EachItem => is_position || name == ITEM_KEY_PARAM,
        }
    }

    pub fn has_one_child(&self) -> bool {
        self.fan_out.children == Children::One
    }

    fn bytes(&self) -> usize {
        let texts = self.params.iter().chain(&self.labels).map(|(name, value)| name.len() + value.len());
        let times = match &self.fan_out.children {
            Children::PlannedTimes(times) => times.len() * size_of::<Timestamp>(),
            _ => 0,
        };
        let nested = self.workflow.as_ref().map_or(0, |nested| nested.bytes());
        let names: usize =
            self.secrets.iter().flatten().chain(&self.approvers).chain(&self.signal).map(String::len).sum();
        let options = self.only_if.as_deref().map_or(0, Condition::bytes) + names;
        self.payload.as_ref().map_or(0, Bytes::len) + texts.sum::<usize>() + times + nested + options
    }
}

impl SpawnTarget {
    /// Returns the node group and kind, for a list that belongs to a job or step in `group`.
    pub fn resolved(&self, group: &NodeGroup) -> (NodeGroup, Kind) {
        (self.node_group.as_ref().unwrap_or(group).clone(), self.kind.clone())
    }
}

impl JobSpec {
    /// Whether the job's runs create children instead of being dispatched.
    pub fn is_workflow(&self) -> bool {
        self.extension.workflow.is_some() || self.extension.sharding.is_some()
    }

    /// Whether the job has steps, sharding, a route or a `may_spawn` list, all of which need feature level 9.
    pub fn uses_workflow_fields(&self) -> bool {
        self.is_workflow() || self.extension.route.is_some() || !self.extension.may_spawn.is_empty()
    }

    /// Whether the job or any of its steps, including nested ones, sets `at_most_once`.
    pub fn has_at_most_once_work(&self) -> bool {
        self.extension.at_most_once
            || self.extension.workflow.as_deref().is_some_and(Workflow::has_at_most_once_step)
    }

    /// Returns the job's steps. A sharded or broadcast job is a workflow with one step.
    pub fn definition(&self) -> Option<Arc<Workflow>> {
        let Some(sharding) = &self.extension.sharding else { return self.extension.workflow.clone() };
        let step = Step {
            kind: Some(self.kind.clone()),
            retry: self.retry,
            run_timeout: self.run_timeout,
            fan_out: FanOut::clone(sharding),
            // The children of a broadcast are pinned, so a key would have no effect on them.
            sticky: sharding.children != Children::Broadcast
                && self.extension.route.as_ref().is_some_and(|route| route.sticky_key.is_some()),
            ..Step::new(StepName::new(SHARDS_STEP).expect("the constant is a valid name"))
        };
        Some(Arc::new(Workflow { steps: vec![step], on_failure: OnFailure::Continue }))
    }

    /// The time limit of a whole run of this workflow. In all other jobs, `run_timeout` limits one execution.
    pub fn workflow_timeout(&self) -> Option<Millis> {
        self.run_timeout.filter(|_| self.extension.workflow.is_some())
    }

    /// Returns every node group and kind that the job's steps or its failure handler can execute, or that it may spawn.
    /// A token must be allowed to submit all of them.
    pub fn step_targets(&self) -> BTreeSet<(NodeGroup, Kind)> {
        let mut targets = self.spawn_targets();
        targets.extend(self.extension.failure_handler.clone().map(|kind| (self.node_group.clone(), kind)));
        targets
            .extend(self.extension.workflow.iter().flat_map(|workflow| workflow.targets(&self.node_group)));
        targets
    }

    /// Returns the node groups and kinds that steps returned by this job may use.
    pub fn spawn_targets(&self) -> BTreeSet<(NodeGroup, Kind)> {
        self.extension.may_spawn.iter().map(|target| target.resolved(&self.node_group)).collect()
    }
}
