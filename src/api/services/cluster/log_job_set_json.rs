//! Converts the commands and fields of feature level 8 to the JSON of the log export.
//!
//! The export never contains the values of secret params, or the URL, secret or recipients of a target.

use raftsman_domain::{Millis, NotifyPolicy, RunOverrides};
use raftsman_state_machine::schema::command::{AlarmChange, JobOperation};
use raftsman_state_machine::schema::job_alarm::{AlarmJob, SetJobAlarms};
use raftsman_state_machine::schema::job_set::{
    AppliedJob, ApplyJobs, ApplyOutcome, ApplyRefusal, DefinitionExtension, JobDefinition, PruneJobs,
};
use raftsman_state_machine::schema::schedule_set::{ChangeScheduleSet, MembershipChange, ScheduleRef};
use raftsman_state_machine::schema::target::{SetTarget, TargetFormat, TargetRow};
use serde_json::{Value, json};

use super::log_entry_json::{alarm_change, job, on_job, request, text};
use super::log_gate_json::gate_limits;

pub(super) fn notify_policy(policy: NotifyPolicy) -> Value {
    json!({
        "on_failure": policy.on_failure, "failures_in_a_row": policy.failures_in_a_row,
        "on_recovery": policy.on_recovery,
        "running_longer_than_ms": policy.running_longer_than.map(Millis::get),
        "no_success_for_ms": policy.no_success_for.map(Millis::get),
    })
}

pub(super) fn apply_jobs(apply: &ApplyJobs) -> Value {
    let definition = |definition: &JobDefinition| {
        let mut fields = job(&definition.spec);
        fields["stored_secrets"] = json!(definition.stored_secrets);
        if definition.extension != DefinitionExtension::default() {
            let DefinitionExtension { renamed_from, suspended, fallback_gates, expired } =
                &definition.extension;
            let gates = fallback_gates.iter().map(
                |(group, name, limits)| json!({"node_group": group, "name": name, "limits": gate_limits(limits)}),
            );
            fields["renamed_from"] = json!(renamed_from);
            fields["suspended"] = json!(suspended);
            fields["fallback_gates"] = gates.collect();
            fields["expired"] = json!(expired);
        }
        fields
    };
    let jobs: Vec<Value> = apply.jobs.iter().map(definition).collect();
    json!({"apply_jobs": {
        "request": request(&apply.request), "set": apply.set, "take_over": apply.take_over,
        "reason": apply.reason, "jobs": jobs,
    }})
}

pub(super) fn applied_job(applied: &AppliedJob) -> Value {
    let outcome = match &applied.outcome {
        ApplyOutcome::Created => json!("created"),
        ApplyOutcome::Updated => json!("updated"),
        ApplyOutcome::Unchanged => json!("unchanged"),
        ApplyOutcome::Ended => json!("ended"),
        ApplyOutcome::Refused(reason) => json!({"refused": refusal(reason)}),
    };
    json!({
        "outcome": outcome, "job": applied.job.map(text), "revision": applied.revision,
        "suspended": applied.suspended, "joined": applied.joined,
    })
}

fn refusal(refusal: &ApplyRefusal) -> Value {
    match refusal {
        ApplyRefusal::OtherSet(set) => json!({"reason": "other_set", "set": set}),
        ApplyRefusal::MissingSecret(name) => json!({"reason": "missing_secret", "name": name}),
        ApplyRefusal::TypeChangeWhileBusy => json!({"reason": "type_change_while_busy"}),
        ApplyRefusal::BeingCancelled => json!({"reason": "being_cancelled"}),
        ApplyRefusal::Invalid(problem) => json!({"reason": "invalid", "problem": problem}),
    }
}

pub(super) fn prune_jobs(prune: &PruneJobs) -> Value {
    let jobs = prune.tasks.iter().map(|(group, task)| json!({"node_group": group, "task_id": task}));
    let jobs: Vec<Value> = jobs.collect();
    json!({"prune_jobs": {
        "request": request(&prune.request), "set": prune.set, "reason": prune.reason, "jobs": jobs,
    }})
}

pub(super) fn change_schedule_set(command: &ChangeScheduleSet) -> Value {
    let change = match &command.change {
        MembershipChange::Join { prune_after } => json!({"join": {"prune_after_ms": prune_after.get()}}),
        MembershipChange::Transfer(to) => {
            json!({"transfer": {"set": to.set, "prune_after_ms": to.prune_after.get()}})
        }
        MembershipChange::Prune { undeclared_for } => {
            json!({"prune": {"undeclared_for_ms": undeclared_for.get()}})
        }
    };
    let jobs = command.jobs.iter().map(|ScheduleRef { node_group, task_id, job, revision }| {
        json!({"node_group": node_group, "task_id": task_id, "job": job.to_string(), "revision": revision})
    });
    let jobs: Vec<Value> = jobs.collect();
    json!({"change_schedule_set": {"set": command.set, "change": change, "jobs": jobs}})
}

pub(super) fn trigger_with(operation: &JobOperation, overrides: &RunOverrides) -> Value {
    let payload = overrides.payload.as_ref().map(|payload| json!({"bytes": payload.len()}));
    let mut fields = on_job(operation);
    fields["overrides"] =
        json!({"payload": payload, "content_type": overrides.content_type, "params": overrides.params});
    json!({"trigger_with": fields})
}

pub(super) fn set_target(set: &SetTarget) -> Value {
    json!({"set_target": {"name": set.name, "target": set.target.as_deref().map(target)}})
}

fn target(target: &TargetRow) -> Value {
    let format = match target.format {
        TargetFormat::Webhook => "webhook",
        TargetFormat::IncidentWebhook => "incident_webhook",
        TargetFormat::Slack => "slack",
        TargetFormat::PagerDuty => "pagerduty",
        TargetFormat::DingTalk => "dingtalk",
        TargetFormat::Feishu => "feishu",
        TargetFormat::WeCom => "wecom",
        TargetFormat::Mail => "mail",
        TargetFormat::Teams => "teams",
        TargetFormat::Discord => "discord",
        TargetFormat::Telegram => "telegram",
    };
    let route = &target.route;
    let rules: Vec<String> = route.rules.iter().map(text).collect();
    let mut fields = json!({
        "format": format, "node_groups": route.node_groups, "owners": route.owners, "tags": route.tags,
        "rules": rules,
    });
    if route.extension.reports {
        fields["reports"] = true.into();
    }
    fields
}

pub(super) fn set_job_alarms(set: &SetJobAlarms) -> Value {
    let change = |(change, job): &(AlarmChange, Option<AlarmJob>)| {
        let mut fields = alarm_change(change);
        fields["job"] = job.as_ref().map_or(Value::Null, alarm_job);
        fields
    };
    let changes: Vec<Value> = set.changes.iter().map(change).collect();
    json!({"set_job_alarms": {"changes": changes}})
}

fn alarm_job(job: &AlarmJob) -> Value {
    json!({"id": text(job.job), "node_group": job.node_group, "task_id": job.task_id, "run": job.run.map(text)})
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use raftsman_domain::{AlarmRule, JobSpec, SecretParams};
    use raftsman_state_machine::schema::command::RequestKey;
    use raftsman_state_machine::schema::target::{TargetRoute, WriteOnly};

    use super::super::log_job_fields_json::job_fields;
    use super::*;

    #[test]
    fn target_is_exported_without_its_url_and_secret() {
        let target = TargetRow {
            format: TargetFormat::Slack,
            url: WriteOnly::new("https://chat.example/hunter2".into()),
            secret: WriteOnly::new("hunter2".into()),
            recipients: Vec::new(),
            route: TargetRoute { rules: vec![AlarmRule::JobFailed], ..TargetRoute::default() },
        };
        let set = SetTarget { name: "ops".parse().unwrap(), target: Some(Box::new(target)) };
        let target =
            json!({"format": "slack", "node_groups": [], "owners": [], "tags": [], "rules": ["job_failed"]});
        assert_eq!(set_target(&set), json!({"set_target": {"name": "ops", "target": target}}));
        assert!(!format!("{set:?}").contains("hunter2"));
    }

    #[test]
    fn applied_job_is_exported_with_its_details_and_without_secret_values() {
        let mut spec =
            JobSpec::new("reports".parse().unwrap(), "nightly".parse().unwrap(), "shell".parse().unwrap());
        assert_eq!(job_fields(&spec), serde_json::Map::new());
        spec.secret_params = SecretParams::new([("password".to_owned(), "hunter2".to_owned())].into());
        spec.extension.owner = Some("finance".parse().unwrap());
        spec.extension.notify.on_recovery = false;
        let apply = ApplyJobs {
            request: RequestKey::None,
            set: "billing".parse().unwrap(),
            take_over: false,
            reason: String::new(),
            jobs: vec![JobDefinition::new(Arc::new(spec), vec!["token".into()])],
        };
        let exported = apply_jobs(&apply);
        let job = &exported["apply_jobs"]["jobs"][0];
        assert_eq!((&job["owner"], &job["stored_secrets"]), (&json!("finance"), &json!(["token"])));
        assert_eq!(job["notify"]["on_recovery"], json!(false));
        assert!(!format!("{exported} {apply:?}").contains("hunter2"));
    }
}
