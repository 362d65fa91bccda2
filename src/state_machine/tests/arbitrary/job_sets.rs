//! Strategies for the commands, replies and rows of feature level 8. They are separate from the other strategies,
//! because those choose the samples of the released golden file.

use std::sync::Arc;

use proptest::collection::{btree_map, vec};
use proptest::option;
use proptest::prelude::*;
use raftsman_domain::{AlarmRule, ContentType, JobSet, JobSpec, NotifyPolicy, Owner, RunOverrides, Tag};

use super::commands::bare;
use super::{
    active_run, actor, alarm_row, audit_row, duration, final_state, fingerprint, group, history_row, job,
    kind, name, on_job, patch, payload, reading, request, request_id, run, spec, subject, target, task, text,
    timestamp, update,
};
use crate::Envelope;
use crate::schema::audit::{AuditEvent, AuditRow};
use crate::schema::command::{AlarmChange, AlarmState, Command, RequestKey, Submit, Trigger, Update};
use crate::schema::guard::Guard;
use crate::schema::job_alarm::{AlarmJob, SetJobAlarms};
use crate::schema::job_set::{
    AppliedJob, ApplyJobs, ApplyOutcome, ApplyRefusal, JobDefinition, PruneJobs, SetMemberRow,
};
use crate::schema::reply::{Rejection, Reply};
use crate::schema::revision::RevisionRow;
use crate::schema::row::{OldSpecRow, Row, SessionReplyRow, StoredReply};
use crate::schema::run_summary::{RecentRun, RunSummaryRow};
use crate::schema::target::{SetTarget, TargetFormat, TargetRoute, TargetRow, WriteOnly};

fn set() -> BoxedStrategy<JobSet> {
    name(|text| JobSet::new(text).unwrap())
}

fn owner() -> BoxedStrategy<Owner> {
    name(|text| Owner::new(text).unwrap())
}

fn tags() -> BoxedStrategy<Vec<Tag>> {
    vec(name(|text| Tag::new(text).unwrap()), 0..3).boxed()
}

fn rule() -> BoxedStrategy<AlarmRule> {
    prop::sample::select(&AlarmRule::ALL[..20]).boxed()
}

fn notify_policy() -> BoxedStrategy<NotifyPolicy> {
    (any::<(bool, u32, bool)>(), option::of(duration()), option::of(duration()))
        .prop_map(|((on_failure, failures_in_a_row, on_recovery), running_longer_than, no_success_for)| {
            NotifyPolicy { on_failure, failures_in_a_row, on_recovery, running_longer_than, no_success_for }
        })
        .boxed()
}

fn described_spec() -> BoxedStrategy<Arc<JobSpec>> {
    let described = (spec(), text(), option::of(owner()), tags(), notify_policy()).prop_map(
        |(mut spec, description, owner, tags, notify)| {
            let details = &mut Arc::make_mut(&mut spec).extension;
            (details.description, details.owner, details.tags, details.notify) =
                (description, owner, tags, notify);
            spec
        },
    );
    prop_oneof![3 => described, 1 => spec()].boxed()
}

fn overrides() -> BoxedStrategy<Arc<RunOverrides>> {
    let content_type = name(|text| ContentType::new(text).unwrap());
    (option::of(payload()), option::of(content_type), btree_map(text(), text(), 0..3))
        .prop_map(|(payload, content_type, params)| Arc::new(RunOverrides { payload, content_type, params }))
        .boxed()
}

fn alarm_job() -> BoxedStrategy<AlarmJob> {
    (group(), task(), kind(), option::of(owner()), tags(), job(), option::of(run()), text(), any::<bool>())
        .prop_map(|(node_group, task_id, kind, owner, tags, job, run, error, notify_recovery)| AlarmJob {
            node_group,
            task_id,
            kind,
            owner,
            tags,
            job,
            run,
            error,
            notify_recovery,
        })
        .boxed()
}

fn target_row() -> BoxedStrategy<Box<TargetRow>> {
    use TargetFormat::{DingTalk, Feishu, Mail, PagerDuty, Slack, WeCom, Webhook};
    let format = prop::sample::select(vec![Webhook, Slack, PagerDuty, DingTalk, Feishu, WeCom, Mail]);
    let route = (vec(group(), 0..2), vec(owner(), 0..2), tags(), vec(rule(), 0..3)).prop_map(
        |(node_groups, owners, tags, rules)| TargetRoute {
            node_groups,
            owners,
            tags,
            rules,
            ..TargetRoute::default()
        },
    );
    (format, text().prop_map(WriteOnly::new), text().prop_map(WriteOnly::new), vec(text(), 0..2), route)
        .prop_map(|(format, url, secret, recipients, route)| {
            Box::new(TargetRow { format, url, secret, recipients, route })
        })
        .boxed()
}

fn job_command() -> BoxedStrategy<Command> {
    let definition = (described_spec(), vec(text(), 0..2))
        .prop_map(|(spec, stored_secrets)| JobDefinition::new(spec, stored_secrets));
    let apply = (request(), set(), any::<bool>(), text(), vec(definition, 0..3)).prop_map(
        |(request, set, take_over, reason, jobs)| ApplyJobs { request, set, take_over, reason, jobs },
    );
    let prune = (request(), set(), text(), vec((group(), task()), 0..3))
        .prop_map(|(request, set, reason, tasks)| PruneJobs { request, set, reason, tasks });
    let trigger = (on_job(), overrides())
        .prop_map(|(operation, overrides)| Trigger { operation, overrides: Some(overrides) });
    let details = (
        option::of(text()),
        option::of(option::of(owner())),
        option::of(tags()),
        option::of(notify_policy()),
    );
    let update = (update(), patch(), details).prop_map(|(update, mut patch, details)| {
        let fields = &mut patch.extension;
        (fields.description, fields.owner, fields.tags, fields.notify) = details;
        Update { patch: Some(Box::new(patch)), ..update }
    });
    prop_oneof![
        apply.prop_map(Command::ApplyJobs),
        prune.prop_map(Command::PruneJobs),
        trigger.prop_map(Command::Trigger),
        update.prop_map(Command::Update),
    ]
    .boxed()
}

pub(in crate::tests) fn command() -> BoxedStrategy<Envelope> {
    let submit = (request(), vec(described_spec(), 0..3))
        .prop_map(|(request, jobs)| Command::Submit(Submit::new(request, jobs)));
    let set_target = (target(), option::of(target_row()))
        .prop_map(|(name, target)| Command::SetTarget(SetTarget { name, target }))
        .boxed();
    let to = prop_oneof![reading().prop_map(AlarmState::Raised), Just(AlarmState::Recovered)];
    let change = (rule(), subject(), to).prop_map(|(rule, subject, to)| AlarmChange { rule, subject, to });
    let alarms = vec((change, option::of(alarm_job())), 0..3)
        .prop_map(|changes| Command::SetJobAlarms(SetJobAlarms { changes }));
    let deduplicated =
        (request_id(), fingerprint(), set_target.clone()).prop_map(|(id, fingerprint, inner)| {
            Envelope::from(inner).with_request(RequestKey::Id { id, fingerprint })
        });
    let guarded = job_command().prop_map(|inner| Envelope::from(inner).with_guard(Guard::default()));
    let audited =
        (actor(), prop_oneof![deduplicated, guarded]).prop_map(|(actor, inner)| inner.with_actor(actor));
    prop_oneof![4 => bare(job_command()), 1 => bare(submit), 1 => bare(set_target), 1 => bare(alarms), 1 => audited].boxed()
}

fn applied_jobs() -> BoxedStrategy<Vec<AppliedJob>> {
    let refusal = prop_oneof![
        set().prop_map(ApplyRefusal::OtherSet),
        text().prop_map(ApplyRefusal::MissingSecret),
        Just(ApplyRefusal::TypeChangeWhileBusy),
        Just(ApplyRefusal::BeingCancelled),
        text().prop_map(ApplyRefusal::Invalid),
    ];
    let outcome = prop_oneof![
        Just(ApplyOutcome::Created),
        Just(ApplyOutcome::Updated),
        Just(ApplyOutcome::Unchanged),
        Just(ApplyOutcome::Ended),
        refusal.prop_map(ApplyOutcome::Refused),
    ];
    let applied = (outcome, option::of(job()), any::<(u32, bool, bool)>()).prop_map(
        |(outcome, job, (revision, suspended, joined))| AppliedJob {
            outcome,
            job,
            revision,
            suspended,
            joined,
        },
    );
    vec(applied, 0..3).boxed()
}

pub(in crate::tests) fn reply() -> BoxedStrategy<Reply> {
    prop_oneof![
        3 => applied_jobs().prop_map(Reply::Applied),
        1 => vec(any::<bool>(), 0..4).prop_map(Reply::Pruned),
        1 => text().prop_map(|problem| Reply::Rejected(Rejection::InvalidOverrides(problem))),
        1 => Just(Reply::Rejected(Rejection::TooManyTargets)),
    ]
    .boxed()
}

fn run_summary() -> BoxedStrategy<RunSummaryRow> {
    let recent = (any::<u64>(), final_state(), timestamp(), option::of(duration()))
        .prop_map(|(number, final_state, ended, duration)| RecentRun { number, final_state, ended, duration })
        .boxed();
    (vec(recent.clone(), 0..3), any::<u32>(), option::of(timestamp()), option::of(recent), text())
        .prop_map(|(recent, failures_in_a_row, last_success, last_failure, last_error)| RunSummaryRow {
            recent,
            failures_in_a_row,
            last_success,
            last_failure,
            last_error,
            ..RunSummaryRow::default()
        })
        .boxed()
}

fn audit_event() -> BoxedStrategy<AuditEvent> {
    prop_oneof![
        (set(), any::<(u32, u32)>()).prop_map(|(set, (created, updated))| AuditEvent::JobsApplied {
            set,
            created,
            updated
        }),
        (set(), vec((group(), task()), 0..3)).prop_map(|(set, tasks)| AuditEvent::JobsPruned { set, tasks }),
        target().prop_map(|name| AuditEvent::TargetSet { name }),
        target().prop_map(|name| AuditEvent::TargetDeleted { name }),
    ]
    .boxed()
}

/// Rows of earlier tables with the fields and variants that level 8 added.
fn extended_row() -> BoxedStrategy<Row> {
    let active = (active_run(), overrides()).prop_map(|(mut run, overrides)| {
        run.extension.overrides = Some(overrides);
        Row::Active(Arc::new(run))
    });
    let history = (history_row(), overrides()).prop_map(|(mut run, overrides)| {
        run.extension.overrides = Some(overrides);
        Row::History(Arc::new(run))
    });
    let alarm = (alarm_row(), alarm_job()).prop_map(|(mut row, job)| {
        if let Row::Alarm(alarm) = &mut row {
            alarm.extension.job = Some(Box::new(job));
        }
        row
    });
    let audit =
        (audit_row(), audit_event()).prop_map(|(row, event)| Row::Audit(Box::new(AuditRow { event, ..row })));
    let reply = prop_oneof![
        applied_jobs().prop_map(StoredReply::Applied),
        vec(any::<bool>(), 0..4).prop_map(StoredReply::Pruned),
    ];
    let reply = (fingerprint(), reply)
        .prop_map(|(fingerprint, reply)| Row::SessionReply(Box::new(SessionReplyRow { fingerprint, reply })));
    let old_spec = described_spec().prop_map(|spec| Row::OldSpec(OldSpecRow { users: 1, spec }));
    prop_oneof![active, history, alarm, audit, reply, old_spec].boxed()
}

pub(in crate::tests) fn row() -> BoxedStrategy<Row> {
    let member = (option::of(set()), job(), any::<(u32, Option<u64>)>()).prop_map(
        |(set, job, (revision, definition))| SetMemberRow {
            set,
            job,
            revision,
            definition,
            extension: Default::default(),
        },
    );
    let revision = (timestamp(), text(), text(), option::of(set()), vec(text(), 0..2), described_spec())
        .prop_map(|(at, by, reason, set, changed_secrets, previous)| RevisionRow {
            at,
            by,
            reason,
            set,
            changed_secrets,
            previous,
        });
    prop_oneof![
        1 => member.prop_map(|row| Row::SetMember(Box::new(row))),
        1 => target_row().prop_map(Row::Target),
        1 => revision.prop_map(|row| Row::Revision(Arc::new(row))),
        1 => run_summary().prop_map(|row| Row::RunSummary(Arc::new(row))),
        6 => extended_row(),
    ]
    .boxed()
}
