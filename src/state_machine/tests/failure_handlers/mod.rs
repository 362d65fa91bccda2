//! Failure handlers: which ends of a run create one, what it gets, who may take it, and what cancels it.

mod lost_executions;

use std::sync::Arc;

use raftsman_domain::{
    Action, Children, FanOut, Identity, JobPatch, JobSpec, Kind, Millis, OnConflict, RetryPolicy, Route,
    RunFailure, RunFailureCause as Cause, RunId, RunOverrides, Scope, SecretParams, SessionId, Step,
    Workflow,
};

use self::lost_executions::reclaim;
use super::helpers::{cancel, group, operation, plain_job, terminate, update};
use crate::fixture::Fixture;
use crate::schema::codec::{decode_row, encode_row};
use crate::schema::command::{RequestKey, Submit, TrackerOnline, Trigger};
use crate::schema::guard::Guard;
use crate::schema::reply::Rejection;
use crate::schema::row::{FinalState, Row};
use crate::schema::workflow::StepChoices;
use crate::{Command, Envelope, Key, MissedPolicy, Reply, Restore};

fn handler_kind() -> Kind {
    Kind::new("plain.failed").unwrap()
}

fn job() -> JobSpec {
    let mut spec = JobSpec { payload: "upload 17".into(), ..plain_job("a") };
    spec.extension.failure_handler = Some(handler_kind());
    spec
}

fn changed(edit: impl FnOnce(&mut JobSpec)) -> JobSpec {
    let mut spec = job();
    edit(&mut spec);
    spec
}

fn out_of_contact() -> (Fixture, crate::schema::reply::Push) {
    lost_executions::out_of_contact(job())
}

fn with_retry(spec: &mut JobSpec) {
    spec.retry = RetryPolicy { retries_max: 1, ..RetryPolicy::default() };
}

fn with_step(spec: &mut JobSpec) {
    let step = Step { kind: Some(spec.kind.clone()), ..Step::new("only".parse().unwrap()) };
    spec.extension.workflow = Some(Arc::new(Workflow { steps: vec![step], ..Workflow::default() }));
}

fn replacement() -> JobSpec {
    JobSpec { on_conflict: OnConflict::Replace, payload: "other".into(), ..job() }
}

impl Fixture {
    fn handlers(&self) -> Vec<(RunId, Arc<JobSpec>)> {
        let handler = |(key, row)| match (key, row) {
            (Key::Job(job), Row::Job(row)) if row.spec.extension.failure.is_some() => {
                Some((RunId { job, number: 0 }, Arc::clone(&row.spec)))
            }
            _ => None,
        };
        self.rows().into_iter().filter_map(handler).collect()
    }

    fn causes(&self) -> Vec<Cause> {
        self.handlers().iter().map(|(_, spec)| spec.extension.failure.as_ref().unwrap().cause).collect()
    }

    fn connect_handler(&mut self) -> SessionId {
        let reply = self.run(Command::TrackerOnline(TrackerOnline {
            node_group: group(),
            identity: Identity::new("handler").unwrap(),
            incarnation: 1,
            capacity: 8,
            kinds: vec![handler_kind()],
            held_executions: Vec::new(),
            extension: Default::default(),
            labels: None,
        }));
        let Reply::Online(session) = reply else { panic!("{reply:?}") };
        session
    }

    fn run_once(&mut self, action: Action) {
        for push in self.dispatch() {
            self.complete(&push, action);
        }
    }
}

type Ending = fn(&mut Fixture, RunId);

#[test]
fn each_failure_creates_one_handler_with_its_cause_and_other_ends_create_none() {
    let seconds = |count| Some(Millis::from_secs(count));
    let crashes: Ending = |it, _| {
        it.only_push();
        it.lose_tracker();
    };
    let throws: Ending = |it, _| it.run_once(Action::ExecuteException);
    let replaced_and_throws: Ending = |it, _| {
        let push = it.only_push();
        it.submit(replacement());
        it.complete(&push, Action::ExecuteException);
    };
    let cases: &[(&str, JobSpec, Ending, Option<Cause>)] = &[
        ("success", job(), |it, _| it.run_once(Action::ExecuteSuccess), None),
        ("failure", job(), |it, _| it.run_once(Action::ExecuteFailed), Some(Cause::Failed)),
        ("exception", job(), throws, Some(Cause::RetriesExhausted)),
        ("exception with a retry", changed(with_retry), throws, None),
        ("first crash", job(), crashes, None),
        ("last crash", changed(|job| job.extension.reclaims_max = Some(0)), crashes, Some(Cause::WorkerLost)),
        ("at most once", changed(|job| job.extension.at_most_once = true), crashes, Some(Cause::WorkerLost)),
        (
            "timeout",
            changed(|job| job.run_timeout = seconds(5)),
            |it, _| {
                let push = it.only_push();
                it.wait(5);
                it.complete(&push, Action::ExecuteException);
            },
            Some(Cause::TimedOut),
        ),
        (
            "termination",
            changed(with_retry),
            |it, run| {
                let push = it.only_push();
                it.run(terminate(run));
                it.complete(&push, Action::ExecuteException);
            },
            Some(Cause::Terminated),
        ),
        (
            "termination of a parked run",
            job(),
            |it, run| {
                let push = it.only_push();
                it.snooze(&push);
                it.run(terminate(run));
            },
            Some(Cause::Terminated),
        ),
        (
            "deadline",
            changed(|job| job.start_deadline = seconds(5)),
            |it, _| it.wait(6),
            Some(Cause::StartDeadline),
        ),
        ("step", changed(with_step), throws, Some(Cause::StepFailed)),
        (
            "shards",
            changed(|job| job.extension.sharding = Some(Box::new(FanOut::of(Children::Shards(3))))),
            throws,
            Some(Cause::StepFailed),
        ),
        (
            "timeout of a workflow",
            JobSpec { run_timeout: seconds(5), ..changed(with_step) },
            |it, _| it.wait(6),
            Some(Cause::TimedOut),
        ),
        (
            "cancel",
            job(),
            |it, run| {
                let push = it.only_push();
                it.run(cancel(run.job));
                it.complete(&push, Action::ExecuteFailed);
            },
            None,
        ),
        ("deletion", job(), |it, run| _ = it.run(Command::Delete(operation(run.job))), None),
        (
            "replacement between attempts",
            changed(with_retry),
            |it, _| {
                it.run_once(Action::ExecuteException);
                it.submit(replacement());
            },
            None,
        ),
        ("replacement that takes the retry away", changed(with_retry), replaced_and_throws, None),
        ("replacement of a last attempt", job(), replaced_and_throws, Some(Cause::RetriesExhausted)),
    ];
    for (name, spec, ending, cause) in cases {
        let mut it = Fixture::with_tracker();
        let run = it.submit(spec.clone());
        ending(&mut it, run);
        assert_eq!(it.causes(), Vec::from_iter(*cause), "{name}");
    }
}

#[test]
fn restore_creates_no_handler() {
    let at_most_once = || changed(|job| job.extension.at_most_once = true);
    for spec in [job(), at_most_once(), changed(with_step)] {
        let mut it = Fixture::with_tracker();
        let run = it.submit(spec);
        it.only_push();
        let mut restore = Restore::new(it.now + Millis::from_secs(60), MissedPolicy::Skip);
        while restore.step(&mut it.machine).unwrap() {}
        it.wait(120);
        assert_eq!((it.final_state(run), it.causes()), (FinalState::Dead, Vec::new()));
        // The restored cluster handles its own failures.
        it.connect("w");
        it.submit(job());
        it.run_once(Action::ExecuteFailed);
        assert_eq!(it.causes(), [Cause::Failed]);
    }
}

#[test]
fn handler_gets_the_input_of_the_run_and_none_of_its_restrictions() {
    let mut spec = job().into_on_demand();
    spec.params.insert("tenant".into(), "acme".into());
    spec.secret_params = SecretParams::new([("token".to_owned(), "s3cret".to_owned())].into());
    (spec.start_deadline, spec.run_timeout) = (Some(Millis::from_secs(5)), Some(Millis::from_secs(9)));
    let labels = [("disk".to_owned(), "ssd".to_owned())].into();
    spec.extension.route = Route { labels, sticky_key: Some("acme".into()), pin: None }.unless_empty();
    (spec.extension.at_most_once, spec.extension.secret_payload) = (true, true);
    (spec.extension.reclaims_max, spec.extension.notify.on_failure) = (Some(0), false);
    let mut it = Fixture::with_tracker();
    let (run, planned) = (it.submit(spec.clone()), it.now);
    let overrides = Arc::new(RunOverrides { payload: Some("upload 18".into()), ..RunOverrides::default() });
    it.run(Command::Trigger(Trigger { operation: operation(run.job), overrides: Some(overrides) }));
    it.wait(6);

    let task_id = format!("a~failed-{}-0", run.job);
    let mut expected = JobSpec { kind: handler_kind(), payload: "upload 18".into(), ..plain_job(&task_id) };
    (expected.params, expected.secret_params) = (spec.params, spec.secret_params);
    let (initial, max) = (Millis::from_secs(1), Millis::from_secs(600));
    let backoff = raftsman_domain::Backoff::Exponential { initial, max, jitter_percent: 20 };
    expected.retry = RetryPolicy { retries_max: 20, backoff };
    expected.extension.route =
        spec.extension.route.take().and_then(|it| Route { sticky_key: None, ..*it }.unless_empty());
    expected.extension.secret_payload = true;
    expected.extension.failure = Some(Box::new(RunFailure {
        run,
        task_id: spec.task_id,
        kind: spec.kind,
        planned,
        cause: Cause::StartDeadline,
        error: "could not start before its deadline".into(),
        outcome_unknown: false,
    }));
    let [(handler, created)] = &it.handlers()[..] else { panic!("{:?}", it.handlers()) };
    assert_eq!((&**created, it.ended(run).extension.handler), (&expected, Some(handler.job)));
}

#[test]
fn handler_goes_only_to_a_tracker_that_names_its_kind_and_its_failure_raises_an_alarm() {
    let mut it = Fixture::with_tracker();
    it.submit(changed(|job| (job.extension.at_most_once, job.extension.notify.on_failure) = (true, false)));
    it.run_once(Action::ExecuteException);
    assert_eq!(it.dispatch(), []);
    let session = it.connect_handler();
    let push = it.dispatch_on(session).remove(0);
    assert!(push.spec.extension.failure.as_ref().is_some_and(|failure| failure.outcome_unknown));
    let alarms = |it: &Fixture| it.rows().iter().filter(|(key, _)| matches!(key, Key::Alarm(..))).count();
    assert_eq!(alarms(&it), 0);
    it.complete(&push, Action::ExecuteFailed);
    assert_eq!((alarms(&it), it.handlers().len()), (1, 1));
}

#[test]
fn success_of_a_retry_cancels_the_waiting_handlers_of_all_its_predecessors() {
    let mut it = Fixture::with_tracker();
    let (mut run, session) = (it.submit(job()), it.connect_handler());
    it.run_once(Action::ExecuteFailed);
    let executing = it.dispatch_on(session).remove(0);
    for action in [Action::ExecuteFailed, Action::ExecuteFailed, Action::ExecuteSuccess] {
        run = it.retry(run, StepChoices::default());
        it.run_once(action);
    }
    let handlers = Vec::from_iter(it.handlers().into_iter().map(|(run, _)| run));
    assert_eq!((handlers.len(), handlers[0]), (3, executing.run));
    assert_eq!(it.active(executing.run).unwrap().stop, None);
    assert_eq!([it.final_state(handlers[1]), it.final_state(handlers[2])], [FinalState::Cancelled; 2]);
}

#[test]
fn run_that_is_out_of_contact_gets_no_handler_if_it_succeeds() {
    let (mut it, push) = out_of_contact();
    it.complete(&push, Action::ExecuteSuccess);
    assert_eq!((it.final_state(push.run), it.handlers().len()), (FinalState::Succeeded, 0));
}

#[test]
fn late_success_of_a_lost_execution_cancels_its_handler() {
    let (mut it, push) = out_of_contact();
    reclaim(&mut it, &push);
    it.complete(&push, Action::ExecuteSuccess);
    assert_eq!(it.final_state(it.handlers()[0].0), FinalState::Cancelled);
}

#[test]
fn job_that_holds_the_task_id_does_not_prevent_the_handler() {
    let mut it = Fixture::with_tracker();
    let run = it.submit(job());
    let push = it.only_push();
    let taken = format!("a~failed-{}-0", run.job);
    it.submit(plain_job(&taken));
    it.complete(&push, Action::ExecuteFailed);
    assert_eq!(it.handlers()[0].1.task_id.as_str(), format!("{taken}-1"));
}

#[test]
fn job_can_lower_the_limit_on_reclaims_but_not_raise_it() {
    for (own, executions) in [(1, 2), (1000, 6)] {
        let mut it = Fixture::with_tracker();
        let run = it.submit(changed(|job| job.extension.reclaims_max = Some(own)));
        while !it.dispatch().is_empty() {
            it.lose_tracker();
        }
        assert_eq!((it.final_state(run), it.ended(run).executions), (FinalState::Dead, executions));
    }
}

#[test]
fn token_needs_the_kind_of_the_handler_to_name_it_or_to_choose_its_input() {
    let mut it = Fixture::with_tracker();
    let (handled, plain) = (it.submit(job()).job, it.submit(plain_job("b")).job);
    let mut naming = JobPatch::default();
    naming.extension.failure_handler = Some(Some(handler_kind()));
    let jobs = vec![Arc::new(JobSpec { task_id: "c".parse().unwrap(), ..job() })];
    for command in [
        Command::Submit(Submit::new(RequestKey::None, jobs)),
        update(plain, naming),
        update(handled, JobPatch { payload: Some("mine".into()), ..JobPatch::default() }),
    ] {
        for kinds in [vec![job().kind], vec![job().kind, handler_kind()]] {
            let is_allowed = kinds.len() == 2;
            let guard = Guard { scope: Scope { groups: Vec::new(), kinds }, script_kinds: Vec::new() };
            let reply = match guard.check_request(&command) {
                Some(rejection) => Reply::Rejected(rejection),
                None => it.run(Envelope::from(command.clone()).with_guard(guard)),
            };
            assert_eq!(!matches!(reply, Reply::Rejected(Rejection::OutOfScope(_))), is_allowed, "{reply:?}");
        }
    }
}

/// Once released, these bytes must never change.
#[test]
fn rows_have_their_released_bytes() {
    let mut it = Fixture::with_tracker();
    let first = it.submit(changed(|job| job.extension.reclaims_max = Some(2)));
    it.run_once(Action::ExecuteFailed);
    let retry = it.retry(first, StepChoices::default());
    let handler = it.handlers()[0].0;
    let mut rows = [Key::Job(first.job), Key::Job(handler.job), Key::Active(handler), Key::Active(retry)]
        .map(|key| it.get(&key).unwrap())
        .to_vec();
    it.run_once(Action::ExecuteFailed);
    rows.push(Row::History(it.ended(retry)));
    let hex = |row: &Row| {
        assert_eq!(decode_row(encode_row(row)).as_ref(), Ok(row));
        format!("{:x}\n", encode_row(row))
    };
    expect_test::expect![[r#"
        ff13000000dc010c706c61696e2e6661696c6564dd01020003014e0000000d00000001fc40420f00fc40420f0002000001fc40420f00016105747261646505706c61696e186170706c69636174696f6e2f6f637465742d73747265616d00c8000000fb307500000100fb60ea000000000900000075706c6f6164203137
        ff22000000de01fc0000300000016105706c61696efc40420f0000096469736b2066756c6c00000301680000000d00000001fc40420f00fc40420f0001000001fc40420f000e617e6661696c65642d332e302d300574726164650c706c61696e2e6661696c6564186170706c69636174696f6e2f6f637465742d73747265616d00c8001401fbe803fcc02709001400000100fb60ea000000000900000075706c6f6164203137
        ff03000000dc0100060134000000000000000574726164650c706c61696e2e6661696c6564c80101fc40420f00fc40420f00000000000001fc40420f00000000000000000000
        ff150000000101fc40420f00020100200100dd01fc000050000006012d0000000000000005747261646505706c61696ec80101fc40420f00fc40420f00000001000001fc40420f00000000000000000000
        ff190000000101fc40420f00200100dc01fc00008000dd01fc000050000008014000000000000000010101fc40420f00fc40420f000100000101fc000070000177fc40420f00fc40420f00000100096469736b2066756c6c05706c61696e096469736b2066756c6c
    "#]].assert_eq(&rows.iter().map(hex).collect::<String>());
}
