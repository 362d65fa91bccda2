//! Strategies for the rows of the state machine's tables.

use std::sync::Arc;

use proptest::collection::{btree_map, vec};
use proptest::option;
use proptest::prelude::*;

use super::alarms::alarm_row;
use super::audit::audit_row;
use super::replies::stored_response;
use super::specs::spec;
use super::statistics::{group_stats, jobtracker_stats, tracker_stats};
use super::tokens::new_token;
use super::{
    action, client, duration, execution, final_state, fingerprint, group, identity, job, kind, level, limits,
    offline_reason, payload, position, reclaim_reason, run, session, skip_reason, task, text, timestamp,
};
use crate::schema::audit::AuditRange;
use crate::schema::row::{
    ActiveRun, ActiveState, Attempt, AttemptEnd, ClientRow, Drained, FeedbackGroupRow, FeedbackRow,
    FeedbackState, GroupRow, HistoryRow, Hold, JobLogKind, JobLogRow, JobRow, LogAgeRow, LoggedOperation,
    MetaRow, NodeEvent, NodeEventRow, NodeType, OldSpecRow, PeriodicRow, Recurrence, RequestRow, Requester,
    Row, SessionReplyRow, StopReason, TrackerRow, TrackerState,
};
use crate::schema::token::TokenRow;

fn attempt() -> BoxedStrategy<Attempt> {
    let end = prop_oneof![
        action().prop_map(AttemptEnd::Completed),
        reclaim_reason().prop_map(AttemptEnd::Reclaimed),
        Just(AttemptEnd::Interrupted)
    ];
    (execution(), identity(), timestamp(), timestamp(), end, any::<bool>(), text())
        .prop_map(|(execution, tracker, started, ended, end, resent, error)| Attempt {
            execution,
            tracker,
            started,
            ended,
            end,
            resent,
            error,
        })
        .boxed()
}

pub(in crate::tests) fn active_run() -> BoxedStrategy<ActiveRun> {
    let state = prop_oneof![
        timestamp().prop_map(|until| ActiveState::Waiting { until }),
        timestamp().prop_map(|since| ActiveState::Ready { since }),
        option::of(timestamp()).prop_map(|until| ActiveState::Suspended { until }),
        (execution(), session(), identity(), timestamp()).prop_map(|(execution, session, tracker, since)| {
            ActiveState::Executing { execution, session, tracker, since }
        }),
    ];
    let fields =
        (group(), kind(), timestamp(), timestamp(), option::of(timestamp()), state, option::of(group()));
    let stop = option::of(prop::sample::select(vec![StopReason::Cancel, StopReason::Terminate]));
    let rest = (any::<(i32, [u32; 6], u64)>(), any::<[bool; 4]>(), stop, vec(attempt(), 0..3));
    (fields, rest, option::of((position(), any::<u64>())))
        .prop_map(|(fields, rest, log_dropped)| {
            let (node_group, kind, due, created, start_by, state, feedback_to) = fields;
            let (
                (
                    priority,
                    [revision, schedule_revision, retries, reclaims, executions, log_bytes],
                    log_lines,
                ),
                flags,
                stop,
                attempts,
            ) = rest;
            let [periodic, manual, superseded, despite_suspend] = flags;
            ActiveRun {
                node_group,
                kind,
                priority,
                revision,
                schedule_revision,
                due,
                created,
                start_by,
                periodic,
                manual,
                superseded,
                feedback_to,
                state,
                retries,
                reclaims,
                stop,
                despite_suspend,
                executions,
                attempts,
                log_lines,
                log_bytes,
                log_dropped,
                extension: Default::default(),
            }
        })
        .boxed()
}

fn periodic() -> BoxedStrategy<PeriodicRow> {
    let recurrence = prop_oneof![
        (vec(timestamp(), 0..6), any::<bool>(), any::<bool>())
            .prop_map(|(ahead, ended, stalled)| Recurrence::Planned { ahead: ahead.into(), ended, stalled }),
        (timestamp(), duration(), option::of(any::<u64>()))
            .prop_map(|(next, interval, remaining)| Recurrence::Grid { next, interval, remaining }),
        any::<bool>().prop_map(|restart| Recurrence::Stopped { restart }),
    ];
    let skip = option::of((any::<u64>(), skip_reason()));
    let numbers = any::<(u32, u64, u32, bool)>();
    (group(), numbers, recurrence, timestamp(), skip, option::of(timestamp()))
        .prop_map(|(node_group, numbers, recurrence, settled, last_skip, resumed)| {
            let (revision, next_number, active, suspended) = numbers;
            PeriodicRow {
                node_group,
                revision,
                recurrence,
                settled,
                next_number,
                active_runs: active,
                last_skip,
                suspended,
                resumed,
                extension: Default::default(),
            }
        })
        .boxed()
}

pub(super) fn history_row() -> BoxedStrategy<HistoryRow> {
    let counts = any::<([u32; 2], u32, u32, u32, bool)>();
    (counts, timestamp(), timestamp(), final_state(), vec(attempt(), 0..3), payload(), text())
        .prop_map(
            |(
                ([revision, schedule_revision], retries, reclaims, executions, manual),
                due,
                ended,
                final_state,
                attempts,
                result,
                error,
            )| {
                HistoryRow {
                    revision,
                    schedule_revision,
                    manual,
                    due,
                    ended,
                    final_state,
                    retries,
                    reclaims,
                    executions,
                    attempts,
                    result,
                    error,
                    extension: Default::default(),
                }
            },
        )
        .boxed()
}

fn tracker() -> BoxedStrategy<TrackerRow> {
    let state = prop_oneof![Just(TrackerState::Online), offline_reason().prop_map(TrackerState::Offline)];
    let drained = (hold(), any::<bool>()).prop_map(|(hold, leave)| Drained { hold, leave });
    let overrides = (option::of(drained), option::of(any::<u32>()));
    (session(), any::<(u64, u32)>(), state, timestamp(), vec(kind(), 0..3), overrides)
        .prop_map(|(session, (incarnation, capacity), state, since, kinds, (drained, slots))| TrackerRow {
            session,
            incarnation,
            state,
            since,
            capacity,
            kinds,
            drained,
            slots,
            extension: Default::default(),
        })
        .boxed()
}

fn hold() -> BoxedStrategy<Hold> {
    (timestamp(), text(), text()).prop_map(|(since, by, reason)| Hold::new(since, &by, &reason, None)).boxed()
}

fn job_operation() -> BoxedStrategy<LoggedOperation> {
    prop_oneof![
        any::<u32>().prop_map(LoggedOperation::Updated),
        prop::sample::select(vec![
            LoggedOperation::Cancelled,
            LoggedOperation::Suspended,
            LoggedOperation::Resumed
        ]),
        run().prop_map(LoggedOperation::Triggered),
        run().prop_map(LoggedOperation::Retried),
        execution().prop_map(LoggedOperation::Terminated),
    ]
    .boxed()
}

fn attribution() -> BoxedStrategy<Requester> {
    (option::of(client()), text()).prop_map(|(by, reason)| Requester { by, reason }).boxed()
}

fn job_log() -> BoxedStrategy<JobLogRow> {
    let fields = prop_oneof![
        (level(), text()).prop_map(|(level, text)| JobLogKind::Biz { level, text }),
        any::<u64>().prop_map(|lines| JobLogKind::BizDropped { lines }),
        action().prop_map(|action| JobLogKind::StaleCompletion { action }),
        (job_operation(), attribution())
            .prop_map(|(operation, attribution)| JobLogKind::Operation { operation, requester: attribution }),
    ];
    (timestamp(), option::of(execution()), fields)
        .prop_map(|(at, execution, fields)| JobLogRow { at, execution, kind: fields })
        .boxed()
}

pub(super) fn group_row() -> BoxedStrategy<GroupRow> {
    any::<[u64; 16]>()
        .prop_map(|n| GroupRow {
            submitted: n[0],
            dispatched: n[1],
            succeeded: n[2],
            failed: n[3],
            dead: n[4],
            cancelled: n[5],
            skipped: n[6],
            retried: n[7],
            reclaimed: n[8],
            stale: n[9],
            exe_success: n[10],
            exe_failed: n[11],
            exe_later: n[12],
            exe_exception: n[13],
            log_lines_dropped: n[14],
            retained: n[15],
            extension: Default::default(),
        })
        .boxed()
}

fn feedback() -> BoxedStrategy<FeedbackRow> {
    let state = prop_oneof![
        timestamp().prop_map(|next_try| FeedbackState::Pending { next_try }),
        timestamp().prop_map(|since| FeedbackState::Dead { since })
    ];
    let source = (group(), task(), kind(), btree_map(text(), text(), 0..3), any::<u32>());
    let end =
        (timestamp(), timestamp(), final_state(), any::<u32>(), option::of(execution()), payload(), text());
    (source, end, state, any::<u32>(), text())
        .prop_map(|(source, end, state, tries, handler_error)| {
            let (node_group, task_id, kind, params, revision) = source;
            let (due, ended, final_state, executions, execution, result, error) = end;
            FeedbackRow {
                node_group,
                task_id,
                kind,
                params,
                revision,
                due,
                ended,
                final_state,
                executions,
                execution,
                result,
                error,
                state,
                tries,
                handler_error,
            }
        })
        .boxed()
}

fn feedback_group() -> BoxedStrategy<FeedbackGroupRow> {
    any::<[u64; 8]>()
        .prop_map(|n| FeedbackGroupRow {
            created: n[0],
            pending: n[1],
            dead: n[2],
            acknowledged: n[3],
            dropped: n[4],
            expired: n[5],
            discarded: n[6],
            failed: n[7],
        })
        .boxed()
}

pub(super) fn meta() -> BoxedStrategy<MetaRow> {
    let audit = prop_oneof![
        Just(AuditRange::default()),
        any::<[u64; 2]>().prop_map(|[first, next]| AuditRange { first, next })
    ];
    (any::<[u64; 6]>(), timestamp(), limits(), any::<u32>(), client(), audit)
        .prop_map(|(numbers, now, limits, feature_level, clients_swept, audit)| {
            let [id_base, applied, digest, node_events, job_log_bytes, stats_rows] = numbers;
            MetaRow {
                id_base,
                applied,
                now,
                digest,
                limits,
                feature_level,
                clients_swept,
                node_events,
                job_log_bytes,
                stats_rows,
                audit,
                extension: Default::default(),
            }
        })
        .boxed()
}

fn node_event() -> BoxedStrategy<NodeEventRow> {
    let node_type =
        prop::sample::select(vec![NodeType::JobTracker, NodeType::TaskTracker, NodeType::JobClient]);
    let event = prop_oneof![Just(NodeEvent::Online), offline_reason().prop_map(NodeEvent::Offline)];
    (timestamp(), node_type, option::of(group()), identity(), any::<u64>(), event)
        .prop_map(|(at, node_type, node_group, identity, id, event)| NodeEventRow {
            at,
            node_type,
            node_group,
            identity,
            id,
            event,
        })
        .boxed()
}

pub(in crate::tests) fn row() -> BoxedStrategy<Row> {
    let marks = (option::of(timestamp()), option::of((group(), timestamp())));
    let job_row = (any::<([u32; 2], u64)>(), [timestamp(), timestamp(), timestamp()], marks, spec())
        .prop_map(
            |(
                ([revision, schedule_revision], next_number),
                [created, updated, schedule_since],
                marks,
                spec,
            )| {
                Row::Job(Arc::new(JobRow {
                    revision,
                    created,
                    updated,
                    next_number,
                    suspended: marks.0,
                    end_marker: marks.1,
                    schedule_revision,
                    schedule_since,
                    spec,
                }))
            },
        );
    let jobs = prop_oneof![
        job_row,
        (any::<u32>(), spec()).prop_map(|(users, spec)| Row::OldSpec(OldSpecRow { users, spec })),
        job().prop_map(Row::TaskKey),
        active_run().prop_map(|row| Row::Active(Arc::new(row))),
        periodic().prop_map(|row| Row::Periodic(Arc::new(row))),
        history_row().prop_map(|row| Row::History(Arc::new(row))),
        vec(run(), 0..4).prop_map(|runs| Row::finished(runs, 0)),
        job_log().prop_map(|row| Row::JobLog(Box::new(row))),
    ];
    let rest = prop_oneof![
        tracker().prop_map(|row| Row::Tracker(Arc::new(row))),
        group_row().prop_map(|row| Row::Group(Box::new(row))),
        (any::<u64>(), timestamp())
            .prop_map(|(highest_sequence, last_used)| Row::Client(ClientRow { highest_sequence, last_used })),
        (fingerprint(), stored_response()).prop_map(|(asks, reply)| Row::SessionReply(Box::new(
            SessionReplyRow { fingerprint: asks, reply }
        ))),
        (timestamp(), fingerprint(), stored_response()).prop_map(|(at, asks, reply)| Row::Request(Box::new(
            RequestRow { at, fingerprint: asks, reply }
        ))),
        Just(Row::RequestAge),
        group().prop_map(Row::Deleted),
        node_event().prop_map(|row| Row::NodeEvent(Box::new(row))),
        audit_row().prop_map(|row| Row::Audit(Box::new(row))),
        (timestamp(), position()).prop_map(|(at, last)| Row::LogAge(LogAgeRow { at, last })),
        hold().prop_map(|hold| Row::Paused(Box::new(hold))),
        (new_token(), timestamp(), proptest::option::of(timestamp()))
            .prop_map(|(token, created, used)| Row::Token(Box::new(TokenRow { token, created, used }))),
        group_row().prop_map(|row| Row::Sampled(Box::new(row))),
        group_stats().prop_map(|row| Row::GroupStats(Box::new(row))),
        tracker_stats().prop_map(|row| Row::TrackerStats(Box::new(row))),
        jobtracker_stats().prop_map(|row| Row::JobTrackerStats(Box::new(row))),
        meta().prop_map(|row| Row::Meta(Box::new(row))),
        payload().prop_map(Row::RaftMeta),
        feedback().prop_map(|row| Row::Feedback(Arc::new(row))),
        feedback_group().prop_map(|row| Row::FeedbackGroup(Box::new(row))),
    ];
    prop_oneof![jobs, rest, alarm_row()].boxed()
}
