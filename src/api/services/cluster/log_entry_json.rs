//! Converts applied log entries to JSON for operators and checkers. `docs/reference/log-export.md` documents
//! the format, which may only be extended.
//!
//! Ids are strings such as `42.0`. An execution id is the u64 that user code receives, also as a string.
//! Timestamps are RFC 3339, durations are milliseconds, and `null` means absent. Payloads and results are
//! replaced by their sizes.

use raftsman_domain::{
    Action, Actor, ExecutionId, JobPatch, JobSpec, JobType, Kind, Millis, MisfirePolicy, Principal, RunId,
    Schedule, SchedulePatch, TrackerTraits,
};
use raftsman_domain::{Backoff, DstRule, OnConflict, RepeatSchedule};
use raftsman_protocol::{pb, timestamp};
use raftsman_state_machine::schema::alarm::AlarmTransition;
use raftsman_state_machine::schema::command::{
    AlarmChange, AlarmDelivery, AlarmState, Completion, ExecutionLines, FeedbackFailure, FeedbackSelector,
    JobOperation, JobPlan, JobRef, OfflineReason, ReclaimReason, RequestKey, Retry, RetryTarget, RunRef,
    SkippedRange, TrackerOnline,
};
use raftsman_state_machine::schema::command::{Precondition, RetryFrom, RunClass};
use raftsman_state_machine::schema::guard::Guard;
use raftsman_state_machine::schema::limits::{FIELDS, LimitField, LimitUnit, Limits};
use raftsman_state_machine::schema::pause::ClusterPause;
use raftsman_state_machine::schema::token::SetToken;
use raftsman_state_machine::{Command, Envelope};
use raftsman_storage::AppliedEntry;
use serde_json::{Map, Value, json};

use super::log_job_fields_json::{job_fields, patch_fields};
use super::log_reply_json::reply;
use super::{log_checkpoint_json, log_gate_json, log_job_set_json, log_workflow_json};

/// Converts an applied entry into a message of the export stream.
pub(crate) fn record(applied: &AppliedEntry) -> pb::ExportLogResponse {
    let replies = applied.outcome.as_ref().map_or(&[][..], |outcome| &outcome.replies);
    let mut replies = replies.iter();
    let commands = applied.entry.iter().flat_map(|entry| &entry.commands).map(|args| pb::AppliedCommand {
        command_json: envelope(args).to_string(),
        reply_json: replies.next().map(|returned| reply(returned).to_string()).unwrap_or_default(),
    });
    pb::ExportLogResponse {
        index: applied.log_id.index,
        term: applied.log_id.leader_id.term,
        commands: commands.collect(),
        at: applied.entry.as_ref().map(|entry| timestamp(entry.at)),
        digest: applied.outcome.as_ref().map(|outcome| digest(outcome.digest)).unwrap_or_default(),
    }
}

/// Formats a digest in its standard form of 16 hex digits.
pub(crate) fn digest(value: u64) -> String {
    format!("{value:016x}")
}

/// Exports the fields of an envelope as further fields of its command, except that a request id surrounds the command.
fn envelope(envelope: &Envelope) -> Value {
    let Envelope { actor: caller, request_id, guard, bulk_request, precondition, command: inner } = envelope;
    let mut exported = command(inner);
    if let Some((id, _)) = request_id {
        exported = json!({"once": {"request": {"id": text(id)}, "act": exported}});
    }
    let fields = [
        precondition.as_deref().map(|precondition| match precondition {
            Precondition::PlannedRun(run) => ("planned_run", json!(text(run))),
            Precondition::TaskHolder(_, _, holder) => ("task_holder", json!(holder.job().map(text))),
        }),
        bulk_request.as_ref().map(|id| ("bulk_request", json!(text(id)))),
        guard.as_deref().map(|Guard { scope, script_kinds }| {
            (
                "guard",
                json!({"node_groups": scope.groups, "kinds": scope.kinds, "script_kinds": script_kinds}),
            )
        }),
        caller.as_deref().map(|caller| ("actor", actor(caller))),
    ];
    if let Some(body) = exported.as_object_mut().and_then(|it| it.values_mut().next()?.as_object_mut()) {
        body.extend(fields.into_iter().flatten().map(|(name, value)| (name.to_owned(), value)));
    }
    exported
}

fn command(command: &Command) -> Value {
    match command {
        Command::ClientOpen(open) => json!({"client_open": {"identity": open.identity.to_string()}}),
        Command::Submit(submit) => {
            let jobs: Vec<Value> = submit.jobs.iter().map(|spec| job(spec)).collect();
            let mut fields =
                json!({"request": request(&submit.request), "jobs": jobs, "refused": submit.rejected});
            if let Some(it) = &submit.outbox {
                fields["outbox"] =
                    json!({"name": text(&it.outbox), "rows": Vec::from_iter(it.rows.iter().map(text))});
            }
            json!({"submit": fields})
        }
        Command::Cancel(it) => {
            let name = if it.rejects_approval { "reject" } else { "cancel" };
            json!({name: {"request": request(&it.request), "job": job_ref(&it.job), "reason": it.reason}})
        }
        Command::Terminate(it) => {
            let name = if it.cleanup { "stop_workflow" } else { "terminate" };
            json!({name: {"request": request(&it.request), "run": text(it.run), "reason": it.reason}})
        }
        Command::Retry(args) => json!({"retry": retry(args)}),
        Command::Emit(emit) => log_workflow_json::emit(emit),
        Command::Checkpoint(args) => log_checkpoint_json::checkpoint(args),
        Command::Signal(args) => log_checkpoint_json::signal(args),
        Command::ChangeGate(change) => log_gate_json::change_gate(change),
        Command::SetCalendar(set) => log_gate_json::set_calendar(set),
        Command::Dismiss(args) => {
            let (run, job) = match &args.run {
                RunRef::Id(run) => (json!(text(run)), Value::Null),
                RunRef::LastDead(job) => (Value::Null, job_ref(job)),
            };
            json!({"dismiss": {
                "request": request(&args.request), "run": run, "last_dead_of": job, "reason": args.reason,
            }})
        }
        Command::Suspend(it) => {
            let mut fields = on_job(&it.operation);
            if it.has_details() {
                (fields["by"], fields["until"]) = (json!(it.by), json!(it.until.map(text)));
            }
            json!({"suspend": fields})
        }
        Command::Resume(operation) => json!({"resume": on_job(operation)}),
        Command::Trigger(it) => match &it.overrides {
            Some(overrides) => log_job_set_json::trigger_with(&it.operation, overrides),
            None => json!({"trigger": on_job(&it.operation)}),
        },
        Command::Delete(operation) => json!({"delete": on_job(operation)}),
        Command::TrackerOnline(online) => json!({"tracker_online": tracker_online(online)}),
        Command::TrackerStopping(args) => {
            json!({"tracker_stopping": {"session": text(args.session), "stopping": args.stopping}})
        }
        Command::TrackerOffline(offline) => {
            let reason = offline_reason(offline.reason);
            json!({"tracker_offline": {"session": text(offline.session), "reason": reason}})
        }
        Command::Dispatch(args) => {
            let mut fields = json!({"session": text(args.session), "want": args.runs_max});
            match args.only {
                Some(RunClass::Ordinary) => fields["only"] = json!("ordinary"),
                Some(RunClass::SuspectedPoison) => fields["only"] = json!("suspect"),
                None => {}
            }
            json!({"dispatch": fields})
        }
        Command::Return(returned) => json!({"return": {
            "executions": executions(&returned.executions), "began": returned.started,
        }}),
        Command::Complete(complete) => {
            let results: Vec<Value> = complete.results.iter().map(completion).collect();
            json!({"complete": {"results": results}})
        }
        Command::Reclaim(taken) => json!({"reclaim": {
            "executions": executions(&taken.executions), "reason": reclaim_reason(taken.reason),
        }}),
        Command::Plan(plan) => {
            let jobs: Vec<Value> = plan.jobs.iter().map(job_plan).collect();
            json!({"plan": {"jobs": jobs}})
        }
        Command::Tick => json!({"tick": {}}),
        Command::Overtake(args) => {
            let bursts =
                args.bursts.iter().map(|(group, due)| json!({"node_group": text(group), "due": text(due)}));
            json!({"overtake": {"bursts": Vec::from_iter(bursts)}})
        }
        Command::BizLog(log) => {
            let lines: Vec<Value> = log.lines.iter().map(lines).collect();
            json!({"biz_log": {"executions": lines}})
        }
        Command::Expire | Command::Purge(_) => json!({"expire": {}}),
        Command::SetLimits(set) => json!({"set_limits": self::limits(&set.limits)}),
        Command::AckFeedback(acknowledged) => json!({"feedback_heard": {
            "client_group": text(&acknowledged.client_group), "runs": runs(&acknowledged.runs),
        }}),
        Command::FeedbackFailed(failed) => {
            let failures: Vec<Value> = failed.failures.iter().map(feedback_failure).collect();
            json!({"feedback_failed": {"client_group": text(&failed.client_group), "failures": failures}})
        }
        Command::FeedbackRetry(args) => json!({"feedback_retry": {
            "client_group": text(&args.client_group), "which": feedback_selection(&args.selector),
        }}),
        Command::FeedbackDrop(args) => json!({"feedback_drop": {
            "client_group": text(&args.client_group), "which": feedback_selection(&args.selector),
        }}),
        Command::DeleteGroup(delete) => {
            json!({"delete_group": {"node_group": text(&delete.node_group)}})
        }
        Command::Update(update) => json!({"update": {
            "request": request(&update.request), "job": job_ref(&update.job),
            "expected_revision": update.expected_revision, "patch": update.patch.as_deref().map(patch),
            "reason": update.reason,
        }}),
        Command::CancelJobs(args) => json!({"cancel_jobs": {
            "request": request(&args.request), "jobs": Vec::from_iter(args.jobs.iter().map(text)),
            "node_groups": args.scope.groups, "kinds": args.scope.kinds, "reason": args.reason,
        }}),
        Command::CancelWaiting(args) => json!({"cancel_waiting": {
            "node_group": text(&args.node_group), "runs": runs(&args.runs), "reason": args.reason,
        }}),
        Command::PauseQueue(it) => {
            let mut fields = json!({"node_group": text(&it.node_group), "by": it.by, "reason": it.reason});
            if let Some(until) = it.until {
                fields["until"] = json!(text(until));
            }
            json!({"pause_queue": fields})
        }
        Command::PauseCluster(it) => json!({"pause_cluster": {
            "scope": pause_scope(it.scope), "by": it.by, "reason": it.reason, "until": it.until.map(text),
        }}),
        Command::ResumeCluster(it) => {
            json!({"resume_cluster": {"scope": pause_scope(it.scope), "by": it.by}})
        }
        Command::ResumeQueue(resume) => json!({"resume_queue": {"node_group": text(&resume.node_group)}}),
        Command::Drain(drain) => json!({"drain": {
            "node_group": text(&drain.node_group), "identity": text(&drain.identity), "by": drain.by,
            "reason": drain.reason, "leave": drain.leave,
        }}),
        Command::Undrain(undrain) => json!({"undrain": {
            "node_group": text(&undrain.node_group), "identity": text(&undrain.identity),
        }}),
        Command::SetSlots(set) => json!({"set_slots": {
            "node_group": text(&set.node_group), "identity": text(&set.identity), "slots": set.slots,
        }}),
        Command::Stats(report) => super::log_stats_json::stats(report),
        Command::SetAlarms(set) => {
            let changes: Vec<Value> = set.changes.iter().map(alarm_change).collect();
            json!({"set_alarms": {"changes": changes}})
        }
        Command::AlarmsNotified(report) => {
            let told: Vec<Value> = report.deliveries.iter().map(alarm_notification).collect();
            let mut fields = json!({"told": told});
            if !report.extension.finished.is_empty() {
                let finished = report.extension.finished.iter();
                fields["finished"] = finished
                    .map(|it| json!({"rule": text(it.rule), "subject": text(&it.subject), "id": text(it.id)}))
                    .collect();
            }
            if !report.extension.grouped.is_empty() {
                // The cause is left out, because it may quote a job's error.
                let grouped = report.extension.grouped.iter();
                fields["grouped"] = grouped
                    .map(|(it, incident)| json!({"id": text(it.id), "incident": text(incident.id)}))
                    .collect();
            }
            if let Some((target, runs)) = &report.extension.reported {
                fields["reported"] = json!({"target": target, "runs": Vec::from_iter(runs.iter().map(text))});
            }
            json!({"alarms_told": fields})
        }
        Command::SilenceAlarm(silence) => json!({"silence_alarm": {
            "rule": text(silence.rule), "subject": silence.subject.as_ref().map(text),
            "until": silence.until.map(text), "by": text(&silence.by),
        }}),
        Command::SetToken(set) => json!({"set_token": match set {
            SetToken::Create(id, token) => json!({"create": {
                "id": text(id), "name": text(&token.name), "role": text(token.role),
                "roles": token.roles().map(text).collect::<Vec<_>>(),
                "node_groups": token.scope.groups.iter().map(text).collect::<Vec<_>>(),
                "kinds": token.scope.kinds.iter().map(text).collect::<Vec<_>>(),
                "expires": token.expires.map(text), "by": token.by,
            }}),
            SetToken::Revoke(id) => json!({"revoke": {"id": text(id)}}),
            SetToken::Used(id) => json!({"used": {"id": text(id)}}),
        }}),
        Command::ApplyJobs(apply) => log_job_set_json::apply_jobs(apply),
        Command::ChangeScheduleSet(change) => log_job_set_json::change_schedule_set(change),
        Command::PruneJobs(prune) => log_job_set_json::prune_jobs(prune),
        Command::SetTarget(set) => log_job_set_json::set_target(set),
        Command::SetJobAlarms(set) => log_job_set_json::set_job_alarms(set),
        Command::RaiseLevel(raise) => json!({"raise_level": {"to": raise.to}}),
        Command::Note(note) => json!({"note": {
            "what": note.kind.action_name(), "node": note.node, "detail": note.detail,
        }}),
        Command::ConfirmOutbox(it) => {
            json!({"confirm_outbox": {"rows": Vec::from_iter(it.rows.iter().map(text))}})
        }
    }
}

fn retry(args: &Retry) -> Value {
    let (run, job) = match &args.target {
        RetryTarget::Run(run) | RetryTarget::Unresolved(run) => (json!(text(run)), Value::Null),
        RetryTarget::LastDead(job) => (Value::Null, job_ref(job)),
    };
    let mut fields = json!({
        "request": request(&args.request), "run": run, "last_dead_of": job, "reason": args.reason,
    });
    if let RetryTarget::Unresolved(_) = args.target {
        fields["only_unresolved"] = true.into();
    }
    match &args.from {
        RetryFrom::Failure => {}
        RetryFrom::Steps(steps) => {
            (fields["rerun_steps"], fields["skip_steps"]) = (json!(steps.rerun), json!(steps.skip))
        }
        RetryFrom::Start => fields["from_start"] = true.into(),
    }
    fields
}

fn tracker_online(online: &TrackerOnline) -> Value {
    let mut json = json!({
        "node_group": text(&online.node_group), "identity": text(&online.identity),
        "start": online.incarnation.to_string(), "capacity": online.capacity,
        "kinds": online.kinds.iter().map(Kind::to_string).collect::<Vec<_>>(),
        "holds": executions(&online.held_executions),
    });
    if online.extension.traits != TrackerTraits::NONE {
        json["traits"] = json!(online.extension.traits);
    }
    let fields = &online.extension;
    for (name, kinds) in
        [("secret_kinds", &fields.secret_kinds), ("failure_handler_kinds", &fields.handler_kinds)]
    {
        if !kinds.is_empty() {
            json[name] = kinds.iter().map(Kind::to_string).collect();
        }
    }
    if let Some(labels) = &online.labels {
        json["labels"] = json!(labels);
    }
    json
}

fn actor(actor: &Actor) -> Value {
    let (token, role) = match &actor.who {
        Principal::Token { id, role, .. } => (json!(text(id)), json!(text(role))),
        Principal::Anybody | Principal::Owner => (Value::Null, Value::Null),
    };
    json!({"who": text(&actor.who), "token": token, "role": role, "from": actor.from})
}

pub(super) fn alarm_change(change: &AlarmChange) -> Value {
    let to = match &change.to {
        AlarmState::Raised(reading) => json!({"raised": {
            "severity": text(reading.severity), "value": reading.value, "threshold": reading.threshold,
            "text": reading.text,
        }}),
        AlarmState::Recovered => json!({"recovered": {}}),
    };
    json!({"rule": text(change.rule), "subject": text(&change.subject), "to": to})
}

fn alarm_notification(report: &AlarmDelivery) -> Value {
    let event = match report.transition {
        AlarmTransition::Raised => "raised",
        AlarmTransition::Recovered => "recovered",
    };
    json!({
        "rule": text(report.rule), "subject": text(&report.subject), "id": text(report.id),
        "target": text(&report.target), "news": event,
    })
}

fn pause_scope(scope: ClusterPause) -> &'static str {
    match scope {
        ClusterPause::Groups => "groups",
        ClusterPause::Alarms => "alarms",
    }
}

pub(super) fn on_job(operation: &JobOperation) -> Value {
    json!({
        "request": request(&operation.request), "job": job_ref(&operation.job),
        "expected_revision": operation.expected_revision, "reason": operation.reason,
    })
}

pub(super) fn request(key: &RequestKey) -> Value {
    match key {
        RequestKey::None => Value::Null,
        RequestKey::Session { client, sequence, .. } => json!({"client": text(client), "sequence": sequence}),
        RequestKey::Id { id, .. } => json!({"id": text(id)}),
    }
}

pub(super) fn job_ref(job: &JobRef) -> Value {
    match job {
        JobRef::Id(id) => json!({"id": text(id)}),
        JobRef::Key(group, task) => json!({"node_group": text(group), "task_id": text(task)}),
    }
}

/// Exports all submitted fields of a job. The payload is replaced by its size.
pub(super) fn job(spec: &JobSpec) -> Value {
    let mut fields = json!({
        "node_group": text(&spec.node_group), "task_id": text(&spec.task_id), "kind": text(&spec.kind),
        "content_type": text(&spec.content_type), "payload": {"bytes": spec.payload.len()},
        "params": spec.params, "priority": spec.priority,
        "job_type": job_type(spec.job_type()),
        "max_retries": spec.retry.retries_max, "backoff": backoff(spec.retry.backoff),
        "run_timeout_ms": spec.run_timeout.map(Millis::get),
        "start_deadline_ms": spec.start_deadline.map(Millis::get),
        "rely_on_prev_cycle": spec.rely_on_previous_cycle,
        "misfire": misfire(spec.misfire), "misfire_after_ms": spec.misfire_after.get(),
        "on_conflict": on_conflict(spec.on_conflict),
        "submit_node_group": spec.submit_node_group.as_ref().map(text), "need_feedback": spec.need_feedback,
        "trace": spec.trace.as_ref().map(|trace| trace.traceparent.as_str()),
    });
    let Value::Object(schedule) = schedule(&spec.schedule) else { return fields };
    let add = |fields: &mut Map<String, Value>| {
        fields.extend(schedule.into_iter().chain(job_fields(spec)));
    };
    fields.as_object_mut().map(add);
    fields
}

fn schedule(schedule: &Schedule) -> Value {
    match schedule {
        Schedule::RealTime => json!({}),
        Schedule::TriggerTime(due) => json!({"due": text(due)}),
        Schedule::Cron(cron) => {
            json!({"expression": cron.expression, "zone": cron.time_zone, "dst": dst(cron.dst)})
        }
        Schedule::Repeat(RepeatSchedule { interval, count, first }) => {
            json!({"interval_ms": interval.get(), "count": count, "first": first.map(text)})
        }
    }
}

fn completion(result: &Completion) -> Value {
    let Completion { execution: id, run, outcome, resent, extension } = result;
    let mut fields = json!({
        "execution": execution(*id), "run": text(run), "action": action(outcome.action),
        "retry_after_ms": outcome.retry_after.map(Millis::get),
        "result": {"bytes": outcome.result.len()}, "error": outcome.error, "resent": resent,
    });
    if extension.dismissed {
        fields["dismissed"] = json!(true);
    }
    if let Some(origin) = &extension.error_origin {
        fields["error_origin"] = json!({
            "type": origin.type_name, "file": origin.file, "function": origin.function, "line": origin.line,
        });
    }
    fields
}

fn job_plan(plan: &JobPlan) -> Value {
    let range = |range: SkippedRange| json!({"first": text(range.first), "last": text(range.last), "count": range.count});
    let mut fields = json!({
        "job": text(plan.job), "revision": plan.revision, "after": text(plan.after),
        "resumed": plan.resumed.map(text), "suspended": plan.suspended.map(range),
        "skipped": plan.skipped.map(range),
        "instants": plan.scheduled_times.iter().map(text).collect::<Vec<_>>(), "ended": plan.ended,
    });
    if plan.extension.calendar_revision != 0 {
        fields["calendar_revision"] = json!(plan.extension.calendar_revision);
    }
    if let Some(at) = plan.extension.idle_until {
        fields["idle_until"] = json!(text(at));
    }
    fields
}

fn lines(lines: &ExecutionLines) -> Value {
    json!({"execution": execution(lines.execution), "first": lines.first, "lines": lines.lines.len()})
}

/// Exports the limits under their field names. Durations are in milliseconds and have the suffix `_ms`.
fn limits(limits: &Limits) -> Value {
    let field = |field: &LimitField| match field.unit {
        LimitUnit::Millis => (format!("{}_ms", field.name), Value::from(field.get(limits))),
        LimitUnit::Count | LimitUnit::Bytes => (field.name.to_owned(), Value::from(field.get(limits))),
    };
    FIELDS.iter().map(field).collect()
}

fn feedback_failure(failure: &FeedbackFailure) -> Value {
    json!({"run": text(failure.run), "attempt": failure.attempt, "error": failure.error})
}

fn feedback_selection(which: &FeedbackSelector) -> Value {
    match which {
        FeedbackSelector::Runs(args) => json!({"runs": runs(args)}),
        FeedbackSelector::Dead => json!("dead"),
        FeedbackSelector::Pending => json!("pending"),
    }
}

fn runs(ids: &[RunId]) -> Vec<String> {
    ids.iter().map(text).collect()
}

/// Exports the changed fields. The payload is replaced by its size, and a cleared field is null.
fn patch(patch: &JobPatch) -> Value {
    let mut fields = Map::new();
    let mut add = |name: &str, value: Option<Value>| {
        if let Some(value) = value {
            fields.insert(name.to_owned(), value);
        }
    };
    add("node_group", patch.node_group.as_ref().map(|group| json!(text(group))));
    add("kind", patch.kind.as_ref().map(|kind| json!(text(kind))));
    add("content_type", patch.content_type.as_ref().map(|content_type| json!(text(content_type))));
    add("payload", patch.payload.as_ref().map(|payload| json!({"bytes": payload.len()})));
    add("params", patch.params.as_ref().map(|params| json!(params)));
    add("priority", patch.priority.map(Value::from));
    add("schedule", patch.schedule.as_ref().map(schedule_patch));
    add("max_retries", patch.retries_max.map(Value::from));
    add("backoff", patch.backoff.map(backoff));
    add("run_timeout_ms", patch.run_timeout.map(|duration| json!(duration.map(Millis::get))));
    add("start_deadline_ms", patch.start_deadline.map(|duration| json!(duration.map(Millis::get))));
    add("rely_on_prev_cycle", patch.rely_on_previous_cycle.map(Value::from));
    add("misfire", patch.misfire.map(misfire));
    add("misfire_after_ms", patch.misfire_after.map(|duration| duration.get().into()));
    add("need_feedback", patch.need_feedback.map(Value::from));
    add("submit_node_group", patch.submit_node_group.as_ref().map(|group| json!(group.as_ref().map(text))));
    fields.extend(patch_fields(patch));
    Value::Object(fields)
}

fn schedule_patch(patch: &SchedulePatch) -> Value {
    match patch {
        SchedulePatch::RealTime => json!({}),
        SchedulePatch::TriggerTime(due) => json!({"due": text(due)}),
        SchedulePatch::Cron { expression, time_zone, dst: rule } => {
            json!({"expression": expression, "zone": time_zone, "dst": rule.map(dst)})
        }
        SchedulePatch::Repeat { interval, count, first } => {
            json!({
                "interval_ms": interval.map(Millis::get), "count": count,
                "first": first.map(|first| first.map(text)),
            })
        }
    }
}

pub(super) fn backoff(backoff: Backoff) -> Value {
    match backoff {
        Backoff::Fixed(delay) => json!({"fixed_ms": delay.get()}),
        Backoff::Exponential { initial, max, jitter_percent } => {
            json!({"initial_ms": initial.get(), "max_ms": max.get(), "jitter_percent": jitter_percent})
        }
    }
}

fn misfire(policy: MisfirePolicy) -> Value {
    match policy {
        MisfirePolicy::RunOnceLate => json!("run_once_late"),
        MisfirePolicy::Skip => json!("skip"),
        MisfirePolicy::CatchUp(n) => json!({"catch_up": n}),
    }
}

const fn job_type(job_type: JobType) -> &'static str {
    match job_type {
        JobType::RealTime => "real_time",
        JobType::TriggerTime => "trigger_time",
        JobType::Cron => "cron",
        JobType::Repeat => "repeat",
    }
}

const fn dst(rule: DstRule) -> &'static str {
    match rule {
        DstRule::Auto => "auto",
        DstRule::SkipSecond => "skip_second",
        DstRule::SkipFirst => "skip_first",
        DstRule::ShiftFirst => "shift_first",
        DstRule::ShiftBoth => "shift_both",
    }
}

const fn on_conflict(rule: OnConflict) -> &'static str {
    match rule {
        OnConflict::Ignore => "ignore",
        OnConflict::Replace => "replace",
        OnConflict::Reject => "reject",
    }
}

const fn action(action: Action) -> &'static str {
    match action {
        Action::ExecuteSuccess => "success",
        Action::ExecuteFailed => "failed",
        Action::ExecuteLater => "later",
        Action::ExecuteException => "exception",
    }
}

const fn offline_reason(reason: OfflineReason) -> &'static str {
    match reason {
        OfflineReason::Silent => "silent",
        OfflineReason::Left => "left",
        OfflineReason::Replaced => "replaced",
    }
}

const fn reclaim_reason(reason: ReclaimReason) -> &'static str {
    match reason {
        ReclaimReason::TrackerSilent => "tracker_silent",
        ReclaimReason::TrackerLeft => "tracker_left",
        ReclaimReason::TrackerRestarted => "tracker_restarted",
        ReclaimReason::Unknown => "unknown",
        ReclaimReason::TimedOut => "timed_out",
    }
}

fn executions(ids: &[ExecutionId]) -> Vec<String> {
    ids.iter().copied().map(execution).collect()
}

/// Formats the fencing token as user code receives it.
pub(super) fn execution(id: ExecutionId) -> String {
    id.as_u64().to_string()
}

pub(super) fn text(value: impl ToString) -> String {
    value.to_string()
}
