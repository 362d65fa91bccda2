//! Strategies for audit records and the actors that they name.

use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use raftsman_domain::{Actor, Principal, Role, TokenId};

use super::alarms::{alarm_rule, subject};
use super::tokens::new_token;
use super::{group, identity, job, run, task, text, timestamp};
use crate::schema::audit::{
    AuditEvent, AuditRow, AuditedJob, AuditedLimitChange, GroupAuditEvent, JobAuditEvent, Note, NoteKind,
    TaskTrackerAuditEvent, TokenAuditEvent,
};

pub(super) fn actor() -> BoxedStrategy<Actor> {
    let token =
        ("[a-z]{1,3}", text(), prop::sample::select(Role::ALL.to_vec())).prop_map(|(id, name, role)| {
            Principal::Token { id: TokenId::new(id).expect("the token id is valid"), name, role }
        });
    let identity = prop_oneof![Just(Principal::Anybody), Just(Principal::Owner), token];
    (identity, "|::1|192[.]168[.]0[.]1").prop_map(|(identity, from)| Actor { who: identity, from }).boxed()
}

pub(super) fn note() -> BoxedStrategy<Note> {
    use NoteKind::{
        LeaderMoved, LogLevelSet, NodeAdded, NodePromoted, NodeRemoved, SnapshotSaved, UpgradeFinished,
    };
    let all =
        [NodeAdded, NodePromoted, NodeRemoved, LeaderMoved, LogLevelSet, SnapshotSaved, UpgradeFinished];
    (prop::sample::select(all.to_vec()), text(), text())
        .prop_map(|(fields, node, detail)| Note { kind: fields, node, detail })
        .boxed()
}

fn audit_event() -> BoxedStrategy<AuditEvent> {
    use JobAuditEvent::{CancelRequested, Cancelled, Deleted, Resumed, Suspended};
    let job =
        (job(), group(), task()).prop_map(|(id, node_group, task_id)| AuditedJob { id, node_group, task_id });
    let on_job = prop_oneof![
        prop::sample::select(vec![CancelRequested, Cancelled, Deleted, Resumed, Suspended]),
        run().prop_map(JobAuditEvent::Terminated),
        run().prop_map(JobAuditEvent::Retried),
        run().prop_map(JobAuditEvent::Triggered),
        any::<u32>().prop_map(JobAuditEvent::Updated),
    ];
    let on_group = prop_oneof![
        prop::sample::select(vec![
            GroupAuditEvent::Paused,
            GroupAuditEvent::Resumed,
            GroupAuditEvent::Deleted
        ]),
        any::<u32>().prop_map(GroupAuditEvent::FeedbackRetried),
        any::<u32>().prop_map(GroupAuditEvent::FeedbackDropped),
    ];
    let on_tracker = prop_oneof![
        any::<bool>().prop_map(|leave| TaskTrackerAuditEvent::Drained { leave }),
        Just(TaskTrackerAuditEvent::Undrained),
        option::of(any::<u32>()).prop_map(TaskTrackerAuditEvent::Slots),
    ];
    let on_token = prop_oneof![
        new_token().prop_map(|token| TokenAuditEvent::Created {
            name: token.name,
            role: token.role,
            scope: token.scope,
            expires: token.expires
        }),
        identity().prop_map(|name| TokenAuditEvent::Revoked { name }),
    ];
    let limit =
        (text(), any::<[u64; 2]>()).prop_map(|(name, [from, to])| AuditedLimitChange { name, from, to });
    let token = "[a-z]{1,3}".prop_map(|id| TokenId::new(id).expect("the token id is valid"));
    prop_oneof![
        (job, on_job).prop_map(|(job, event)| AuditEvent::Job(job, event)),
        (group(), on_group).prop_map(|(group, event)| AuditEvent::Group(group, event)),
        (group(), identity(), on_tracker)
            .prop_map(|(group, identity, event)| AuditEvent::TaskTracker(group, identity, event)),
        (token, on_token).prop_map(|(id, event)| AuditEvent::Token(id, event)),
        (alarm_rule(), option::of(subject()), option::of(timestamp()))
            .prop_map(|(rule, subject, until)| AuditEvent::Alarm(rule, subject, until)),
        vec(limit, 0..3).prop_map(AuditEvent::Limits),
        note().prop_map(AuditEvent::Note),
    ]
    .boxed()
}

pub(super) fn audit_row() -> BoxedStrategy<AuditRow> {
    (timestamp(), actor(), audit_event(), text(), text())
        .prop_map(|(at, actor, event, signed_by, reason)| AuditRow { at, actor, event, signed_by, reason })
        .boxed()
}
