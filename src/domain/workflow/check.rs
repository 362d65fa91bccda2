//! Validates workflows before they are stored.
//!
//! The engine trusts these checks. If a job passes them, so does every child that its steps create.

use std::collections::{BTreeMap, BTreeSet};

use super::limits::{
    APPROVER_BYTES_MAX, APPROVERS_MAX, BACKFILL_TIMES_MAX, CHILDREN_MAX, DEFINITION_BYTES_MAX, DEPTH_MAX,
    KEY_BYTES_MAX, PARALLEL_DEFAULT, PARALLEL_MAX, SPAWN_TARGETS_MAX, STEPS_MAX,
};
use super::{
    Children, FanOut, ITEM_KEY_PARAM, SHARD_INDEX_PARAM, SHARD_TOTAL_PARAM, SpawnTarget, Step, Workflow,
    graph,
};
use crate::checkpoint::{self, limits::WAIT_MAX};
use crate::limits::{PARAMS_BYTES_MAX, PARAMS_MAX, PAYLOAD_BYTES_MAX, SPAN_MS_MAX};
use crate::{FieldError, JobSpec, Millis, NodeGroup, Route};

/// Checking stops after this many errors, which bounds the work and the size of the message.
pub(super) const ERRORS_MAX: usize = 32;
/// The longest value of `shard.index` and `shard.total`.
const SHARD_DIGITS_MAX: usize = CHILDREN_MAX.ilog10() as usize + 1;

impl JobSpec {
    /// Checks the steps, the sharding, the route and `may_spawn`.
    pub(crate) fn check_workflow_fields(&self, errors: &mut Vec<FieldError>) {
        if let Some(route) = &self.extension.route {
            errors.extend(route.check());
        }
        errors.extend(spawn_targets_error(&self.extension.may_spawn));
        if let Some(sharding) = &self.extension.sharding {
            self.check_sharding(sharding, errors);
        }
        let Some(workflow) = &self.extension.workflow else { return };
        if self.retry.retries_max > 0 {
            errors
                .push(FieldError::new("retry", "is not allowed on a workflow; set it on the steps instead"));
        }
        let mut inherited = Inherited::from_job(self);
        // A child lacks a sticky key if its item had none, although its step was valid.
        inherited.has_sticky_key |= self.extension.parent.is_some();
        errors.extend(workflow.errors(&inherited, Origin::Submitted));
    }

    fn check_sharding(&self, sharding: &FanOut, errors: &mut Vec<FieldError>) {
        let field = match sharding.children {
            Children::Shards(_) => "shards",
            Children::AutoShards => "auto_shards",
            Children::Broadcast => "broadcast",
            Children::One | Children::ItemsFrom(_) | Children::EachItem | Children::PlannedTimes(_) => {
                errors.push(FieldError::new("sharding", "must be shards, auto_shards or broadcast"));
                return;
            }
        };
        if self.extension.workflow.is_some() {
            errors.push(FieldError::new(field, "cannot be combined with steps; set it on a step instead"));
        }
        check_fan_out(sharding, errors);
        let mut inherited = Inherited::from_job(self);
        inherited.add_engine_params(&sharding.children);
        errors.extend(inherited.params_error());
    }
}

impl Workflow {
    /// Validates the steps that an execution of `job` returned.
    ///
    /// # Errors
    /// Returns one error for each invalid field, and for each kind or node group that `may_spawn` does not allow.
    pub fn check_returned(&self, job: &JobSpec) -> Result<(), Vec<FieldError>> {
        let mut errors = self.errors(&Inherited::from_job(job), Origin::Returned);
        if errors.is_empty() {
            let problems = self.spawn_problems(job).into_iter().take(ERRORS_MAX);
            errors.extend(problems.map(|problem| FieldError::new("steps", problem)));
        }
        if errors.is_empty() { Ok(()) } else { Err(errors) }
    }

    /// Describes a workflow with more than [`STEPS_MAX`] steps.
    pub fn too_many_steps() -> String {
        format!(
            "has more than {STEPS_MAX} steps, including nested ones; use items or shards for steps that are alike"
        )
    }

    /// Describes a workflow with more than [`DEPTH_MAX`] levels.
    pub fn too_deep() -> String {
        format!("are nested more than {DEPTH_MAX} levels deep; move some steps to a higher level")
    }

    fn spawn_problems(&self, job: &JobSpec) -> Vec<String> {
        let allowed = job.spawn_targets();
        if allowed.is_empty() {
            return vec![
                "cannot be returned, because the job's may_spawn is empty; list the kinds of the steps there"
                    .into(),
            ];
        }
        let targets = self.targets(&job.node_group);
        let foreign_targets = targets.difference(&allowed).map(|(group, kind)| {
            format!("use kind {kind} in node group {group}, which the job may not spawn; add it to may_spawn")
        });
        // A step without a kind has no target, but it still creates jobs in its node group.
        let known: BTreeSet<&NodeGroup> =
            allowed.iter().chain(&targets).map(|(group, _)| group).chain([&job.node_group]).collect();
        let named: BTreeSet<&NodeGroup> =
            self.all_steps().into_iter().filter_map(|step| step.node_group.as_ref()).collect();
        let foreign_groups = named.difference(&known).map(|group| {
            format!("use node group {group}, in which the job may not spawn; add it to may_spawn")
        });
        foreign_targets.chain(foreign_groups).collect()
    }

    fn errors(&self, inherited: &Inherited<'_>, origin: Origin) -> Vec<FieldError> {
        let backfill = match self.steps.as_slice() {
            [only] if origin == Origin::Submitted => {
                Some(only).filter(|step| matches!(step.fan_out.children, Children::PlannedTimes(_)))
            }
            _ => None,
        };
        // The step of a backfill is a copy of a job, which may itself be as large as the limits allow.
        let (counted, depth, origin) = match backfill {
            Some(step) => (step.workflow.as_deref(), 2, Origin::Backfill),
            None => (Some(self), 1, origin),
        };
        if let Some(problem) = counted.and_then(|workflow| workflow.size_problem(depth)) {
            return vec![FieldError::new("steps", problem)];
        }
        let mut errors = self.step_errors(inherited, origin);
        errors.truncate(ERRORS_MAX);
        errors
    }

    fn size_problem(&self, depth: u32) -> Option<String> {
        self.count_steps(depth, &mut 0).err().or_else(|| {
            let bytes = self.bytes();
            (bytes > DEFINITION_BYTES_MAX).then(|| {
                format!(
                    "have {bytes} bytes of payloads, params and labels; at most {DEFINITION_BYTES_MAX} are allowed, \
                     so pass references to large data"
                )
            })
        })
    }

    /// Stops at the first exceeded limit, so that all later recursion is bounded.
    fn count_steps(&self, depth: u32, count: &mut usize) -> Result<(), String> {
        *count += self.steps.len();
        if *count > STEPS_MAX {
            return Err(Workflow::too_many_steps());
        }
        if depth > DEPTH_MAX && !self.steps.is_empty() {
            return Err(Workflow::too_deep());
        }
        let mut nested = self.steps.iter().filter_map(|step| step.workflow.as_deref());
        nested.try_for_each(|workflow| workflow.count_steps(depth + 1, count))
    }

    fn step_errors(&self, inherited: &Inherited<'_>, origin: Origin) -> Vec<FieldError> {
        let mut errors = Vec::new();
        for (index, step) in self.steps.iter().enumerate() {
            if errors.len() >= ERRORS_MAX {
                return errors;
            }
            let found = step.errors(inherited, origin).into_iter();
            errors.extend(found.map(|error| error.under(&format!("steps[{index}]"))));
        }
        graph::check(self, &mut errors);
        errors
    }
}

/// Where a list of steps comes from, which decides the fan-outs that it may use.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Origin {
    Submitted,
    Returned,
    Backfill,
    Nested,
}

/// The properties of a workflow's job that its steps inherit.
#[derive(Clone)]
struct Inherited<'a> {
    /// The largest size of each param's value.
    params: BTreeMap<&'a str, usize>,
    secret_params: &'a BTreeMap<String, String>,
    has_sticky_key: bool,
    has_submit_node_group: bool,
    at_most_once: bool,
}

impl<'a> Inherited<'a> {
    fn from_job(job: &'a JobSpec) -> Inherited<'a> {
        Inherited {
            params: job.params.iter().map(|(name, value)| (name.as_str(), value.len())).collect(),
            secret_params: job.secret_params.reveal(),
            has_sticky_key: job.extension.route.as_ref().is_some_and(|route| route.sticky_key.is_some()),
            has_submit_node_group: job.submit_node_group.is_some(),
            at_most_once: job.extension.at_most_once,
        }
    }

    /// Returns the properties of the step's children.
    fn passed_to(&self, step: &'a Step) -> Inherited<'a> {
        let mut child = self.clone();
        child.params.extend(step.params.iter().map(|(name, value)| (name.as_str(), value.len())));
        child.add_engine_params(&step.fan_out.children);
        child.has_sticky_key = step.sticky;
        child.at_most_once |= step.at_most_once;
        child
    }

    fn add_engine_params(&mut self, children: &Children) {
        if !matches!(children, Children::One | Children::PlannedTimes(_)) {
            self.params
                .extend([(SHARD_INDEX_PARAM, SHARD_DIGITS_MAX), (SHARD_TOTAL_PARAM, SHARD_DIGITS_MAX)]);
        }
        if has_items(children) {
            self.params.insert(ITEM_KEY_PARAM, KEY_BYTES_MAX);
        }
    }

    fn params_error(&self) -> Option<FieldError> {
        let secret_bytes = self.secret_params.iter().map(|(name, value)| name.len() + value.len());
        let bytes: usize =
            self.params.iter().map(|(name, bytes)| name.len() + bytes).chain(secret_bytes).sum();
        let count = self.params.len() + self.secret_params.len();
        // The size is not shown, because it would reveal the length of the secret values.
        let excess = match (count > PARAMS_MAX, bytes > PARAMS_BYTES_MAX) {
            (true, _) => format!("{PARAMS_MAX} params"),
            (false, true) => format!("{PARAMS_BYTES_MAX} bytes of params"),
            (false, false) => return None,
        };
        let problem = format!(
            "would give a child more than {excess}, including inherited ones and those of a fan-out; remove some"
        );
        Some(FieldError::new("params", problem))
    }
}

impl Step {
    fn errors<'a>(&'a self, inherited: &Inherited<'a>, origin: Origin) -> Vec<FieldError> {
        let mut errors = self.combination_errors(inherited, origin);
        errors.extend(self.gate_errors());
        errors.extend(approvers_error(&self.approvers));
        errors.extend(self.signal_error());
        errors.extend(self.only_if.as_ref().and_then(|condition| condition.error()));
        if let Some(names) = self.secrets.as_ref().filter(|names| names.len() > PARAMS_MAX) {
            let problem = format!("has {} names; at most {PARAMS_MAX} are allowed", names.len());
            errors.push(FieldError::new("secrets", problem));
        }
        let is_allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
        if let Some(c) = self.name.as_str().chars().find(|c| !is_allowed(*c)) {
            let problem = format!("contains {c:?}; use only ASCII letters, digits, `-`, `_` and `.`");
            errors.push(FieldError::new("name", problem));
        }
        if let Some(payload) = self.payload.as_ref().filter(|payload| payload.len() > PAYLOAD_BYTES_MAX) {
            let problem = format!("has {} bytes; at most {PAYLOAD_BYTES_MAX} are allowed", payload.len());
            errors.push(FieldError::new("payload", problem));
        }
        let durations = [
            ("run_timeout", self.run_timeout, 1),
            ("start_deadline", self.start_deadline, 1),
            ("delay", self.delay, 0),
        ];
        for (field, value, min) in durations {
            if let Some(value) = value.filter(|value| !(min..=SPAN_MS_MAX).contains(&value.get())) {
                let problem = format!("is {value}; must be between {} and ten years", Millis::new(min));
                errors.push(FieldError::new(field, problem));
            }
        }
        errors.extend(self.retry.check().err().into_iter().flatten().map(|error| error.under("retry")));
        check_fan_out(&self.fan_out, &mut errors);
        errors.extend(Route::check_labels(&self.labels, Route::REQUIRED_LABELS_MAX).err());
        errors.extend(spawn_targets_error(&self.may_spawn));
        let child = inherited.passed_to(self);
        match (child.params_error(), &self.workflow) {
            (Some(error), _) => errors.push(error),
            (None, Some(nested)) => errors.extend(nested.step_errors(&child, Origin::Nested)),
            (None, None) => {}
        }
        errors
    }

    fn signal_error(&self) -> Option<FieldError> {
        if let Some(problem) = checkpoint::name_problem(self.signal.as_ref()?) {
            return Some(FieldError::new("signal", problem));
        }
        let timeout = self.run_timeout.filter(|timeout| *timeout > WAIT_MAX)?;
        let problem = format!("is {timeout}; a step can wait at most {WAIT_MAX} for a signal");
        Some(FieldError::new("run_timeout", problem))
    }

    /// Finds the fields that contradict each other, or that need something which the workflow lacks.
    fn combination_errors(&self, inherited: &Inherited<'_>, origin: Origin) -> Vec<FieldError> {
        let children = &self.fan_out.children;
        let rules = [
            (
                self.kind.is_some() && self.workflow.is_some(),
                "kind",
                "cannot be combined with nested steps; set it on those steps instead",
            ),
            (
                self.retry.retries_max > 0 && self.kind.is_none(),
                "retry",
                "applies only to a step with a kind; remove it, or set it on the steps that execute something",
            ),
            (
                self.payload_from.is_some() && self.payload.is_some(),
                "payload_from",
                "cannot be combined with payload; give only one of them",
            ),
            (
                self.payload_from.is_some() && has_items(children),
                "payload_from",
                "cannot be combined with items, which are the payloads; use `after` and read the result as an input",
            ),
            (
                *children == Children::EachItem && origin != Origin::Returned,
                "each_item",
                "applies only to the top level of steps that an execution returns; use items_from",
            ),
            (
                matches!(children, Children::PlannedTimes(_)) && origin != Origin::Backfill,
                "planned_times",
                "applies only to the single step of a backfill; remove it",
            ),
            (
                self.sticky && !inherited.has_sticky_key && !has_items(children),
                "sticky",
                "has no key; use it with items, or give the job a sticky_key and make the enclosing steps sticky",
            ),
            (
                !self.approvers.is_empty() && !self.approval,
                "approvers",
                "applies only to a step that needs an approval; set approval too",
            ),
            (
                self.signal.is_some() && !self.only_waits(),
                "signal",
                "cannot be combined with a kind or nested steps; wait for the signal in a step of its own",
            ),
            (
                self.signal.is_some() && self.approval,
                "signal",
                "cannot be combined with approval; use one step for each",
            ),
            (
                self.signal.is_some() && self.gate.is_some(),
                "signal",
                "cannot be combined with a gate, because the step executes nothing; give the gate to its workflow",
            ),
            (
                self.at_most_once && self.only_waits(),
                "at_most_once",
                "applies only to a step with a kind or nested steps; remove it",
            ),
            (
                self.retry.retries_max > 0 && (self.at_most_once || inherited.at_most_once),
                "retry",
                "cannot be combined with at_most_once, which this step sets or inherits; remove one of the two",
            ),
            (
                self.need_feedback && !inherited.has_submit_node_group,
                "need_feedback",
                "requires the job's submit_node_group; name the JobClient group that receives the feedback",
            ),
        ];
        let broken = rules.into_iter().filter(|(is_broken, ..)| *is_broken);
        broken.map(|(_, field, problem)| FieldError::new(field, problem)).collect()
    }
}

fn has_items(children: &Children) -> bool {
    matches!(children, Children::ItemsFrom(_) | Children::EachItem)
}

fn check_fan_out(fan_out: &FanOut, errors: &mut Vec<FieldError>) {
    const NEEDS_FAN_OUT: &str = "applies only with items, shards or a broadcast; remove it";
    let FanOut { children, parallel, tolerate } = fan_out;
    let mut add = |field: &'static str, problem: String| errors.push(FieldError::new(field, problem));
    match children {
        Children::Shards(count) if !(1..=CHILDREN_MAX).contains(count) => {
            add("shards", format!("is {count}; must be between 1 and {CHILDREN_MAX}"));
        }
        Children::PlannedTimes(times) if !(1..=BACKFILL_TIMES_MAX).contains(&times.len()) => {
            add("planned_times", format!("has {} times; must have 1 to {BACKFILL_TIMES_MAX}", times.len()));
        }
        _ => {}
    }
    if *children == Children::One && *parallel != PARALLEL_DEFAULT {
        add("parallel", NEEDS_FAN_OUT.into());
    } else if !(1..=PARALLEL_MAX).contains(parallel) {
        add("parallel", format!("is {parallel}; must be between 1 and {PARALLEL_MAX}"));
    }
    if *children == Children::One && *tolerate != 0 {
        add("tolerate", NEEDS_FAN_OUT.into());
    } else if *tolerate > CHILDREN_MAX && *tolerate != FanOut::TOLERATE_ALL {
        add("tolerate", format!("is {tolerate}; must be between 0 and {CHILDREN_MAX}, or -1 for all"));
    }
}

fn approvers_error(names: &[String]) -> Option<FieldError> {
    if names.len() > APPROVERS_MAX {
        let problem = format!("has {} names; at most {APPROVERS_MAX} are allowed", names.len());
        return Some(FieldError::new("approvers", problem));
    }
    let is_valid =
        |name: &String| (1..=APPROVER_BYTES_MAX).contains(&name.len()) && !name.chars().any(char::is_control);
    let index = names.iter().position(|name| !is_valid(name))?;
    let problem = format!("is not a name; give 1 to {APPROVER_BYTES_MAX} bytes of printable text");
    Some(FieldError::new(format!("approvers[{index}]"), problem))
}

fn spawn_targets_error(targets: &[SpawnTarget]) -> Option<FieldError> {
    (targets.len() > SPAWN_TARGETS_MAX).then(|| {
        let problem = format!("has {} entries; at most {SPAWN_TARGETS_MAX} are allowed", targets.len());
        FieldError::new("may_spawn", problem)
    })
}
