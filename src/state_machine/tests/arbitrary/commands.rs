//! Strategies for commands and the log entries that contain them.

use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use raftsman_domain::BizLogLine;

use super::alarms::alarm_command;
use super::audit::{actor, note};
use super::specs::{patch, spec};
use super::statistics::stats;
use super::tokens::set_token;
use super::{
    client, execution, fingerprint, group, identity, job, kind, level, limits, offline_reason, outcome,
    reclaim_reason, request_id, run, session, task, text, timestamp,
};
use crate::Envelope;
use crate::schema::command::{
    AckFeedback, BizLog, Cancel, ClientOpen, Command, Complete, Completion, DeleteGroup, Dispatch, Drain,
    ExecutionLines, FeedbackDrop, FeedbackFailed, FeedbackFailure, FeedbackRetry, FeedbackSelector,
    JobIdRange, JobOperation, JobPlan, JobRef, LogEntry, PauseQueue, Plan, Purge, PurgedTaskKeys, RaiseLevel,
    Reclaim, RequestKey, ResumeQueue, Retry, RetryFrom, RetryTarget, Return, RunClass, SetLimits, SetSlots,
    SkippedRange, Submit, Terminate, TrackerOffline, TrackerOnline, Undrain, Update,
};

pub(super) fn request() -> BoxedStrategy<RequestKey> {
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
            extension: Default::default(),
        })
        .boxed()
}

fn execution_lines() -> BoxedStrategy<ExecutionLines> {
    let line = (timestamp(), level(), text()).prop_map(|(at, level, text)| BizLogLine { at, level, text });
    (execution(), any::<u64>(), vec(line, 0..4))
        .prop_map(|(execution, first, lines)| ExecutionLines { execution, first, lines })
        .boxed()
}

pub(super) fn online() -> BoxedStrategy<TrackerOnline> {
    (group(), identity(), any::<u64>(), any::<u32>(), vec(kind(), 0..3), vec(execution(), 0..3))
        .prop_map(|(node_group, identity, incarnation, capacity, kinds, held_executions)| TrackerOnline {
            node_group,
            identity,
            incarnation,
            capacity,
            kinds,
            held_executions,
            extension: Default::default(),
            labels: None,
        })
        .boxed()
}

fn job_ref() -> BoxedStrategy<JobRef> {
    prop_oneof![
        job().prop_map(JobRef::Id),
        (group(), task()).prop_map(|(group, task)| JobRef::Key(group, task))
    ]
    .boxed()
}

pub(super) fn on_job() -> BoxedStrategy<JobOperation> {
    (request(), job_ref(), any::<u32>(), text())
        .prop_map(|(request, job, expected_revision, reason)| JobOperation {
            request,
            job,
            expected_revision,
            reason,
        })
        .boxed()
}

pub(super) fn update() -> BoxedStrategy<Update> {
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
            reason,
            until: None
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

pub(in crate::tests) fn command() -> BoxedStrategy<Envelope> {
    let retry_of =
        prop_oneof![run().prop_map(RetryTarget::Run), job_ref().prop_map(RetryTarget::LastDead)].boxed();
    let completion =
        (execution(), run(), outcome(), any::<bool>()).prop_map(|(execution, run, outcome, resent)| {
            Completion { execution, run, outcome, resent, extension: Default::default() }
        });
    let requests = prop_oneof![
        identity().prop_map(|identity| Command::ClientOpen(ClientOpen { identity })),
        (request(), vec(spec(), 0..3), vec(any::<u32>(), 0..3)).prop_map(|(request, jobs, rejected)| {
            Command::Submit(Submit { request, jobs, rejected, outbox: None })
        }),
        (request(), job_ref(), text()).prop_map(|(request, job, reason)| Command::Cancel(Cancel {
            request,
            job,
            reason,
            rejects_approval: false
        })),
        (request(), run(), text()).prop_map(|(request, run, reason)| Command::Terminate(Terminate {
            request,
            run,
            reason,
            cleanup: false
        })),
        (request(), retry_of, text()).prop_map(|(request, source, reason)| Command::Retry(Retry {
            request,
            target: source,
            reason,
            from: RetryFrom::Failure
        })),
        on_job().prop_map(Command::suspend),
        on_job().prop_map(Command::Resume),
        on_job().prop_map(Command::trigger),
        on_job().prop_map(Command::Delete),
        update().prop_map(Command::Update),
        online().prop_map(Command::TrackerOnline),
        (session(), offline_reason())
            .prop_map(|(session, reason)| Command::TrackerOffline(TrackerOffline { session, reason })),
        (session(), any::<u32>()).prop_map(|(session, runs_max)| Command::Dispatch(Dispatch {
            session,
            runs_max,
            only: None
        })),
        (session(), any::<u32>(), prop_oneof![Just(RunClass::Ordinary), Just(RunClass::SuspectedPoison)])
            .prop_map(|(session, runs_max, class)| Command::Dispatch(Dispatch {
                session,
                runs_max,
                only: Some(class)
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
            Envelope::from(operation).with_request(RequestKey::Id { id, fingerprint })
        });
    let operation = prop_oneof![
        bare(on_job().prop_map(Command::suspend)),
        bare(flow_control_command()),
        once.clone(),
        bare(note().prop_map(Command::Note))
    ];
    let by = (actor(), operation).prop_map(|(actor, operation)| operation.with_actor(actor));
    let level = any::<u32>().prop_map(|to| Command::RaiseLevel(RaiseLevel { to }));
    prop_oneof![
        bare(requests),
        bare(rest),
        bare(feedback_command()),
        bare(flow_control_command()),
        bare(alarm_command()),
        once,
        bare(level),
        bare(set_token()),
        by,
        bare(purge_command())
    ]
    .boxed()
}

pub(super) fn bare(command: impl Strategy<Value = Command> + 'static) -> BoxedStrategy<Envelope> {
    command.prop_map(Envelope::from).boxed()
}

fn purge_command() -> BoxedStrategy<Command> {
    let range = (job(), job(), any::<u32>()).prop_map(|(from, to, jobs)| JobIdRange { from, to, jobs });
    let free = (group(), vec((task(), task()), 0..2), vec(task(), 0..3))
        .prop_map(|(node_group, ranges, single_keys)| PurgedTaskKeys { node_group, ranges, single_keys });
    (any::<u64>(), vec((group(), any::<u32>()), 0..3), vec(range, 0..3), vec(free, 0..2))
        .prop_map(|(as_of_index, runs, jobs, tasks)| Command::Purge(Purge { as_of_index, runs, jobs, tasks }))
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

pub(in crate::tests) fn entry() -> BoxedStrategy<LogEntry> {
    (timestamp(), vec(command(), 0..5)).prop_map(|(at, commands)| LogEntry { at, commands }).boxed()
}
