//! Converts the commands and fields of feature level 9 to the JSON of the log export.
//!
//! The payloads of steps and items are replaced by their sizes.

use raftsman_domain::workflow::{Comparison, Condition, Operand};
use raftsman_domain::{
    Children, FanOut, Item, Millis, OnFailure, Parent, Route, SpawnTarget, Step, When, Workflow,
};
use raftsman_state_machine::schema::workflow::Emit;
use serde_json::{Value, json};

use super::log_entry_json::{backoff, execution, text};
use super::log_gate_json::job_gate;

pub(super) fn emit(emit: &Emit) -> Value {
    let item = |item: &Item| json!({"key": item.key, "payload": {"bytes": item.payload.len()}});
    let items: Vec<Value> = emit.items.iter().map(item).collect();
    json!({"emit": {
        "execution": execution(emit.execution), "first": emit.first, "items": items,
        "workflow": emit.steps.as_deref().map(workflow),
    }})
}

pub(super) fn parent(parent: &Parent) -> Value {
    json!({"root": text(parent.root), "run": text(parent.run), "step": parent.step, "index": parent.index})
}

pub(super) fn workflow(workflow: &Workflow) -> Value {
    let on_failure = match workflow.on_failure {
        OnFailure::Continue => "continue",
        OnFailure::Stop => "stop",
    };
    let steps: Vec<Value> = workflow.steps.iter().map(step).collect();
    json!({"steps": steps, "on_failure": on_failure})
}

fn step(step: &Step) -> Value {
    let when = match step.when {
        When::Success => "success",
        When::Failure => "failure",
        When::Always => "always",
    };
    let payload = step.payload.as_ref().map(|payload| json!({"bytes": payload.len()}));
    let mut fields = json!({
        "name": step.name, "kind": step.kind, "node_group": step.node_group,
        "content_type": step.content_type, "payload": payload, "payload_from": step.payload_from,
        "params": step.params, "priority": step.priority,
        "max_retries": step.retry.retries_max, "backoff": backoff(step.retry.backoff),
        "run_timeout_ms": step.run_timeout.map(Millis::get),
        "start_deadline_ms": step.start_deadline.map(Millis::get),
        "after": step.after, "when": when, "delay_ms": step.delay.map(Millis::get), "approval": step.approval,
        "fan_out": fan_out(&step.fan_out), "labels": step.labels, "sticky": step.sticky,
        "may_spawn": spawn_targets(&step.may_spawn), "need_feedback": step.need_feedback,
        "workflow": step.workflow.as_deref().map(workflow),
    });
    if let Some(gate) = &step.gate {
        fields["gate"] = job_gate(gate);
    }
    if let Some(only_if) = &step.only_if {
        fields["only_if"] = condition(only_if);
    }
    if step.optional {
        fields["optional"] = json!(true);
    }
    if let Some(names) = &step.secrets {
        fields["secrets"] = json!(names);
    }
    if !step.approvers.is_empty() {
        fields["approvers"] = json!(step.approvers);
    }
    if let Some(signal) = &step.signal {
        fields["signal"] = json!(signal);
    }
    if step.at_most_once {
        fields["at_most_once"] = json!(true);
    }
    fields
}

fn condition(condition: &Condition) -> Value {
    let mut fields = match &condition.operand {
        Operand::Param(name) => json!({"param": name}),
        Operand::Result { step, field } => json!({"result_of": step, "field": field}),
    };
    let comparison = match condition.comparison {
        Comparison::Equals => "equals",
        Comparison::NotEquals => "not_equals",
    };
    fields[comparison] = json!(condition.value);
    fields
}

pub(super) fn fan_out(fan_out: &FanOut) -> Value {
    let children = match &fan_out.children {
        Children::One => json!("one"),
        Children::ItemsFrom(source) => json!({"items_from": source}),
        Children::EachItem => json!("each_item"),
        Children::Shards(count) => json!({"shards": count}),
        Children::AutoShards => json!("auto_shards"),
        Children::Broadcast => json!("broadcast"),
        Children::PlannedTimes(times) => json!({"planned_times": times.iter().map(text).collect::<Vec<_>>()}),
    };
    json!({"children": children, "parallel": fan_out.parallel, "tolerate": fan_out.tolerate})
}

pub(super) fn route(route: &Route) -> Value {
    json!({"labels": route.labels, "sticky_key": route.sticky_key, "pin": route.pin})
}

pub(super) fn spawn_targets(targets: &[SpawnTarget]) -> Value {
    targets.iter().map(|target| json!({"kind": target.kind, "node_group": target.node_group})).collect()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use bytes::Bytes;
    use raftsman_domain::{ExecutionId, JobSpec, Position, SecretParams};

    use super::super::log_entry_json::job;
    use super::super::log_job_fields_json::job_fields;
    use super::*;

    fn nested_steps() -> Arc<Workflow> {
        let of = |step| Arc::new(Workflow { steps: vec![step], on_failure: OnFailure::Stop });
        let inner = Step {
            payload: Some(Bytes::from_static(b"hunter2")),
            fan_out: FanOut::of(Children::Shards(3)),
            ..Step::new("inner".parse().unwrap())
        };
        of(Step { workflow: Some(of(inner)), ..Step::new("outer".parse().unwrap()) })
    }

    #[test]
    fn job_is_exported_with_its_steps_and_route_and_without_secrets_or_payloads() {
        let mut spec =
            JobSpec::new("reports".parse().unwrap(), "nightly".parse().unwrap(), "shell".parse().unwrap());
        assert_eq!(job_fields(&spec), serde_json::Map::new());
        spec.secret_params = SecretParams::new([("password".to_owned(), "hunter2".to_owned())].into());
        spec.extension.workflow = Some(nested_steps());
        spec.extension.route = Route { sticky_key: Some("eu".into()), ..Route::default() }.unless_empty();
        let exported = job(&spec);
        let inner = &exported["workflow"]["steps"][0]["workflow"]["steps"][0];
        assert_eq!((&inner["name"], &inner["payload"]), (&json!("inner"), &json!({"bytes": 7})));
        assert_eq!(inner["fan_out"], json!({"children": {"shards": 3}, "parallel": 1024, "tolerate": 0}));
        assert_eq!(exported["route"], json!({"labels": {}, "sticky_key": "eu", "pin": null}));
        assert!(!exported.to_string().contains("hunter2"));
    }

    #[test]
    fn emit_is_exported_with_item_keys_and_without_payloads() {
        let exported = emit(&Emit {
            execution: ExecutionId(Position::from_u64(7)),
            first: 2,
            items: vec![Item { payload: Bytes::from_static(b"hunter2"), key: "eu".into() }],
            steps: Some(nested_steps()),
        });
        let fields = &exported["emit"];
        assert_eq!((&fields["execution"], &fields["first"]), (&json!("7"), &json!(2)));
        assert_eq!(fields["items"], json!([{"key": "eu", "payload": {"bytes": 7}}]));
        assert_eq!(fields["workflow"]["on_failure"], json!("stop"));
        assert!(!exported.to_string().contains("hunter2"));
    }
}
