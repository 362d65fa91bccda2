//! Converts steps, sharding, routes and items between their wire and domain forms.
//!
//! This module rejects only what the domain types cannot represent. `JobSpec::check` and `Workflow::check_returned`
//! check the rest. Fields at their defaults stay unset on the wire, so that a step shows only what its author chose.

use std::collections::BTreeSet;
use std::sync::Arc;

use raftsman_domain::extension::JobExtension;
use raftsman_domain::workflow::limits::{CHILDREN_MAX, DEPTH_MAX, PARALLEL_DEFAULT, PARALLEL_MAX, STEPS_MAX};
use raftsman_domain::workflow::{Comparison, Condition, Operand};
use raftsman_domain::{
    Children, ContentType, FanOut, FieldError, Item, Kind, NodeGroup, OnFailure, Parent, RetryPolicy, Route,
    SpawnTarget, Step, StepName, Timestamp, When, Workflow,
};

use super::convert::read_enum;
use super::gate::job_gate;
use super::job::{Violations, retry_policy};
use super::{duration, pb, read_timestamp, timestamp};

/// The value of `tolerate` that lets every child fail.
pub const TOLERATE_ALL: i32 = -1;
/// Conversion stops after this many violations, which bounds the size of the error.
const VIOLATIONS_MAX: usize = 32;

/// Returns whether the job sets a field that needs feature level 9.
pub fn uses_workflow_fields(job: &pb::Job) -> bool {
    !job.steps.is_empty()
        || job.on_failure != 0
        || job.sharding.is_some()
        || job.parallel.is_some()
        || job.tolerate != 0
        || !job.labels.is_empty()
        || !job.sticky_key.is_empty()
        || !job.may_spawn.is_empty()
}

/// Converts a list of steps without checking their dependencies. Returns `None` if the list is empty.
///
/// # Errors
/// One violation for each invalid field, with a path such as `steps[2].kind`.
pub fn workflow_from_pb(steps: Vec<pb::Step>, on_failure: i32) -> Result<Option<Workflow>, Vec<FieldError>> {
    check_size(&steps, 1, &mut 0).map_err(|problem| vec![FieldError::new("steps", problem)])?;
    let mut violations = Violations(Vec::new());
    let workflow = workflow(steps, on_failure, &mut violations);
    if violations.0.is_empty() { Ok(workflow) } else { Err(violations.0) }
}

/// Converts a failure policy to its wire form.
pub fn on_failure_to_pb(on_failure: OnFailure) -> pb::OnFailure {
    match on_failure {
        OnFailure::Continue => pb::OnFailure::Continue,
        OnFailure::Stop => pb::OnFailure::Stop,
    }
}

/// Returns the total size of the payloads of the steps, including nested ones.
pub fn step_payload_bytes(steps: &[pb::Step]) -> usize {
    let of_step = |step: &pb::Step| {
        step.payload.as_ref().map_or(0, |payload| payload.len()) + step_payload_bytes(&step.steps)
    };
    steps.iter().map(of_step).sum()
}

/// Removes the payloads of the steps, including nested ones.
pub fn omit_step_payloads(steps: &mut [pb::Step]) {
    for step in steps {
        step.payload = None;
        omit_step_payloads(&mut step.steps);
    }
}

/// Moves the fields of feature level 9 out of a submitted job.
pub(super) fn take_extension(job: &mut pb::Job, violations: &mut Violations) -> JobExtension {
    let workflow = workflow_from_pb(std::mem::take(&mut job.steps), job.on_failure).unwrap_or_else(|found| {
        violations.0.extend(found);
        None
    });
    let children = match job.sharding {
        Some(pb::job::Sharding::Shards(count)) => shards(count, violations),
        Some(pb::job::Sharding::AutoShards(true)) => Children::AutoShards,
        Some(pb::job::Sharding::Broadcast(true)) => Children::Broadcast,
        Some(pb::job::Sharding::AutoShards(false) | pb::job::Sharding::Broadcast(false)) | None => {
            Children::One
        }
    };
    let sharding = if children == Children::One {
        for (field, is_set) in [("parallel", job.parallel.is_some()), ("tolerate", job.tolerate != 0)] {
            if is_set {
                violations
                    .add(field, "applies only with shards or a broadcast; remove it, or set it on a step");
            }
        }
        None
    } else {
        Some(Box::new(fan_out(children, job.parallel, job.tolerate, violations)))
    };
    let sticky_key = Some(std::mem::take(&mut job.sticky_key)).filter(|key| !key.is_empty());
    JobExtension {
        workflow: workflow.map(Arc::new),
        sharding,
        route: Route { labels: std::mem::take(&mut job.labels), sticky_key, pin: None }.unless_empty(),
        may_spawn: spawn_targets(&job.may_spawn, violations),
        ..JobExtension::default()
    }
}

/// Returns a job that has only the fields of feature level 9. A pin and a parent are not part of the `Job` message.
pub(super) fn extension_to_pb(extension: &JobExtension) -> pb::Job {
    let (steps, on_failure) = steps_to_pb(extension.workflow.as_deref());
    let (sharding, route) = (extension.sharding.as_deref(), extension.route.as_deref());
    pb::Job {
        steps,
        on_failure,
        sharding: sharding.and_then(|sharding| match sharding.children {
            Children::Shards(count) => Some(pb::job::Sharding::Shards(signed(count))),
            Children::AutoShards => Some(pb::job::Sharding::AutoShards(true)),
            Children::Broadcast => Some(pb::job::Sharding::Broadcast(true)),
            Children::One | Children::ItemsFrom(_) | Children::EachItem | Children::PlannedTimes(_) => None,
        }),
        parallel: sharding.and_then(parallel_to_pb),
        tolerate: sharding.map_or(0, tolerate_to_pb),
        labels: route.map(|route| route.labels.clone()).unwrap_or_default(),
        sticky_key: route.and_then(|route| route.sticky_key.clone()).unwrap_or_default(),
        may_spawn: extension.may_spawn.iter().map(pb::SpawnTarget::from).collect(),
        ..pb::Job::default()
    }
}

/// Rejects too many steps or levels before any step is converted.
fn check_size(steps: &[pb::Step], depth: u32, count: &mut usize) -> Result<(), String> {
    *count += steps.len();
    if *count > STEPS_MAX {
        return Err(Workflow::too_many_steps());
    }
    if depth > DEPTH_MAX && !steps.is_empty() {
        return Err(Workflow::too_deep());
    }
    steps.iter().try_for_each(|step| check_size(&step.steps, depth + 1, count))
}

fn workflow(steps: Vec<pb::Step>, on_failure: i32, violations: &mut Violations) -> Option<Workflow> {
    let policy = read_enum::<pb::OnFailure>("on_failure", on_failure);
    let on_failure = match violations.unwrap_or_record(policy, || pb::OnFailure::Unspecified) {
        pb::OnFailure::Unspecified | pb::OnFailure::Continue => OnFailure::Continue,
        pb::OnFailure::Stop => OnFailure::Stop,
    };
    if steps.is_empty() {
        if on_failure == OnFailure::Stop {
            violations.add("on_failure", "applies only with steps; remove it or add steps");
        }
        return None;
    }
    let mut converted = Vec::with_capacity(steps.len());
    for (index, wire) in steps.into_iter().enumerate() {
        if violations.0.len() >= VIOLATIONS_MAX {
            break;
        }
        let mut own = Violations(Vec::new());
        converted.push(step(wire, &mut own));
        violations.0.extend(own.0.into_iter().map(|violation| violation.under(&format!("steps[{index}]"))));
    }
    Some(Workflow { steps: converted, on_failure })
}

fn step(wire: pb::Step, violations: &mut Violations) -> Step {
    let name = violations.unwrap_or_record(StepName::new(&wire.name), || {
        StepName::new("placeholder").expect("the placeholder is a valid name")
    });
    let after = wire.after.iter().enumerate().map(|(index, name)| {
        StepName::new(name).map_err(|violation| FieldError::new(format!("after[{index}]"), violation.problem))
    });
    let after = violations.unwrap_or_record(after.collect::<Result<Vec<_>, _>>(), Vec::new);
    let when = read_enum::<pb::When>("when", wire.when);
    let when = match violations.unwrap_or_record(when, || pb::When::Unspecified) {
        pb::When::Unspecified | pb::When::Success => When::Success,
        pb::When::Failure => When::Failure,
        pb::When::Always => When::Always,
    };
    let children = children(wire.fan_out, violations);
    Step {
        name,
        kind: optional_name("kind", &wire.kind, violations),
        node_group: optional_name("node_group", &wire.node_group, violations),
        content_type: optional_name::<ContentType>("content_type", &wire.content_type, violations),
        payload: wire.payload,
        payload_from: optional_name("payload_from", &wire.payload_from, violations),
        params: wire.params,
        priority: wire.priority,
        retry: wire.retry.map(|retry| retry_policy(retry, violations)).unwrap_or_default(),
        run_timeout: violations.parse_duration("run_timeout", wire.run_timeout),
        start_deadline: violations.parse_duration("start_deadline", wire.start_deadline),
        after,
        when,
        delay: violations.parse_duration("delay", wire.delay),
        approval: wire.approval,
        fan_out: fan_out(children, wire.parallel, wire.tolerate, violations),
        labels: wire.labels,
        sticky: wire.sticky,
        may_spawn: spawn_targets(&wire.may_spawn, violations),
        need_feedback: wire.need_feedback,
        workflow: workflow(wire.steps, wire.on_failure, violations).map(Arc::new),
        gate: wire.gate.and_then(|gate| job_gate(&gate, violations)),
        only_if: violations.unwrap_or_record(wire.only_if.map(condition).transpose(), || None).map(Box::new),
        optional: wire.optional.unwrap_or(false),
        secrets: wire.secrets.map(|secrets| BTreeSet::from_iter(secrets.names).into_iter().collect()),
        approvers: wire.approvers,
        signal: wire.signal,
        at_most_once: wire.at_most_once.unwrap_or(false),
    }
}

fn condition(wire: pb::StepCondition) -> Result<Condition, FieldError> {
    use pb::step_condition::Comparison::{Equals, NotEquals};
    use pb::step_condition::Operand::{Param, ResultOf};
    let operand = match wire.operand {
        Some(ResultOf(name)) => Operand::Result {
            step: StepName::new(&name)
                .map_err(|error| FieldError::new("only_if.result_of", error.problem))?,
            field: wire.field,
        },
        _ if !wire.field.is_empty() => {
            return Err(FieldError::new("only_if.field", "applies only with result_of; name a step there"));
        }
        Some(Param(name)) if !name.is_empty() => Operand::Param(name),
        Some(Param(_)) | None => {
            return Err(FieldError::new("only_if", "reads nothing; give param or result_of"));
        }
    };
    match wire.comparison {
        Some(Equals(value)) => Ok(Condition { operand, comparison: Comparison::Equals, value }),
        Some(NotEquals(value)) => Ok(Condition { operand, comparison: Comparison::NotEquals, value }),
        None => Err(FieldError::new("only_if", "has no value to compare with; give equals or not_equals")),
    }
}

fn optional_name<Name: std::str::FromStr<Err = FieldError>>(
    field: &'static str,
    text: &str,
    violations: &mut Violations,
) -> Option<Name> {
    if text.is_empty() {
        return None;
    }
    text.parse::<Name>().map_err(|violation| violations.add(field, violation.problem)).ok()
}

fn children(wire: Option<pb::step::FanOut>, violations: &mut Violations) -> Children {
    use pb::step::FanOut as Wire;
    match wire {
        Some(Wire::ItemsFrom(source)) => {
            optional_name("items_from", &source, violations).map_or(Children::One, Children::ItemsFrom)
        }
        Some(Wire::EachItem(true)) => Children::EachItem,
        Some(Wire::Shards(count)) => shards(count, violations),
        Some(Wire::AutoShards(true)) => Children::AutoShards,
        Some(Wire::Broadcast(true)) => Children::Broadcast,
        Some(Wire::PlannedTimes(_)) => {
            violations.add("planned_times", "is output only; start a backfill with `raftsman job backfill`");
            Children::One
        }
        Some(Wire::EachItem(false) | Wire::AutoShards(false) | Wire::Broadcast(false)) | None => {
            Children::One
        }
    }
}

fn shards(count: i32, violations: &mut Violations) -> Children {
    Children::Shards(u32::try_from(count).unwrap_or_else(|_| {
        violations.add("shards", format!("is {count}; must be between 1 and {CHILDREN_MAX}"));
        1
    }))
}

fn fan_out(children: Children, parallel: Option<i32>, tolerate: i32, violations: &mut Violations) -> FanOut {
    let parallel = parallel.map_or(PARALLEL_DEFAULT, |count| {
        u32::try_from(count).unwrap_or_else(|_| {
            violations.add("parallel", format!("is {count}; must be between 1 and {PARALLEL_MAX}"));
            PARALLEL_DEFAULT
        })
    });
    let tolerate = match u32::try_from(tolerate) {
        Ok(count) => count,
        Err(_) if tolerate == TOLERATE_ALL => FanOut::TOLERATE_ALL,
        Err(_) => {
            let problem = format!("is {tolerate}; must be between 0 and {CHILDREN_MAX}, or -1 for all");
            violations.add("tolerate", problem);
            0
        }
    };
    FanOut { children, parallel, tolerate }
}

/// Returns the targets sorted and without duplicates. Only the first invalid one is reported.
fn spawn_targets(wire: &[pb::SpawnTarget], violations: &mut Violations) -> Vec<SpawnTarget> {
    let parse = |target: &pb::SpawnTarget| -> Result<SpawnTarget, FieldError> {
        let node_group = Some(&target.node_group).filter(|group| !group.is_empty());
        Ok(SpawnTarget {
            kind: Kind::new(&target.kind)?,
            node_group: node_group.map(NodeGroup::new).transpose()?,
        })
    };
    let parsed: Result<BTreeSet<SpawnTarget>, FieldError> = wire
        .iter()
        .enumerate()
        .map(|(index, target)| {
            parse(target).map_err(|violation| violation.under(&format!("may_spawn[{index}]")))
        })
        .collect();
    violations.unwrap_or_record(parsed, BTreeSet::new).into_iter().collect()
}

impl From<&Step> for pb::Step {
    fn from(step: &Step) -> pb::Step {
        use pb::step::FanOut as Wire;
        let (steps, on_failure) = steps_to_pb(step.workflow.as_deref());
        let when = match step.when {
            When::Success => pb::When::Unspecified,
            When::Failure => pb::When::Failure,
            When::Always => pb::When::Always,
        };
        pb::Step {
            name: step.name.to_string(),
            kind: text_or_empty(step.kind.as_ref()),
            node_group: text_or_empty(step.node_group.as_ref()),
            content_type: text_or_empty(step.content_type.as_ref()),
            payload: step.payload.clone(),
            payload_from: text_or_empty(step.payload_from.as_ref()),
            params: step.params.clone(),
            priority: step.priority,
            retry: (step.retry != RetryPolicy::default()).then(|| step.retry.into()),
            run_timeout: step.run_timeout.map(duration),
            start_deadline: step.start_deadline.map(duration),
            after: step.after.iter().map(ToString::to_string).collect(),
            when: when.into(),
            delay: step.delay.map(duration),
            approval: step.approval,
            fan_out: match &step.fan_out.children {
                Children::One => None,
                Children::ItemsFrom(source) => Some(Wire::ItemsFrom(source.to_string())),
                Children::EachItem => Some(Wire::EachItem(true)),
                Children::Shards(count) => Some(Wire::Shards(signed(*count))),
                Children::AutoShards => Some(Wire::AutoShards(true)),
                Children::Broadcast => Some(Wire::Broadcast(true)),
                Children::PlannedTimes(times) => Some(Wire::PlannedTimes(times.as_slice().into())),
            },
            parallel: parallel_to_pb(&step.fan_out),
            tolerate: tolerate_to_pb(&step.fan_out),
            labels: step.labels.clone(),
            sticky: step.sticky,
            may_spawn: step.may_spawn.iter().map(pb::SpawnTarget::from).collect(),
            need_feedback: step.need_feedback,
            steps,
            on_failure,
            gate: step.gate.as_deref().map(pb::JobGate::from),
            only_if: step.only_if.as_deref().map(pb::StepCondition::from),
            optional: step.optional.then_some(true),
            secrets: step.secrets.clone().map(|names| pb::StepSecrets { names }),
            approvers: step.approvers.clone(),
            signal: step.signal.clone(),
            at_most_once: step.at_most_once.then_some(true),
        }
    }
}

impl pb::ApprovalDecision {
    /// Returns a phrase such as `approved by ann at 2026-01-05T10:00:00Z: the totals match`.
    #[doc(hidden)]
    pub fn describe(&self) -> String {
        let part = |prefix: &str, text: &str| {
            if text.is_empty() { String::new() } else { format!("{prefix}{text}") }
        };
        let verdict = if self.approved { "approved" } else { "rejected" };
        let time = text_or_empty(self.time.and_then(|at| read_timestamp(at).ok()).as_ref());
        [verdict, &part(" by ", &self.by), &part(" at ", &time), &part(": ", &self.reason)].concat()
    }
}

impl From<&Condition> for pb::StepCondition {
    fn from(condition: &Condition) -> pb::StepCondition {
        use pb::step_condition::Comparison::{Equals, NotEquals};
        use pb::step_condition::Operand::{Param, ResultOf};
        let (operand, field) = match &condition.operand {
            Operand::Param(name) => (Param(name.clone()), String::new()),
            Operand::Result { step, field } => (ResultOf(step.to_string()), field.clone()),
        };
        let comparison = match condition.comparison {
            Comparison::Equals => Equals(condition.value.clone()),
            Comparison::NotEquals => NotEquals(condition.value.clone()),
        };
        pb::StepCondition { operand: Some(operand), field, comparison: Some(comparison) }
    }
}

/// Returns the fields `steps` and `on_failure`.
fn steps_to_pb(workflow: Option<&Workflow>) -> (Vec<pb::Step>, i32) {
    let Some(workflow) = workflow else { return (Vec::new(), 0) };
    let on_failure = match workflow.on_failure {
        OnFailure::Continue => pb::OnFailure::Unspecified,
        OnFailure::Stop => pb::OnFailure::Stop,
    };
    (workflow.steps.iter().map(pb::Step::from).collect(), on_failure.into())
}

fn parallel_to_pb(fan_out: &FanOut) -> Option<i32> {
    (fan_out.parallel != PARALLEL_DEFAULT).then_some(signed(fan_out.parallel))
}

fn tolerate_to_pb(fan_out: &FanOut) -> i32 {
    if fan_out.tolerate == FanOut::TOLERATE_ALL { TOLERATE_ALL } else { signed(fan_out.tolerate) }
}

fn signed(count: u32) -> i32 {
    i32::try_from(count).unwrap_or(i32::MAX)
}

fn text_or_empty<Name: ToString>(name: Option<&Name>) -> String {
    name.map(ToString::to_string).unwrap_or_default()
}

impl From<&SpawnTarget> for pb::SpawnTarget {
    fn from(target: &SpawnTarget) -> pb::SpawnTarget {
        pb::SpawnTarget {
            kind: target.kind.to_string(),
            node_group: text_or_empty(target.node_group.as_ref()),
        }
    }
}

impl From<&Parent> for pb::Parent {
    fn from(parent: &Parent) -> pb::Parent {
        pb::Parent {
            root_run_id: parent.root.to_string(),
            run_id: parent.run.to_string(),
            step: parent.step.to_string(),
            index: parent.index,
        }
    }
}

impl From<&[Timestamp]> for pb::PlannedTimes {
    fn from(times: &[Timestamp]) -> pb::PlannedTimes {
        pb::PlannedTimes {
            count: u32::try_from(times.len()).unwrap_or(u32::MAX),
            first_time: times.first().copied().map(timestamp),
            last_time: times.last().copied().map(timestamp),
        }
    }
}

impl From<pb::Item> for Item {
    fn from(item: pb::Item) -> Item {
        Item { payload: item.payload, key: item.key }
    }
}

impl From<Item> for pb::Item {
    fn from(item: Item) -> pb::Item {
        pb::Item { payload: item.payload, key: item.key }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use raftsman_domain::Millis;

    use super::*;
    use crate::parse_job;

    fn named(name: &str) -> pb::Step {
        pb::Step { name: name.into(), kind: "k".into(), ..Default::default() }
    }

    fn job(steps: Vec<pb::Step>) -> pb::Job {
        pb::Job { task_id: "t".into(), node_group: "g".into(), steps, ..Default::default() }
    }

    fn invalid_fields(job: pb::Job) -> Vec<String> {
        parse_job(job, Timestamp::ZERO)
            .unwrap_err()
            .into_iter()
            .map(|error| error.field.into_owned())
            .collect()
    }

    #[test]
    fn steps_round_trip_and_the_kind_has_a_default() {
        let each = pb::Step {
            node_group: "other".into(),
            content_type: "text/plain".into(),
            params: [("a".to_owned(), "b".to_owned())].into(),
            priority: Some(0),
            retry: Some(RetryPolicy { retries_max: 2, ..RetryPolicy::default() }.into()),
            run_timeout: Some(duration(Millis::new(1500))),
            start_deadline: Some(duration(Millis::new(2500))),
            delay: Some(duration(Millis::new(3500))),
            approval: true,
            approvers: vec!["ann@example.com".into()],
            fan_out: Some(pb::step::FanOut::ItemsFrom("list".into())),
            parallel: Some(3),
            tolerate: TOLERATE_ALL,
            labels: [("gpu".to_owned(), "a100".to_owned())].into(),
            sticky: true,
            may_spawn: vec![pb::SpawnTarget { kind: "more".into(), node_group: "g".into() }],
            ..named("each")
        };
        let nested = pb::Step {
            kind: String::new(),
            payload_from: "list".into(),
            only_if: Some(pb::StepCondition {
                operand: Some(pb::step_condition::Operand::ResultOf("list".into())),
                field: "a.b".into(),
                comparison: Some(pb::step_condition::Comparison::NotEquals(String::new())),
            }),
            optional: Some(true),
            secrets: Some(pb::StepSecrets::default()),
            after: vec!["each".into()],
            when: pb::When::Always.into(),
            steps: vec![pb::Step { payload: Some(Bytes::from_static(b"abc")), ..named("inner") }],
            on_failure: pb::OnFailure::Stop.into(),
            ..named("nested")
        };
        let mut steps = vec![pb::Step { payload: Some(Bytes::new()), ..named("list") }, each, nested];
        let spec = parse_job(job(steps.clone()), Timestamp::ZERO).unwrap();
        assert_eq!(spec.kind.as_str(), "workflow");
        assert_eq!(pb::Job::from(spec).steps, steps);
        assert_eq!(step_payload_bytes(&steps), 3);
        omit_step_payloads(&mut steps);
        assert_eq!(step_payload_bytes(&steps), 0);
    }

    #[test]
    fn sharding_and_routes_round_trip() {
        use pb::job::Sharding::{AutoShards, Broadcast, Shards};
        for sharding in [Shards(4), AutoShards(true), Broadcast(true)] {
            let wire = pb::Job {
                kind: "k".into(),
                sharding: Some(sharding),
                parallel: Some(2),
                tolerate: 1,
                labels: [("gpu".to_owned(), "a100".to_owned())].into(),
                sticky_key: "acme".into(),
                may_spawn: vec![pb::SpawnTarget { kind: "more".into(), node_group: String::new() }],
                ..job(Vec::new())
            };
            let spec = parse_job(wire, Timestamp::ZERO).unwrap();
            let back = pb::Job::from(spec.clone());
            assert_eq!((back.sharding, back.parallel, back.tolerate), (Some(sharding), Some(2), 1));
            assert_eq!((back.labels.len(), back.sticky_key.as_str(), back.may_spawn.len()), (1, "acme", 1));
            assert_eq!(parse_job(back, Timestamp::ZERO), Ok(spec));
        }
        let plain = parse_job(pb::Job { kind: "k".into(), ..job(Vec::new()) }, Timestamp::ZERO).unwrap();
        assert!(!uses_workflow_fields(&plain.into()));
    }

    #[test]
    fn violations_name_their_step() {
        let fan_out = Some(pb::step::FanOut::PlannedTimes(pb::PlannedTimes::default()));
        let outer = pb::Step { steps: vec![pb::Step { when: 9, ..named("inner") }], ..named("outer") };
        let steps = vec![pb::Step { fan_out, tolerate: -2, ..named("a") }, outer];
        assert_eq!(
            invalid_fields(pb::Job { parallel: Some(2), ..job(steps) }),
            ["steps[0].planned_times", "steps[0].tolerate", "steps[1].steps[0].when", "parallel"]
        );
        let backoff = Some(pb::retry_policy::Backoff::Fixed(duration(Millis::from_secs(1 << 30))));
        let step = pb::Step { retry: Some(pb::RetryPolicy { retries_max: 1, backoff }), ..named("a") };
        assert_eq!(invalid_fields(job(vec![step])), ["steps[0].retry.fixed"]);
    }

    #[test]
    fn oversized_input_gives_one_violation() {
        let nested = |levels: u32| {
            (0..levels)
                .fold(Vec::new(), |steps, _| vec![pb::Step { name: "a".into(), steps, ..Default::default() }])
        };
        assert!(parse_job(job(nested(DEPTH_MAX)), Timestamp::ZERO).is_ok());
        assert_eq!(invalid_fields(job(nested(DEPTH_MAX + 1))), ["steps"]);
        assert_eq!(invalid_fields(job(vec![pb::Step::default(); STEPS_MAX + 1])), ["steps"]);
    }
}
