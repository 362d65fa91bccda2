//! Each warning appears in one example, and not in a similar one.

use std::collections::BTreeSet;

use raftsman_domain::WarningCode as Code;
use raftsman_protocol::pb;
use raftsman_state_machine::Command;
use raftsman_state_machine::schema::command::{RequestKey, Submit};
use raftsman_state_machine::schema::level::{CHECKPOINTS, NEWEST};

use super::definition::{Definition, Edit};
use super::examples::{hourly, pipeline, played};
use super::history::Action::{
    Backfill, BackfillMissing, BulkRetry, Deploy, RetryJob, RetryRun, Suspend, Trigger, Update,
};
use super::history::Choice::Continue;
use super::history::Event::{Drain, End, Expire, FailAt, NextHour, Send, Start};
use super::history::{Event, Source};
use super::requests::{Mode, Request, Response, block_on};
use super::scenario::Scenario;
use super::worker::Ending;
use crate::common::backend::Backend as _;

/// A code, a response that has it, and a response that lacks it.
type Example = (Code, [Response; 2]);

#[test]
fn every_warning_appears_only_with_its_cause() {
    let examples = [
        about_runs(),
        about_substitutes(),
        about_changes(),
        about_backfills(),
        about_advice(),
        about_executions(),
    ]
    .concat();
    let wrong = Vec::from_iter(examples.iter().filter(|(code, [with, without])| {
        !with.warns_of(&[*code])
            || !without.error.is_empty()
            || without.outcome.is_empty()
            || without.warns_of(&[*code])
    }));
    assert!(wrong.is_empty(), "{wrong:#?}");
    let covered = BTreeSet::from_iter(examples.iter().chain(&mistakes()).map(|(code, _)| code.as_str()));
    assert_eq!(covered, BTreeSet::from_iter(Code::ALL.iter().map(|(name, _)| *name)));
}

#[test]
fn new_work_with_a_mistake_is_rejected() {
    for (code, [with, without]) in mistakes() {
        assert!(!with.is_accepted && !with.error.is_empty(), "{code:?}: {with:?}");
        assert!(without.is_accepted && without.codes().is_empty(), "{code:?}: {without:?}");
    }
}

#[test]
fn stored_work_with_a_mistake_is_accepted_until_it_changes() {
    let job = |input| {
        let mut job = pb::Job { task_id: "stored".into(), ..Definition { input, ..pipeline() }.job() };
        job.steps[0].set_when(pb::When::Always);
        job
    };
    let scenario = deployed();
    let spec = raftsman_protocol::parse_job(job(0), scenario.cluster.now()).unwrap();
    let submit = Submit::new(RequestKey::None, vec![spec.into()]);
    block_on(scenario.cluster.commit(Command::Submit(submit).into())).unwrap();
    for request in [Request::apply, Request::replace] {
        assert_eq!(send(&scenario, &request(job(0))).error, "");
        assert!(!send(&scenario, &request(job(1))).is_accepted);
    }
}

/// Each history ends with the retry of a failure for which another run has made up, or has tried to.
fn about_substitutes() -> Vec<Example> {
    let (fail, trigger, retry) = (FailAt(0), Send(Trigger), |run| Send(RetryRun(run, Continue)));
    let histories = [
        (vec![trigger, fail, trigger, fail, retry(1)], retry(1)),
        (vec![NextHour, fail, trigger, fail, retry(1), fail, retry(1)], retry(1)),
        (vec![NextHour, fail, Send(Backfill(1)), fail, trigger], retry(0)),
        ([vec![NextHour], [fail, trigger].repeat(18)].concat(), retry(18)),
    ];
    Vec::from_iter(histories.map(|(before, last)| {
        (
            Code::RepeatsTrigger,
            [Drain, fail].map(|end| after(&hourly(), &[&before[..], &[end, last]].concat())),
        )
    }))
}

/// Retries a run, with or without a confirmation, after its worker has returned with or without the execution.
fn retry_after_silence(still_runs: bool, mode: Mode, allow_repeat: bool) -> Response {
    let mut scenario =
        played(NEWEST, Source::Code, &Definition { at_most_once: true, ..Definition::default() }, &[]);
    scenario.worker.outlast_silence(&scenario.cluster, still_runs);
    let call = scenario.operator.prepare(&scenario.cluster, RetryRun(0, Continue)).unwrap();
    let Request::Retry(retry) = call.request else { panic!("the request is no retry") };
    block_on(Request::Retry(pb::RetryRequest { allow_repeat, ..retry }).send(&scenario.cluster, mode))
}

fn about_executions() -> Vec<Example> {
    vec![(
        Code::StillExecuting,
        [true, false].map(|still_runs| retry_after_silence(still_runs, Mode::DryRun, false)),
    )]
}

#[test]
fn no_flag_starts_a_retry_beside_its_execution() {
    for allow_repeat in [false, true] {
        let response = retry_after_silence(true, Mode::Real, allow_repeat);
        assert!(!response.is_accepted && response.error.contains("is still executing"), "{response:?}");
        assert!(retry_after_silence(false, Mode::Real, allow_repeat).is_accepted);
    }
}

fn about_runs() -> Vec<Example> {
    let plain = Definition::default();
    let at_most_once = Definition { at_most_once: true, ..Definition::default() };
    let resumable = Definition { checkpoints: true, ..hourly() };
    let retry = Send(RetryRun(0, Continue));
    vec![
        (Code::RepeatsSuccess, [Drain, FailAt(0)].map(|end| after(&plain, &[end, retry]))),
        (
            Code::RepeatsUnknownOutcome,
            [Ending::Loss, Ending::Failure]
                .map(|ending| after(&at_most_once, &[End(ending), Send(BulkRetry)])),
        ),
        (
            Code::RepeatsUnknownOutcome,
            [Ending::Loss, Ending::Failure].map(|ending| {
                // Retention removes the run of the step before that of its workflow.
                after(
                    &Definition { at_most_once: true, ..pipeline() },
                    &[End(ending), Expire, Send(BulkRetry)],
                )
            }),
        ),
        (
            Code::RepeatsStartedWork,
            [&resumable, &hourly()].map(|job| after(job, &[NextHour, FailAt(0), Send(Backfill(1))])),
        ),
        (
            Code::RepeatsTrigger,
            [Drain, FailAt(0)].map(|end| {
                after(&hourly(), &[NextHour, FailAt(0), Send(Trigger), end, Send(RetryRun(1, Continue))])
            }),
        ),
        (
            Code::RepeatsNewerJob,
            [Send(Deploy(Edit::Nothing)), Drain].map(|event| {
                let mut scenario = played(NEWEST, Source::Code, &plain, &[FailAt(0)]);
                let call = scenario.operator.prepare(&scenario.cluster, RetryRun(0, Continue)).unwrap();
                scenario.play(&[event, Drain]);
                send(&scenario, &call.request)
            }),
        ),
        (
            Code::RepeatsSettledRun,
            [1, 0].map(|run| after(&plain, &[FailAt(0), retry, FailAt(0), Send(RetryRun(run, Continue))])),
        ),
        (
            Code::CheckpointsOfOtherInput,
            [Edit::Input, Edit::Retries]
                .map(|edit| after(&resumable, &[NextHour, FailAt(0), Send(Update(edit)), retry])),
        ),
        (
            Code::OtherRunsMatch,
            [FailAt(0), Drain].map(|first| {
                after(&hourly(), &[NextHour, first, NextHour, FailAt(0), Send(RetryJob(Continue))])
            }),
        ),
    ]
}

fn about_changes() -> Vec<Example> {
    let update = Send(Update(Edit::Input));
    let replace_parked = |edit| {
        let events = [NextHour, End(Ending::Snooze), Send(Deploy(edit))];
        played(NEWEST, Source::Code, &hourly(), &events).last_response
    };
    let submit_again = |input| {
        let once = |input| {
            let mut job = Definition { input, ..hourly() }.job();
            let Some(pb::job::Schedule::Repeat(repeat)) = &mut job.schedule else { unreachable!() };
            (repeat.count, repeat.first_time) = (Some(1), None);
            Request::replace(pb::Job { task_id: "limited".into(), ..job })
        };
        let mut scenario = deployed();
        send(&scenario, &once(0));
        scenario.play(&[Drain]);
        send(&scenario, &once(input))
    };
    let apply = |hours| send(&deployed(), &Request::apply(Definition { hours, ..hourly() }.job()));
    vec![
        (
            Code::RunKeepsOldDefinition,
            [Start, NextHour].map(|event| after(&Definition::default(), &[event, update])),
        ),
        (Code::RunDropped, [Edit::Input, Edit::Retries].map(replace_parked)),
        (Code::RepeatsFinishedSchedule, [0, 1].map(submit_again)),
        (Code::ScheduleRemoved, [None, Some(2)].map(apply)),
        (
            Code::StateNotMoved,
            [Send(Suspend), Drain].map(|event| after(&hourly(), &[event, Send(Deploy(Edit::NodeGroup))])),
        ),
    ]
}

fn about_backfills() -> Vec<Example> {
    let backfill_after_upgrade = |level| {
        let mut scenario =
            played(level, Source::File, &hourly(), &[NextHour, Drain, NextHour, Drain, Expire]);
        scenario.cluster.fixture.lock().raise_level(NEWEST);
        scenario.play(&[NextHour, FailAt(0), Send(BackfillMissing(3))]);
        scenario.last_response
    };
    vec![
        (Code::HistoryIncomplete, [CHECKPOINTS, NEWEST].map(backfill_after_upgrade)),
        (
            Code::RunKeepsOldDefinition,
            [Edit::Input, Edit::Retries].map(|earlier| {
                let [edit, rotation] = [earlier, Edit::Secret].map(|edit| Send(Update(edit)));
                after(&hourly(), &[NextHour, FailAt(0), Send(Backfill(1)), Start, edit, rotation])
            }),
        ),
    ]
}

/// The first response of each example is a rejection.
fn mistakes() -> Vec<Example> {
    vec![
        (Code::StepExecutesNothing, submits(["", "simple"], |job, kind| job.steps[0].kind = kind.into())),
        (
            Code::StepWillFail,
            submits(["unknown", "secret"], |job, name| {
                job.steps[0].secrets = Some(pb::StepSecrets { names: vec![name.into()] });
            }),
        ),
        (
            Code::PayloadIgnored,
            submits([Some("script"), None], |job, payload| {
                job.steps[1].fan_out = Some(pb::step::FanOut::ItemsFrom("a".into()));
                job.steps[1].payload = payload.map(Into::into);
            }),
        ),
        (
            Code::CleanupRunsFirst,
            submits([0, 1], |job, step: usize| job.steps[step].set_when(pb::When::Always)),
        ),
        (
            Code::DeclarationIgnored,
            submits([pb::job::Sharding::Broadcast(true), pb::job::Sharding::Shards(2)], |job, sharding| {
                (job.steps, job.sharding, job.sticky_key) = (Vec::new(), Some(sharding), "acme".into());
            }),
        ),
        (
            Code::GateKeyIsText,
            submits([None, Some(true)], |job, on_demand| {
                (job.on_demand, job.gate) = (on_demand, Some(gate("param:input", pb::GateHold::Run)));
            }),
        ),
    ]
}

fn about_advice() -> Vec<Example> {
    vec![
        (
            Code::NestedStepsContinue,
            submits([pb::OnFailure::Continue, pb::OnFailure::Stop], |job, nested| {
                let leaf =
                    |name: &str| pb::Step { name: name.into(), kind: "simple".into(), ..Default::default() };
                let (steps, on_failure) = (vec![leaf("x"), leaf("y")], nested.into());
                job.steps = vec![pb::Step { name: "g".into(), steps, on_failure, ..Default::default() }];
                job.set_on_failure(pb::OnFailure::Stop);
            }),
        ),
        (
            Code::GateLimitsSteps,
            submits([pb::GateHold::Execution, pb::GateHold::Run], |job, hold| {
                (job.on_demand, job.gate) = (Some(true), Some(gate("", hold)));
            }),
        ),
    ]
}

/// Returns the last response of a history.
fn after(job: &Definition, events: &[Event]) -> Response {
    played(NEWEST, Source::File, job, events).last_response
}

/// Submits a variant of a pipeline for each value.
fn submits<T>(values: [T; 2], change: fn(&mut pb::Job, T)) -> [Response; 2] {
    values.map(|value| {
        let mut job = pb::Job { task_id: "variant".into(), ..pipeline().job() };
        change(&mut job, value);
        send(&deployed(), &Request::Submit(pb::SubmitRequest { jobs: vec![job], idempotency: None }))
    })
}

fn gate(key: &str, hold: pb::GateHold) -> pb::JobGate {
    let limits = Some(pb::GateLimits { concurrency: Some(1), hold: hold.into(), ..Default::default() });
    pb::JobGate { name: "rollout".into(), key: key.into(), limits, ..Default::default() }
}

fn deployed() -> Scenario {
    Scenario::new(NEWEST, Source::File, hourly())
}

fn send(scenario: &Scenario, request: &Request) -> Response {
    block_on(request.send(&scenario.cluster, Mode::Real))
}
