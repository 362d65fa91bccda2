//! Proptest strategies for every job specification, command, reply and row that the codec can store.

pub(super) mod job_sets;
pub(super) mod workflows;

use std::sync::Arc;

use bytes::Bytes;
use proptest::collection::{btree_map, vec};
use proptest::option;
use proptest::prelude::*;

use crate::domain::{
    Action, Actor, AlarmId, AlarmRule, AlarmSeverity, AlarmSubject, AlarmTarget, Backoff, BizLogLevel,
    BizLogLine, ClientId, ContentType, CronSchedule, DstRule, ExecutionId, Identity, JobId, JobPatch,
    JobSpec, Kind, Millis, MisfirePolicy, NodeGroup, OnConflict, Outcome, Position, Principal,
    RepeatSchedule, RequestId, RetryPolicy, Role, RunId, Schedule, SchedulePatch, Scope, SecretParams,
    SessionId, TaskId, Timestamp, TokenId, TraceContext,
};
use crate::state_machine::schema::alarm::{
    AlarmReading, AlarmRow, AlarmTransition, LastNotification, SilenceRow,
};
use crate::state_machine::schema::audit::{
    AuditEvent, AuditRange, AuditRow, AuditedJob, AuditedLimitChange, GroupAuditEvent, JobAuditEvent, Note,
    NoteKind, TaskTrackerAuditEvent, TokenAuditEvent,
};
use crate::state_machine::schema::command::{
    AckFeedback, AlarmChange, AlarmDelivery, AlarmState, AlarmsNotified, Audited, BizLog, Cancel, ClientOpen,
    Command, Complete, Completion, Deduplicated, DeleteGroup, Dispatch, DispatchOnly, Drain, ExecutionLines,
    FeedbackDrop, FeedbackFailed, FeedbackFailure, FeedbackRetry, FeedbackSelector, Fingerprint, GroupSample,
    JobIdRange, JobOperation, JobPlan, JobRef, JobTrackerSample, LogEntry, OfflineReason, PauseQueue, Plan,
    Purge, PurgedTaskKeys, RaiseLevel, Reclaim, ReclaimReason, RequestKey, ResumeQueue, Retry, RetryTarget,
    Return, RunClass, SetAlarms, SetLimits, SetSlots, SilenceAlarm, SkippedRange, Stats, Submit, Terminate,
    TrackerOffline, TrackerOnline, TrackerSample, Undrain, Update,
};
use crate::state_machine::schema::limits::Limits;
use crate::state_machine::schema::reply::{
    CancelReply, CompleteReply, OperationReply, Rejection, Reply, SubmitReply, UpdateReply,
};
use crate::state_machine::schema::row::{
    ActiveRun, ActiveState, Attempt, AttemptEnd, ClientRow, Drained, FeedbackGroupRow, FeedbackRow,
    FeedbackState, FinalState, GroupRow, HistoryRow, Hold, JobLogKind, JobLogRow, JobRow, LogAgeRow,
    LoggedOperation, MetaRow, NodeEvent, NodeEventRow, NodeType, OldSpecRow, PeriodicRow, Recurrence,
    RequestRow, Requester, Row, SessionReplyRow, SkipReason, StopReason, StoredReply, TrackerRow,
    TrackerState,
};
use crate::state_machine::schema::stats::{
    GroupStats, Histogram, JobTrackerStats, ProcessStats, TrackerStats,
};
use crate::state_machine::schema::token::{NewToken, SetToken, TokenRow};

fn name<T: Clone + std::fmt::Debug + 'static>(new: fn(String) -> T) -> BoxedStrategy<T> {
    prop_oneof!["[ -~é-ÿ]{1,12}", "订{64}"].prop_map(new).boxed()
}

fn group() -> BoxedStrategy<NodeGroup> {
    name(|text| NodeGroup::new(text).unwrap()).boxed()
}

fn task() -> BoxedStrategy<TaskId> {
    name(|text| TaskId::new(text).unwrap()).boxed()
}

fn kind() -> BoxedStrategy<Kind> {
    name(|text| Kind::new(text).unwrap()).boxed()
}

fn identity() -> BoxedStrategy<Identity> {
    name(|text| Identity::new(text).unwrap()).boxed()
}

fn request_id() -> BoxedStrategy<RequestId> {
    name(|text| RequestId::new(text).unwrap()).boxed()
}

fn timestamp() -> BoxedStrategy<Timestamp> {
    prop_oneof![0..u64::MAX, 0..100_000u64, Just(u64::MAX)].prop_map(Timestamp::from_millis).boxed()
}

fn duration() -> BoxedStrategy<Millis> {
    prop_oneof![any::<u64>(), 0..100_000u64].prop_map(Millis::new).boxed()
}

fn position() -> BoxedStrategy<Position> {
    prop_oneof![any::<u64>(), 0..1u64 << 30].prop_map(Position::from_u64).boxed()
}

fn job() -> BoxedStrategy<JobId> {
    position().prop_map(JobId).boxed()
}

fn client() -> BoxedStrategy<ClientId> {
    position().prop_map(ClientId).boxed()
}

fn session() -> BoxedStrategy<SessionId> {
    position().prop_map(SessionId).boxed()
}

fn execution() -> BoxedStrategy<ExecutionId> {
    position().prop_map(ExecutionId).boxed()
}

fn run() -> BoxedStrategy<RunId> {
    (job(), any::<u64>()).prop_map(|(job, number)| RunId { job, number }).boxed()
}

fn payload() -> BoxedStrategy<Bytes> {
    vec(any::<u8>(), 0..40).prop_map(Bytes::from).boxed()
}

fn text() -> BoxedStrategy<String> {
    any::<String>().boxed()
}

fn schedule() -> BoxedStrategy<Schedule> {
    let dst = prop::sample::select(vec![
        DstRule::Auto,
        DstRule::SkipSecond,
        DstRule::SkipFirst,
        DstRule::ShiftFirst,
        DstRule::ShiftBoth,
    ]);
    let cron = (text(), text(), dst);
    let repeat = (duration(), option::of(any::<u64>()), option::of(timestamp()));
    prop_oneof![
        Just(Schedule::RealTime),
        timestamp().prop_map(Schedule::TriggerTime),
        cron.prop_map(|(expression, time_zone, dst)| {
            Schedule::Cron(CronSchedule { expression, time_zone, dst })
        }),
        repeat.prop_map(|(interval, count, first)| Schedule::Repeat(RepeatSchedule {
            interval,
            count,
            first
        })),
    ]
    .boxed()
}

fn retry() -> BoxedStrategy<RetryPolicy> {
    let exponential = (duration(), duration(), any::<u8>());
    let backoff = prop_oneof![
        duration().prop_map(Backoff::Fixed),
        exponential.prop_map(|(initial, max, jitter_percent)| Backoff::Exponential {
            initial,
            max,
            jitter_percent
        }),
    ];
    (any::<u32>(), backoff).prop_map(|(retries_max, backoff)| RetryPolicy { retries_max, backoff }).boxed()
}

pub(super) fn spec() -> BoxedStrategy<Arc<JobSpec>> {
    let names = (group(), task(), kind(), payload(), btree_map(text(), text(), 0..3));
    let when = (schedule(), retry(), option::of(duration()), option::of(duration()), duration());
    let misfire = prop_oneof![
        Just(MisfirePolicy::RunOnceLate),
        Just(MisfirePolicy::Skip),
        any::<u32>().prop_map(MisfirePolicy::CatchUp)
    ];
    let conflict = prop::sample::select(vec![OnConflict::Ignore, OnConflict::Replace, OnConflict::Reject]);
    let trace = option::of((text(), text()));
    let feedback = (option::of(group()), any::<bool>());
    let rest = (any::<i32>(), any::<bool>(), misfire, conflict, trace, feedback);
    (names, when, rest)
        .prop_map(|(names, when, rest)| {
            let mut spec = JobSpec::new(names.0, names.1, names.2);
            spec.content_type = ContentType::new("text/plain").unwrap();
            (spec.payload, spec.params) = (names.3, names.4);
            (spec.schedule, spec.retry, spec.run_timeout, spec.start_deadline, spec.misfire_after) = when;
            (spec.priority, spec.rely_on_previous_cycle, spec.misfire, spec.on_conflict) =
                (rest.0, rest.1, rest.2, rest.3);
            (spec.submit_node_group, spec.need_feedback) = rest.5;
            spec.trace = rest.4.map(|(traceparent, tracestate)| TraceContext { traceparent, tracestate });
            if rest.0 % 4 == 0 {
                spec.secret_params = SecretParams::new(spec.params.clone());
                spec.submitted_by = "shop".into();
            }
            Arc::new(spec)
        })
        .boxed()
}

fn request() -> BoxedStrategy<RequestKey> {
    prop_oneof![
        Just(RequestKey::None),
        (client(), any::<u64>(), fingerprint()).prop_map(|(client, sequence, asks)| RequestKey::Session {
            client,
            sequence,
            fingerprint: asks
        }),
        (request_id(), fingerprint()).prop_map(|(id, asks)| RequestKey::Id { id, fingerprint: asks }),
    ]
    .boxed()
}

fn fingerprint() -> BoxedStrategy<Fingerprint> {
    any::<u64>().prop_map(|sent| Fingerprint::of("call", &sent.to_le_bytes())).boxed()
}

fn action() -> BoxedStrategy<Action> {
    prop::sample::select(Action::ALL.to_vec()).boxed()
}

fn outcome() -> BoxedStrategy<Outcome> {
    (action(), payload(), text(), option::of(duration()))
        .prop_map(|(action, result, error, retry_after)| Outcome { action, result, error, retry_after })
        .boxed()
}

fn level() -> BoxedStrategy<BizLogLevel> {
    use BizLogLevel::{Debug, Error, Info, Warn};
    prop::sample::select(vec![Debug, Info, Warn, Error]).boxed()
}

fn offline_reason() -> BoxedStrategy<OfflineReason> {
    prop::sample::select(vec![OfflineReason::Silent, OfflineReason::Left, OfflineReason::Replaced]).boxed()
}

fn reclaim_reason() -> BoxedStrategy<ReclaimReason> {
    use ReclaimReason::{TimedOut, TrackerLeft, TrackerRestarted, TrackerSilent, Unknown};
    prop::sample::select(vec![TrackerSilent, TrackerLeft, TrackerRestarted, Unknown, TimedOut]).boxed()
}

pub(super) fn limits() -> BoxedStrategy<Limits> {
    let feedback = (any::<u64>(), duration(), any::<u32>());
    let new = Limits::default();
    let audit = prop_oneof![Just((new.audit_kept, new.audit_max)), (duration(), any::<u64>())];
    let durations = [duration(), duration(), duration(), duration(), duration(), duration(), duration()];
    (any::<(u32, u64, u32, u64, u64, u64)>(), durations, feedback, audit)
        .prop_map(
            move |(
                (
                    reclaims_max,
                    finished_runs_max,
                    biz_log_bytes_max,
                    job_log_bytes_max,
                    node_events_max,
                    stats_rows_max,
                ),
                [
                    request_window,
                    finished_kept,
                    offline_kept,
                    client_kept,
                    job_log_kept,
                    node_events_kept,
                    stats_kept,
                ],
                (feedback_max, feedback_kept, feedback_tries_max),
                (audit_kept, audit_max),
            )| Limits {
                audit_kept,
                audit_max,
                // Derived from values that are already generated, so that the golden bytes do not change.
                group_submits_max: audit_max ^ new.audit_max,
                token_submits_max: (audit_max ^ new.audit_max) / 2,
                group_waiting_max: (audit_max ^ new.audit_max) / 3,
                extension: Default::default(),
                job_log_kept,
                job_log_bytes_max,
                node_events_kept,
                node_events_max,
                reclaims_max,
                request_window,
                finished_kept,
                finished_runs_max,
                offline_kept,
                client_kept,
                biz_log_bytes_max,
                feedback_max,
                feedback_kept,
                feedback_tries_max,
                stats_kept,
                stats_rows_max,
            },
        )
        .boxed()
}

fn plan() -> BoxedStrategy<JobPlan> {
    let range = (timestamp(), timestamp(), any::<u64>()).prop_map(|(first, last, count)| SkippedRange {
        first,
        last,
        count,
    });
    let ranges = (option::of(timestamp()), option::of(range.clone()), option::of(range));
    (job(), any::<u32>(), timestamp(), ranges, vec(timestamp(), 0..5), any::<bool>())
        .prop_map(|(job, revision, after, (resumed, suspended, skipped), scheduled_times, ended)| JobPlan {
            job,
            revision,
            after,
            resumed,
            suspended,
            skipped,
            scheduled_times,
            ended,
        })
        .boxed()
}

fn execution_lines() -> BoxedStrategy<ExecutionLines> {
    let line = (timestamp(), level(), text()).prop_map(|(at, level, text)| BizLogLine { at, level, text });
    (execution(), any::<u64>(), vec(line, 0..4))
        .prop_map(|(execution, first, lines)| ExecutionLines { execution, first, lines })
        .boxed()
}

fn online() -> BoxedStrategy<TrackerOnline> {
    (group(), identity(), any::<u64>(), any::<u32>(), vec(kind(), 0..3), vec(execution(), 0..3))
        .prop_map(|(node_group, identity, incarnation, capacity, kinds, held_executions)| TrackerOnline {
            node_group,
            identity,
            incarnation,
            capacity,
            kinds,
            held_executions,
        })
        .boxed()
}

fn histogram() -> BoxedStrategy<Histogram> {
    let durations = |durations: Vec<Millis>| {
        let mut histogram = Histogram::default();
        durations.into_iter().for_each(|span| histogram.add(span));
        histogram
    };
    vec(duration(), 0..4).prop_map(durations).boxed()
}

fn process_stats() -> BoxedStrategy<ProcessStats> {
    (any::<[u64; 4]>(), duration())
        .prop_map(|([memory_bytes, threads, tasks, open_files], cpu)| ProcessStats {
            memory_bytes,
            cpu,
            threads,
            tasks,
            open_files,
        })
        .boxed()
}

fn tracker_stats() -> BoxedStrategy<TrackerStats> {
    (any::<[u64; 7]>(), duration(), process_stats())
        .prop_map(|(n, running_time, process)| TrackerStats {
            exe_success: n[0],
            exe_failed: n[1],
            exe_later: n[2],
            exe_exception: n[3],
            running_time,
            fail_store_bytes: n[4],
            running: n[5],
            slots: n[6],
            process,
        })
        .boxed()
}

fn jobtracker_stats() -> BoxedStrategy<JobTrackerStats> {
    (any::<[u64; 5]>(), process_stats())
        .prop_map(|(n, process)| JobTrackerStats {
            process,
            memtable_bytes: n[0],
            block_cache_bytes: n[1],
            sst_bytes: n[2],
            pending_compaction_bytes: n[3],
            apply_lag: n[4],
        })
        .boxed()
}

fn group_stats() -> BoxedStrategy<GroupStats> {
    (group_row(), any::<[u64; 3]>(), duration(), [histogram(), histogram(), histogram()])
        .prop_map(|(counts, [waiting, ready, executing], oldest_ready, [wait, run, cron_lateness])| {
            GroupStats { counts, waiting, ready, executing, oldest_ready, wait, run, cron_lateness }
        })
        .boxed()
}

fn stats() -> BoxedStrategy<Stats> {
    let of_group = (group(), group_stats()).prop_map(|(node_group, source)| GroupSample {
        node_group,
        waiting: source.waiting,
        ready: source.ready,
        executing: source.executing,
        oldest_ready: source.oldest_ready,
        wait: source.wait,
        run: source.run,
        cron_lateness: source.cron_lateness,
    });
    let of_tracker = (timestamp(), group(), identity(), tracker_stats()).prop_map(
        |(minute, node_group, identity, stats)| TrackerSample { minute, node_group, identity, stats },
    );
    let of_jobtracker =
        (identity(), jobtracker_stats()).prop_map(|(name, stats)| JobTrackerSample { name, stats });
    (vec(of_group, 0..2), vec(of_tracker, 0..2), vec(of_jobtracker, 0..2))
        .prop_map(|(groups, trackers, jobtrackers)| Stats { groups, trackers, jobtrackers })
        .boxed()
}

fn alarm_rule() -> BoxedStrategy<AlarmRule> {
    // Only the rules of the first release, because the generated values appear in the golden bytes.
    prop::sample::select(&AlarmRule::ALL[..14]).boxed()
}

fn subject() -> BoxedStrategy<AlarmSubject> {
    name(|text| AlarmSubject::new(text).unwrap()).boxed()
}

fn target() -> BoxedStrategy<AlarmTarget> {
    name(|text| AlarmTarget::new(text).unwrap()).boxed()
}

fn alarm_id() -> BoxedStrategy<AlarmId> {
    position().prop_map(AlarmId).boxed()
}

fn alarm_event() -> BoxedStrategy<AlarmTransition> {
    prop::sample::select(vec![AlarmTransition::Raised, AlarmTransition::Recovered]).boxed()
}

fn reading() -> BoxedStrategy<AlarmReading> {
    let severity = prop::sample::select(vec![AlarmSeverity::Warning, AlarmSeverity::Critical]);
    (severity, any::<i64>(), any::<i64>(), text())
        .prop_map(|(severity, value, threshold, text)| AlarmReading { severity, value, threshold, text })
        .boxed()
}

fn alarm_command() -> BoxedStrategy<Command> {
    let to = prop_oneof![reading().prop_map(AlarmState::Raised), Just(AlarmState::Recovered)];
    let change =
        (alarm_rule(), subject(), to).prop_map(|(rule, subject, to)| AlarmChange { rule, subject, to });
    let notified = (alarm_rule(), subject(), alarm_id(), target(), alarm_event()).prop_map(
        |(rule, subject, id, target, event)| AlarmDelivery { rule, subject, id, target, transition: event },
    );
    let silence = (alarm_rule(), option::of(subject()), option::of(timestamp()), identity())
        .prop_map(|(rule, subject, until, by)| SilenceAlarm { rule, subject, until, by });
    prop_oneof![
        vec(change, 0..3).prop_map(|changes| Command::SetAlarms(SetAlarms { changes })),
        vec(notified, 0..3)
            .prop_map(|notified| Command::AlarmsNotified(AlarmsNotified { deliveries: notified })),
        silence.prop_map(Command::SilenceAlarm),
    ]
    .boxed()
}

fn alarm_row() -> BoxedStrategy<Row> {
    let notified = (target(), alarm_event(), timestamp(), any::<u32>())
        .prop_map(|(target, event, at, times)| LastNotification { target, transition: event, at, times });
    let alarm = (
        alarm_id(),
        timestamp(),
        option::of(timestamp()),
        timestamp(),
        reading(),
        any::<bool>(),
        vec(notified, 0..3),
    );
    let alarm = alarm.prop_map(|(id, raised, recovered, seen, reading, silenced, notified)| {
        let extension = Default::default();
        Row::Alarm(Box::new(AlarmRow { id, raised, recovered, seen, reading, silenced, notified, extension }))
    });
    let silence = (timestamp(), timestamp(), identity())
        .prop_map(|(since, until, by)| Row::Silence(Box::new(SilenceRow { since, until, by })));
    prop_oneof![alarm, silence].boxed()
}

fn job_ref() -> BoxedStrategy<JobRef> {
    prop_oneof![
        job().prop_map(JobRef::Id),
        (group(), task()).prop_map(|(group, task)| JobRef::Key(group, task))
    ]
    .boxed()
}

fn on_job() -> BoxedStrategy<JobOperation> {
    (request(), job_ref(), any::<u32>(), text())
        .prop_map(|(request, job, expected_revision, reason)| JobOperation {
            request,
            job,
            expected_revision,
            reason,
        })
        .boxed()
}

fn schedule_patch() -> BoxedStrategy<SchedulePatch> {
    let repeat =
        (option::of(duration()), option::of(option::of(any::<u64>())), option::of(option::of(timestamp())));
    prop_oneof![
        Just(SchedulePatch::RealTime),
        timestamp().prop_map(SchedulePatch::TriggerTime),
        (option::of(text()), option::of(text()), option::of(Just(DstRule::ShiftBoth)))
            .prop_map(|(expression, time_zone, dst)| SchedulePatch::Cron { expression, time_zone, dst }),
        repeat.prop_map(|(interval, count, first)| SchedulePatch::Repeat { interval, count, first }),
    ]
    .boxed()
}

fn patch() -> BoxedStrategy<JobPatch> {
    let fields = (spec(), any::<[bool; 7]>(), option::of(schedule_patch()));
    let rest = (option::of(option::of(duration())), option::of(option::of(duration())), any::<[bool; 5]>());
    (fields, rest)
        .prop_map(|((spec, has, schedule), (run_timeout, start_deadline, more))| JobPatch {
            node_group: has[0].then(|| spec.node_group.clone()),
            kind: has[1].then(|| spec.kind.clone()),
            content_type: has[2].then(|| spec.content_type.clone()),
            payload: has[3].then(|| spec.payload.clone()),
            params: has[4].then(|| spec.params.clone()),
            priority: has[5].then_some(spec.priority),
            schedule,
            retries_max: has[6].then_some(spec.retry.retries_max),
            backoff: more[0].then_some(spec.retry.backoff),
            run_timeout,
            start_deadline,
            rely_on_previous_cycle: more[1].then_some(spec.rely_on_previous_cycle),
            misfire: more[2].then_some(spec.misfire),
            misfire_after: more[3].then_some(spec.misfire_after),
            need_feedback: more[4].then_some(spec.need_feedback),
            submit_node_group: more[4].then(|| spec.submit_node_group.clone()),
            secret_params: (!spec.secret_params.is_empty()).then(|| spec.secret_params.clone()),
            extension: Default::default(),
        })
        .boxed()
}

fn update() -> BoxedStrategy<Update> {
    (request(), job_ref(), any::<u32>(), option::of(patch()), text())
        .prop_map(|(request, job, expected_revision, patch, reason)| Update {
            request,
            job,
            expected_revision,
            patch: patch.map(Box::new),
            reason,
        })
        .boxed()
}

/// Generates pause, resume, drain, undrain and concurrency commands.
fn flow_control_command() -> BoxedStrategy<Command> {
    prop_oneof![
        (group(), text(), text()).prop_map(|(node_group, by, reason)| Command::PauseQueue(PauseQueue {
            node_group,
            by,
            reason
        })),
        group().prop_map(|node_group| Command::ResumeQueue(ResumeQueue { node_group })),
        (group(), identity(), text(), text(), any::<bool>()).prop_map(
            |(node_group, identity, by, reason, leave)| Command::Drain(Drain {
                node_group,
                identity,
                by,
                reason,
                leave
            })
        ),
        (group(), identity())
            .prop_map(|(node_group, identity)| Command::Undrain(Undrain { node_group, identity })),
        (group(), identity(), option::of(any::<u32>())).prop_map(|(node_group, identity, slots)| {
            Command::SetSlots(SetSlots { node_group, identity, slots })
        }),
    ]
    .boxed()
}

pub(super) fn command() -> BoxedStrategy<Command> {
    let retry_of =
        prop_oneof![run().prop_map(RetryTarget::Run), job_ref().prop_map(RetryTarget::LastDead)].boxed();
    let completion = (execution(), run(), outcome(), any::<bool>())
        .prop_map(|(execution, run, outcome, resent)| Completion { execution, run, outcome, resent });
    let requests = prop_oneof![
        identity().prop_map(|identity| Command::ClientOpen(ClientOpen { identity })),
        (request(), vec(spec(), 0..3), vec(any::<u32>(), 0..3))
            .prop_map(|(request, jobs, rejected)| Command::Submit(Submit { request, jobs, rejected })),
        (request(), job_ref(), text()).prop_map(|(request, job, reason)| Command::Cancel(Cancel {
            request,
            job,
            reason
        })),
        (request(), run(), text()).prop_map(|(request, run, reason)| Command::Terminate(Terminate {
            request,
            run,
            reason
        })),
        (request(), retry_of, text()).prop_map(|(request, source, reason)| Command::Retry(Retry {
            request,
            target: source,
            reason
        })),
        on_job().prop_map(Command::Suspend),
        on_job().prop_map(Command::Resume),
        on_job().prop_map(Command::Trigger),
        on_job().prop_map(Command::Delete),
        update().prop_map(Command::Update),
        online().prop_map(Command::TrackerOnline),
        (session(), offline_reason())
            .prop_map(|(session, reason)| Command::TrackerOffline(TrackerOffline { session, reason })),
        (session(), any::<u32>())
            .prop_map(|(session, runs_max)| Command::Dispatch(Dispatch { session, runs_max })),
        (session(), any::<u32>(), prop_oneof![Just(RunClass::Ordinary), Just(RunClass::SuspectedPoison)])
            .prop_map(|(session, runs_max, class)| Command::DispatchOnly(DispatchOnly {
                dispatch: Dispatch { session, runs_max },
                class
            })),
    ];
    let rest = prop_oneof![
        (vec(execution(), 0..4), any::<bool>())
            .prop_map(|(executions, started)| Command::Return(Return { executions, started })),
        vec(completion, 0..3).prop_map(|results| Command::Complete(Complete { results })),
        (vec(execution(), 0..4), reclaim_reason())
            .prop_map(|(executions, reason)| Command::Reclaim(Reclaim { executions, reason })),
        vec(plan(), 0..3).prop_map(|jobs| Command::Plan(Plan { jobs })),
        Just(Command::Tick),
        vec(execution_lines(), 0..3).prop_map(|lines| Command::BizLog(BizLog { lines })),
        Just(Command::Expire),
        (limits(), proptest::option::of(limits())).prop_map(|(limits, instead_of)| Command::SetLimits(
            SetLimits { limits, expected: instead_of.map(Box::new) }
        )),
        group().prop_map(|node_group| Command::DeleteGroup(DeleteGroup { node_group })),
        stats().prop_map(Command::Stats),
    ];
    let once =
        (request_id(), fingerprint(), flow_control_command()).prop_map(|(id, fingerprint, operation)| {
            Command::Deduplicated(Deduplicated { id, fingerprint, inner: Box::new(operation) })
        });
    let operation = prop_oneof![
        on_job().prop_map(Command::Suspend),
        flow_control_command(),
        once.clone(),
        note().prop_map(Command::Note)
    ];
    let by = (actor(), operation)
        .prop_map(|(actor, operation)| Command::Audited(Audited { actor, inner: Box::new(operation) }));
    let level = any::<u32>().prop_map(|to| Command::RaiseLevel(RaiseLevel { to }));
    prop_oneof![
        requests,
        rest,
        feedback_command(),
        flow_control_command(),
        alarm_command(),
        once,
        level,
        set_token(),
        by,
        purge_command()
    ]
    .boxed()
}

fn purge_command() -> BoxedStrategy<Command> {
    let range = (job(), job(), any::<u32>()).prop_map(|(from, to, jobs)| JobIdRange { from, to, jobs });
    let free = (group(), vec((task(), task()), 0..2), vec(task(), 0..3))
        .prop_map(|(node_group, ranges, single_keys)| PurgedTaskKeys { node_group, ranges, single_keys });
    (any::<u64>(), vec((group(), any::<u32>()), 0..3), vec(range, 0..3), vec(free, 0..2))
        .prop_map(|(as_of_index, runs, jobs, tasks)| Command::Purge(Purge { as_of_index, runs, jobs, tasks }))
        .boxed()
}

fn actor() -> BoxedStrategy<Actor> {
    let token =
        ("[a-z]{1,3}", text(), prop::sample::select(Role::ALL.to_vec())).prop_map(|(id, name, role)| {
            Principal::Token { id: TokenId::new(id).expect("the token id is valid"), name, role }
        });
    let identity = prop_oneof![Just(Principal::Anybody), Just(Principal::Owner), token];
    (identity, "|::1|192[.]168[.]0[.]1").prop_map(|(identity, from)| Actor { who: identity, from }).boxed()
}

fn new_token() -> BoxedStrategy<NewToken> {
    let scope = (vec(group(), 0..3), vec(kind(), 0..3)).prop_map(|(groups, kinds)| Scope { groups, kinds });
    let rest = (any::<[u8; 32]>(), proptest::option::of(timestamp()), text());
    (identity(), prop::sample::select(Role::ALL.to_vec()), scope, rest)
        .prop_map(|(name, role, scope, (hash, expires, by))| NewToken {
            name,
            role,
            scope,
            hash,
            expires,
            by,
        })
        .boxed()
}

fn set_token() -> BoxedStrategy<Command> {
    let id = "[a-z]{1,3}".prop_map(|id| TokenId::new(id).expect("the token id is valid"));
    prop_oneof![
        (id.clone(), new_token()).prop_map(|(id, token)| SetToken::Create(id, token)),
        id.clone().prop_map(SetToken::Revoke),
        id.prop_map(SetToken::Used),
    ]
    .prop_map(Command::SetToken)
    .boxed()
}

fn feedback_command() -> BoxedStrategy<Command> {
    let failure = (run(), any::<u32>(), text()).prop_map(|(run, attempt, error)| FeedbackFailure {
        run,
        attempt,
        error,
    });
    let selector = prop_oneof![
        vec(run(), 0..4).prop_map(FeedbackSelector::Runs),
        Just(FeedbackSelector::Dead),
        Just(FeedbackSelector::Pending)
    ];
    prop_oneof![
        (group(), vec(run(), 0..4))
            .prop_map(|(client_group, runs)| Command::AckFeedback(AckFeedback { client_group, runs })),
        (group(), vec(failure, 0..3)).prop_map(|(client_group, failures)| {
            Command::FeedbackFailed(FeedbackFailed { client_group, failures })
        }),
        (group(), selector.clone()).prop_map(|(client_group, selector)| Command::FeedbackRetry(
            FeedbackRetry { client_group, selector }
        )),
        (group(), selector).prop_map(|(client_group, selector)| Command::FeedbackDrop(FeedbackDrop {
            client_group,
            selector
        })),
    ]
    .boxed()
}

pub(super) fn entry() -> BoxedStrategy<LogEntry> {
    (timestamp(), vec(command(), 0..5)).prop_map(|(at, commands)| LogEntry { at, commands }).boxed()
}

fn skip_reason() -> BoxedStrategy<SkipReason> {
    use SkipReason::{DeadlinePassed, Misfired, PreviousStillActive, Superseded, Suspended, TooManyActive};
    let all = vec![PreviousStillActive, Misfired, DeadlinePassed, Superseded, TooManyActive, Suspended];
    prop::sample::select(all).boxed()
}

fn final_state() -> BoxedStrategy<FinalState> {
    prop_oneof![
        prop::sample::select(vec![
            FinalState::Succeeded,
            FinalState::Failed,
            FinalState::Dead,
            FinalState::Cancelled
        ]),
        (skip_reason(), timestamp(), any::<u64>()).prop_map(|(reason, last, count)| FinalState::Skipped {
            reason,
            last,
            count
        }),
    ]
    .boxed()
}

fn submit_result() -> BoxedStrategy<SubmitReply> {
    prop_oneof![
        job().prop_map(SubmitReply::Accepted),
        job().prop_map(SubmitReply::Exists),
        (job(), any::<u32>()).prop_map(|(job, revision)| SubmitReply::Replaced(job, revision)),
        job().prop_map(SubmitReply::Conflict),
        Just(SubmitReply::Rejected),
    ]
    .boxed()
}

fn cancel_result() -> BoxedStrategy<CancelReply> {
    prop_oneof![
        job().prop_map(CancelReply::Cancelled),
        job().prop_map(CancelReply::CancelRequested),
        (job(), final_state()).prop_map(|(job, final_state)| CancelReply::AlreadyFinished(job, final_state)),
        Just(CancelReply::NotFound),
    ]
    .boxed()
}

fn operation_result() -> BoxedStrategy<OperationReply> {
    use OperationReply::{
        AlreadyFinished, AlreadyReady, AlreadyRunning, AlreadySuspended, CancelRequested, Deleted, Ended,
        NotFound, NotSuspended, Resumed, StillExecuting, Suspended, Triggered,
    };
    let of_job = [Suspended, AlreadySuspended, Resumed, NotSuspended, Ended, Deleted, CancelRequested];
    let of_run = [Triggered, AlreadyReady, AlreadyRunning, StillExecuting];
    prop_oneof![
        (prop::sample::select(of_job.to_vec()), job()).prop_map(|(reply, job)| reply(job)),
        (prop::sample::select(of_run.to_vec()), run()).prop_map(|(reply, run)| reply(run)),
        (job(), final_state()).prop_map(|(job, final_state)| AlreadyFinished(job, final_state)),
        Just(NotFound),
    ]
    .boxed()
}

fn update_result() -> BoxedStrategy<UpdateReply> {
    prop_oneof![
        (job(), any::<u32>()).prop_map(|(job, revision)| UpdateReply::Updated(job, revision)),
        (job(), any::<u32>()).prop_map(|(job, revision)| UpdateReply::RevisionConflict(job, revision)),
        (job(), final_state()).prop_map(|(job, final_state)| UpdateReply::AlreadyFinished(job, final_state)),
        Just(UpdateReply::NotFound),
        job().prop_map(UpdateReply::KeyTaken),
        job().prop_map(UpdateReply::TypeDiffers),
        text().prop_map(UpdateReply::Invalid),
        Just(UpdateReply::Rejected),
    ]
    .boxed()
}

fn rejection() -> BoxedStrategy<Rejection> {
    let later = prop_oneof![
        (job(), any::<u32>()).prop_map(|(job, revision)| Rejection::RevisionDiffers { job, revision }),
        job().prop_map(Rejection::NoDeadRun),
        Just(Rejection::UnknownJob),
        job().prop_map(Rejection::TooManyActive),
    ];
    prop_oneof![
        later,
        client().prop_map(Rejection::UnknownClient),
        (client(), any::<u64>()).prop_map(|(client, sequence)| Rejection::RequestTooOld { client, sequence }),
        session().prop_map(Rejection::UnknownSession),
        session().prop_map(Rejection::Draining),
        group().prop_map(Rejection::Paused),
        (group(), identity()).prop_map(|(group, who)| Rejection::UnknownTracker(group, who)),
        (group(), identity()).prop_map(|(group, who)| Rejection::TrackerOffline(group, who)),
        run().prop_map(Rejection::UnknownRun),
        run().prop_map(Rejection::NotExecuting),
        run().prop_map(Rejection::StillActive),
        job().prop_map(Rejection::KeyTaken),
        job().prop_map(Rejection::PlanOutdated),
        Just(Rejection::RequestMismatch),
        text().prop_map(Rejection::InvalidLimits),
        Just(Rejection::LimitsChanged),
        group().prop_map(Rejection::UnknownGroup),
        (group(), any::<[u64; 3]>()).prop_map(|(node_group, [active, retained, online])| {
            Rejection::GroupInUse { node_group, active, retained, online }
        }),
    ]
    .boxed()
}

/// Generates every reply except `Dispatched`, which is never encoded.
pub(super) fn reply() -> BoxedStrategy<Reply> {
    prop_oneof![
        Just(Reply::Done),
        client().prop_map(Reply::ClientOpened),
        vec(submit_result(), 0..5).prop_map(Reply::Submitted),
        cancel_result().prop_map(Reply::Cancelled),
        execution().prop_map(Reply::Terminating),
        run().prop_map(Reply::Retried),
        operation_result().prop_map(Reply::Operation),
        update_result().prop_map(Reply::Updated),
        any::<bool>().prop_map(Reply::Changed),
        session().prop_map(Reply::Online),
        vec(prop::sample::select(vec![CompleteReply::Accepted, CompleteReply::Stale]), 0..5)
            .prop_map(Reply::Completed),
        rejection().prop_map(Reply::Rejected),
        any::<u32>().prop_map(Reply::FeedbackMoved),
    ]
    .boxed()
}

fn stored_response() -> BoxedStrategy<StoredReply> {
    prop_oneof![
        vec(submit_result(), 0..5).prop_map(StoredReply::Submitted),
        cancel_result().prop_map(StoredReply::Cancelled),
        execution().prop_map(StoredReply::Terminating),
        run().prop_map(StoredReply::Retried),
        operation_result().prop_map(StoredReply::Operation),
        update_result().prop_map(StoredReply::Updated),
        rejection().prop_map(StoredReply::Rejected),
        Just(StoredReply::Done),
        any::<bool>().prop_map(StoredReply::Changed),
        any::<u32>().prop_map(StoredReply::FeedbackMoved),
    ]
    .boxed()
}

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

pub(super) fn active_run() -> BoxedStrategy<ActiveRun> {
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
            }
        })
        .boxed()
}

fn history_row() -> BoxedStrategy<HistoryRow> {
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
        })
        .boxed()
}

fn hold() -> BoxedStrategy<Hold> {
    (timestamp(), text(), text()).prop_map(|(since, by, reason)| Hold { since, by, reason }).boxed()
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

fn group_row() -> BoxedStrategy<GroupRow> {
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

fn meta() -> BoxedStrategy<MetaRow> {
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

fn note() -> BoxedStrategy<Note> {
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

fn audit_row() -> BoxedStrategy<AuditRow> {
    (timestamp(), actor(), audit_event(), text(), text())
        .prop_map(|(at, actor, event, signed_by, reason)| AuditRow { at, actor, event, signed_by, reason })
        .boxed()
}

pub(super) fn row() -> BoxedStrategy<Row> {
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
        vec(run(), 0..4).prop_map(Row::Finished),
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
