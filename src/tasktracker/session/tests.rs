//! Scenario tests of the session state machine: each feeds it events and checks the effects.

use bytes::Bytes;
use raftsman_domain::{ExecutionId, Timestamp};

use super::*;

/// A session under test, with a simulated clock. Its methods return the effects as short text.
struct Scenario {
    session: Session,
    now: u64,
    /// Most scenarios acknowledge few heartbeats, so renewals would fill their transcripts.
    shows_renewals: bool,
}

fn e(n: u64) -> u64 {
    n << 20
}

impl Scenario {
    fn new(capacity: u32) -> Scenario {
        Scenario::with_unacknowledged(capacity, &[])
    }

    fn with_unacknowledged(capacity: u32, unacknowledged: &[u64]) -> Scenario {
        let info = TaskTrackerInfo {
            secret_kinds: Vec::new(),
            failure_handler_kinds: Vec::new(),
            node_group: "trade".into(),
            identity: "w1".into(),
            start_number: 7,
            process_number: 8,
            capacity,
            kinds: vec!["k".into()],
            traits: Default::default(),
            labels: Default::default(),
            host: "h".into(),
            pid: 1,
        };
        let result = |n: &u64| pb::ExecutionResult { execution: e(*n), action: 1, ..Default::default() };
        let recovered = Recovered { results: unacknowledged.iter().map(result).collect(), lines: Vec::new() };
        Scenario { session: Session::new(info, recovered), now: 0, shows_renewals: false }
    }

    fn on(&mut self, event: Event) -> String {
        let mut effects = Vec::new();
        self.session.on(event, Millis::new(self.now), &mut effects);
        self.session.flush(Millis::new(self.now), &mut effects);
        effects.iter().filter(|effect| self.shows(effect)).map(describe).collect::<Vec<_>>().join("; ")
    }

    fn shows(&self, effect: &Effect) -> bool {
        match effect {
            Effect::Send(ToCluster::Heartbeat(_)) => false,
            Effect::RenewLease(_) => self.shows_renewals,
            _ => true,
        }
    }

    fn receive(&mut self, message: FromCluster) -> String {
        self.on(Event::Received(message))
    }

    /// Advances the clock to `at`, and returns the effects of each wake-up with their times.
    fn advance_to(&mut self, at: u64) -> String {
        let mut output = Vec::new();
        while let Some(wake) = self.session.wake_at().map(Millis::get).filter(|wake| *wake <= at) {
            self.now = self.now.max(wake);
            let mut effects = Vec::new();
            self.session.flush(Millis::new(self.now), &mut effects);
            output.extend(
                effects
                    .iter()
                    .filter(|effect| self.shows(effect))
                    .map(|effect| format!("{}: {}", self.now, describe(effect))),
            );
        }
        self.now = at;
        output.join("; ")
    }

    fn welcome(&mut self, term: u64) -> String {
        let welcome = welcome(term);
        self.receive(FromCluster::Welcome(welcome))
    }

    fn attached(capacity: u32) -> Scenario {
        let mut scenario = Scenario::new(capacity);
        scenario.on(Event::Opened);
        assert_eq!(scenario.welcome(1), format!("pull {capacity}"));
        scenario
    }

    fn push(&mut self, n: u64, term: u64) -> String {
        self.push_job(pb::JobPush { execution: e(n), term, kind: "k".into(), ..Default::default() })
    }

    fn push_job(&mut self, job: pb::JobPush) -> String {
        self.receive(FromCluster::Push(pb::Push { jobs: vec![job] }))
    }

    /// Finishes an execution that noticed any stop request before it ended.
    fn finish(&mut self, n: u64, action: Action) -> String {
        self.finish_with(n, action, true)
    }

    fn finish_with(&mut self, n: u64, action: Action, interrupted: bool) -> String {
        let error = if action == Action::ExecuteSuccess { String::new() } else { "why".into() };
        let outcome = Outcome { action, result: Bytes::new(), error, retry_after: None };
        let (started_at, ended_at) = (Timestamp::from_millis(1), Timestamp::from_millis(2));
        let execution = ExecutionId::from_u64(e(n));
        let ended = EndedExecution { execution, outcome, origin: None, interrupted, started_at, ended_at };
        self.on(Event::Ended(ended, Vec::new()))
    }

    fn acked(&mut self, n: u64) -> String {
        let response =
            pb::CompletedAnswer { execution: e(n), outcome: pb::CompletedOutcome::Accepted.into() };
        self.receive(FromCluster::CompletedAck(pb::CompletedAck { answers: vec![response] }))
    }

    fn reattach(&mut self, term: u64) -> String {
        self.on(Event::StreamLost);
        let hello = self.on(Event::Opened);
        format!("{hello}; {}", self.welcome(term))
    }
}

fn short(executions: &[u64]) -> String {
    executions.iter().map(|execution| (execution >> 20).to_string()).collect::<Vec<_>>().join(",")
}

fn describe(effect: &Effect) -> String {
    let results = |results: &[pb::ExecutionResult]| {
        let one = |result: &pb::ExecutionResult| {
            let action =
                pb::Action::try_from(result.action).unwrap().as_str_name().replace("ACTION_EXECUTE_", "");
            format!(
                "{} {action}{}{}",
                result.execution >> 20,
                if result.error.is_empty() { "" } else { " " },
                result.error
            )
        };
        results.iter().map(one).collect::<Vec<_>>().join(", ")
    };
    match effect {
        Effect::Send(ToCluster::Hello(hello)) => format!(
            "hello session {:?} running [{}] owed [{}]{}",
            hello.session_id,
            short(&hello.running),
            short(&hello.owed),
            if hello.draining { " draining" } else { "" }
        ),
        Effect::Send(ToCluster::Samples(output)) => format!("samples {}", output.samples.len()),
        Effect::Send(ToCluster::Pull(pull)) => format!("pull {}", pull.free_slots),
        Effect::Send(ToCluster::Resize(resize)) => format!("resize {}", resize.slots),
        Effect::Send(ToCluster::Completed(completed)) => {
            format!("completed [{}] free {}", results(&completed.results), completed.free_slots)
        }
        Effect::Send(ToCluster::Returned(returned)) => {
            let reason = pb::ReturnReason::try_from(returned.reason).unwrap().as_str_name();
            format!("returned [{}] {}", short(&returned.executions), reason.replace("RETURN_REASON_", ""))
        }
        Effect::Send(ToCluster::Leave(leave)) => format!("leave{}", if leave.done { " done" } else { "" }),
        Effect::Send(ToCluster::AskAnswer(response)) => {
            let one = |one: &pb::ExecutionStanding| format!("{} {:?}", one.execution >> 20, one.standing());
            format!("standing [{}]", response.executions.iter().map(one).collect::<Vec<_>>().join(", "))
        }
        Effect::Send(ToCluster::BizLogs(logs)) => {
            let lines = logs.executions.iter().flat_map(|one| &one.lines).map(|line| line.text.as_str());
            format!("lines [{}]", lines.collect::<Vec<_>>().join(", "))
        }
        Effect::Send(ToCluster::Progress(progress)) => format!("progress of {}", progress.executions.len()),
        Effect::Send(ToCluster::Heartbeat(beat)) => format!("heartbeat {}", beat.sequence),
        Effect::Start(job, _) => format!("begin {}", job.execution >> 20),
        Effect::Stop { execution, cause, .. } => format!("stop {} ({cause})", execution.as_u64() >> 20),
        Effect::Kill(execution) => format!("kill {}", execution.as_u64() >> 20),
        Effect::SaveResult((number, _)) => format!("keep {}", short(&[*number])),
        Effect::SaveLines((number, _)) => format!("keep lines {}", short(&[*number & !(1 << 63)])),
        Effect::RemoveResults(executions) => format!("forget {}", short(executions)),
        Effect::RenewLease(poll) => format!("renew {}", poll.session_id),
        Effect::LimitLines(bytes) => format!("limit lines {bytes}"),
        Effect::Reopen { why, after } => format!("reopen ({why}) after {:?}", after.map(Millis::get)),
        Effect::GiveUp { message, .. } => format!("give up ({message})"),
        Effect::Finished => "finished".into(),
    }
}

#[test]
fn result_is_saved_before_its_slot_is_freed_and_until_acknowledged() {
    let mut scenario = Scenario::attached(2);
    assert_eq!(scenario.push(5, 1), "begin 5");
    assert_eq!(scenario.finish(5, Action::ExecuteSuccess), "keep 5; completed [5 SUCCESS] free 2");
    assert_eq!(
        scenario.push(5, 1),
        "completed [5 SUCCESS] free 2",
        "pushing an unacknowledged execution resends its result"
    );
    assert_eq!(scenario.acked(5), "forget 5");
    assert_eq!(scenario.push(5, 1), "", "a duplicate push is ignored");
    assert_eq!(scenario.acked(5), "");
}

#[test]
fn new_stream_keeps_executions_and_resends_unacknowledged_results() {
    let mut scenario = Scenario::attached(4);
    scenario.push(5, 1);
    scenario.push(6, 1);
    scenario.on(Event::StreamLost);
    assert_eq!(scenario.finish(5, Action::ExecuteLater), "keep 5");
    let again = scenario.reattach(2);
    assert_eq!(again, "hello session \"1.0\" running [6] owed [5]; completed [5 LATER why] free 3");
    assert_eq!(scenario.push(6, 2), "", "the execution is already running");
    assert_eq!(
        scenario.reattach(2),
        "hello session \"1.0\" running [6] owed [5]; completed [5 LATER why] free 3"
    );
}

#[test]
fn progress_is_sent_once_per_stream_and_dropped_with_its_execution() {
    let mut scenario = Scenario::attached(2);
    let progress = |done| {
        let output = |n| pb::ExecutionProgress { execution: e(n), done, total: 10, message: String::new() };
        Event::Progress(vec![output(5), output(6)])
    };
    scenario.push(5, 1);
    assert_eq!(scenario.on(progress(1)), "");
    assert_eq!(scenario.advance_to(100), "100: progress of 1", "execution 6 is not running");
    assert_eq!(scenario.advance_to(300), "");
    assert_eq!(scenario.reattach(2), "hello session \"1.0\" running [5] owed []; progress of 1; pull 1");
    scenario.finish(5, Action::ExecuteSuccess);
    assert!(scenario.session.progress.is_empty());
    assert_eq!(
        scenario.reattach(2),
        "hello session \"1.0\" running [] owed [5]; completed [5 SUCCESS] free 2"
    );
}

#[test]
fn progress_message_is_cut_to_the_limit_of_the_cluster() {
    for (progress_message_bytes_max, expected) in [(0, ""), (4, "订"), (256, "订单 7")] {
        let mut scenario = Scenario::new(1);
        scenario.on(Event::Opened);
        let limits = Some(pb::SessionLimits { progress_message_bytes_max, ..limits() });
        scenario.receive(FromCluster::Welcome(pb::Welcome { term: 1, limits, ..Default::default() }));
        scenario.push(5, 1);
        let progress = |message: &str| {
            vec![pb::ExecutionProgress { execution: e(5), done: 1, total: 2, message: message.into() }]
        };
        scenario.on(Event::Progress(progress("订单 7")));
        let mut effects = Vec::new();
        scenario.session.flush(LOG_BATCH_DELAY, &mut effects);
        assert_eq!(
            effects,
            [Effect::Send(ToCluster::Progress(pb::Progress { executions: progress(expected) }))]
        );
    }
}

#[test]
fn recovered_results_are_listed_in_the_hello_and_sent() {
    let mut scenario = Scenario::with_unacknowledged(1, &[3, 4]);
    assert_eq!(scenario.on(Event::Opened), "hello session \"\" running [] owed [3,4]");
    assert_eq!(scenario.welcome(9), "completed [3 SUCCESS, 4 SUCCESS] free 1");
}

#[test]
fn pushes_from_an_older_term_are_ignored() {
    let mut scenario = Scenario::attached(4);
    assert_eq!(scenario.reattach(3), "hello session \"1.0\" running [] owed []; pull 4");
    assert_eq!(scenario.push(5, 2), "", "the push comes from a deposed leader");
    assert_eq!(scenario.push(6, 3), "begin 6");
    assert_eq!(
        scenario.reattach(2),
        "hello session \"1.0\" running [6] owed []; reopen (term 2 is stale) after None"
    );
}

#[test]
fn push_that_cannot_run_is_returned() {
    let mut scenario = Scenario::attached(1);
    let other = pb::JobPush { execution: e(4), term: 1, kind: "other".into(), ..Default::default() };
    assert_eq!(scenario.push_job(other), "returned [4] UNKNOWN_KIND");
    scenario.push(5, 1);
    assert_eq!(scenario.push(6, 1), "returned [6] NO_SLOT");
}

#[test]
fn run_timeout_stops_then_kills_and_reports_the_cause() {
    let mut scenario = Scenario::attached(1);
    let run_timeout = Some(prost_types::Duration { seconds: 2, nanos: 0 });
    scenario.push_job(pb::JobPush {
        execution: e(5),
        term: 1,
        kind: "k".into(),
        run_timeout,
        ..Default::default()
    });
    acknowledge_heartbeats(&mut scenario);
    assert_eq!(scenario.advance_to(1999), "");
    assert_eq!(scenario.advance_to(2000), "2000: stop 5 (ran longer than its run timeout)");
    acknowledge_heartbeats(&mut scenario);
    scenario.advance_to(6000);
    acknowledge_heartbeats(&mut scenario);
    assert_eq!(scenario.advance_to(12_000), "12000: kill 5");
    let ended = scenario.finish(5, Action::ExecuteException);
    assert_eq!(ended, "keep 5; completed [5 EXCEPTION ran longer than its run timeout: why] free 1");
    assert_eq!(scenario.session.timers.len(), 0);
}

fn acknowledge_heartbeats(scenario: &mut Scenario) {
    scenario.receive(FromCluster::HeartbeatAck(pb::HeartbeatAck { sequence: u64::MAX }));
}

#[test]
fn terminate_stops_one_execution_once() {
    let mut scenario = Scenario::attached(2);
    scenario.push(5, 1);
    let order = || {
        let grace = Some(prost_types::Duration { seconds: 3, nanos: 0 });
        FromCluster::Terminate(pb::Terminate { execution: e(5), reason: "by ann".into(), grace })
    };
    assert_eq!(scenario.receive(order()), "stop 5 (terminated: by ann)");
    assert_eq!(scenario.receive(order()), "");
    assert_eq!(
        scenario.finish(5, Action::ExecuteSuccess),
        "keep 5; completed [5 SUCCESS] free 2",
        "the execution succeeded before the kill"
    );
    assert_eq!(scenario.receive(order()), "");
}

#[test]
fn heartbeat_timeout_stops_work_and_returns_interrupted_executions() {
    let mut scenario = Scenario::attached(2);
    scenario.push(5, 1);
    scenario.push(6, 1);
    assert_eq!(scenario.advance_to(500), "");
    acknowledge_heartbeats(&mut scenario);
    let cut_off = "(stopped: the tasktracker was cut off from the cluster)";
    let output = scenario.advance_to(6999);
    assert_eq!(output, "", "the heartbeat sent at 0 was acknowledged, so the timeout expires at 7000");
    assert_eq!(scenario.advance_to(7000), format!("7000: stop 5 {cut_off}; 7000: stop 6 {cut_off}"));
    assert_eq!(scenario.finish(5, Action::ExecuteSuccess), "keep 5; completed [5 SUCCESS] free 0");
    assert_eq!(scenario.advance_to(8000), "8000: kill 6");
    assert_eq!(scenario.finish(6, Action::ExecuteException), "returned [6] INTERRUPTED; pull 0");
    acknowledge_heartbeats(&mut scenario);
    assert_eq!(scenario.push(7, 1), "begin 7", "heartbeats are acknowledged again");
}

#[test]
fn lost_lease_spares_at_most_once_executions_but_a_drain_does_not() {
    let mut scenario = Scenario::attached(3);
    let at_most_once = Some(true);
    scenario.push_job(pb::JobPush {
        execution: e(4),
        term: 1,
        kind: "k".into(),
        at_most_once,
        ..Default::default()
    });
    scenario.push(5, 1);
    scenario.push(6, 1);
    scenario.on(Event::MarkConfirmed(ExecutionId::from_u64(e(5))));
    scenario.on(Event::StreamLost);
    let expected = "7000: stop 6 (stopped: the tasktracker was cut off from the cluster); 8000: kill 6";
    assert_eq!(scenario.advance_to(60_000), expected);
    scenario.finish(6, Action::ExecuteException);
    assert_eq!(scenario.reattach(2), "hello session \"1.0\" running [4,5] owed []; pull 0");
    assert_eq!(scenario.finish(4, Action::ExecuteSuccess), "keep 4; completed [4 SUCCESS] free 0");
    let drained = scenario.on(Event::Drain { timeout: Millis::ZERO });
    assert_eq!(drained, "stop 5 (stopped: the tasktracker is draining); leave");
}

#[test]
fn execution_interrupted_while_disconnected_is_returned_when_pushed_again() {
    let mut scenario = Scenario::attached(1);
    scenario.push(5, 1);
    scenario.on(Event::StreamLost);
    scenario.advance_to(20_000);
    assert_eq!(scenario.finish(5, Action::ExecuteException), "");
    assert_eq!(scenario.reattach(2), "hello session \"1.0\" running [] owed []; pull 0");
    assert_eq!(
        scenario.push(6, 2),
        "returned [6] NO_SLOT",
        "no work is accepted before a heartbeat is acknowledged"
    );
    assert_eq!(
        scenario.receive(FromCluster::HeartbeatAck(pb::HeartbeatAck { sequence: u64::MAX })),
        "pull 1"
    );
    assert_eq!(scenario.push(5, 2), "returned [5] INTERRUPTED", "its fencing token was already used");
    assert_eq!(scenario.push(7, 2), "begin 7");
}

#[test]
fn independent_failure_after_a_stop_request_is_reported() {
    let mut scenario = Scenario::attached(1);
    scenario.push(5, 1);
    scenario.advance_to(7000);
    let failed = scenario.finish_with(5, Action::ExecuteException, false);
    assert_eq!(failed, "keep 5; completed [5 EXCEPTION why] free 0");
}

#[test]
fn operator_concurrency_takes_effect_without_interrupting_executions() {
    let mut scenario = Scenario::attached(2);
    scenario.push(1, 1);
    scenario.push(2, 1);
    assert_eq!(scenario.receive(FromCluster::Resize(pb::Resize { slots: 1 })), "pull 0");
    assert_eq!(scenario.finish(1, Action::ExecuteSuccess), "keep 1; completed [1 SUCCESS] free 0");
    assert_eq!(scenario.finish(2, Action::ExecuteSuccess), "keep 2; completed [2 SUCCESS] free 1");
    assert_eq!(scenario.receive(FromCluster::Resize(pb::Resize { slots: 5 })), "pull 5");
    assert_eq!(scenario.receive(FromCluster::Resize(pb::Resize { slots: 5 })), "");
}

#[test]
fn operator_concurrency_overrides_the_local_value() {
    let mut scenario = Scenario::attached(2);
    assert_eq!(scenario.on(Event::Concurrency(7)), "resize 7; pull 7");
    assert_eq!(scenario.receive(FromCluster::Resize(pb::Resize { slots: 3 })), "pull 3");
    assert_eq!(scenario.on(Event::Concurrency(9)), "resize 9; pull 3");
    scenario.on(Event::StreamLost);
    assert_eq!(scenario.on(Event::Concurrency(4)), "", "the next hello carries the concurrency");
    assert_eq!(scenario.session.info.capacity, 4);
}

#[test]
fn pause_survives_reconnects_and_returns_in_flight_pushes() {
    let mut scenario = Scenario::attached(2);
    scenario.push(1, 1);
    assert_eq!(scenario.on(Event::Pause(Some("memory".into()))), "pull 0");
    assert_eq!(scenario.push(2, 1), "returned [2] NO_SLOT");
    assert!(scenario.reattach(2).ends_with("; pull 0"));
    assert_eq!(scenario.on(Event::Pause(None)), "pull 1");
}

#[test]
fn operator_drain_exits_only_when_requested() {
    let mut scenario = Scenario::attached(2);
    scenario.push(1, 1);
    let drain = |leave| FromCluster::Drain(pb::Drain { draining: true, leave, reason: "disk".into() });
    assert_eq!(scenario.receive(drain(false)), "");
    assert_eq!(scenario.push(2, 1), "begin 2", "the job was dispatched before the drain");
    assert_eq!(scenario.receive(drain(true)), "leave");
}

#[test]
fn draining_finishes_reports_and_leaves() {
    let mut scenario = Scenario::attached(2);
    scenario.push(5, 1);
    assert_eq!(scenario.on(Event::Drain { timeout: Millis::from_secs(5) }), "leave");
    assert_eq!(scenario.push(6, 1), "returned [6] DRAINING");
    assert_eq!(scenario.finish(5, Action::ExecuteSuccess), "keep 5; completed [5 SUCCESS] free 0");
    assert_eq!(scenario.acked(5), "forget 5; leave done; finished");
}

#[test]
fn final_leave_names_the_highest_started_execution() {
    let mut scenario = Scenario::attached(1);
    scenario.push(5, 1);
    assert_eq!(scenario.push(6, 1), "returned [6] NO_SLOT");
    scenario.finish(5, Action::ExecuteSuccess);
    scenario.acked(5);
    let mut effects = Vec::new();
    scenario.session.on(Event::Drain { timeout: Millis::ZERO }, Millis::ZERO, &mut effects);
    scenario.session.flush(Millis::ZERO, &mut effects);
    let [.., Effect::Send(last), Effect::Finished] = effects.as_slice() else { panic!("{effects:?}") };
    assert_eq!(*last, ToCluster::Leave(pb::Leave { done: true, highest_started: Some(e(5)) }));
}

#[test]
fn drain_timeout_interrupts_and_returns_executions() {
    let mut scenario = Scenario::attached(2);
    scenario.push(5, 1);
    scenario.on(Event::Drain { timeout: Millis::from_secs(5) });
    assert_eq!(scenario.advance_to(5000), "5000: stop 5 (stopped: the tasktracker is draining)");
    assert_eq!(scenario.advance_to(6000), "6000: kill 5");
    assert_eq!(
        scenario.finish(5, Action::ExecuteException),
        "returned [5] INTERRUPTED; leave done; finished"
    );
}

#[test]
fn drain_without_a_cluster_ends_in_time_and_keeps_its_results() {
    let mut scenario = Scenario::attached(2);
    scenario.push(5, 1);
    scenario.on(Event::StreamLost);
    scenario.on(Event::Drain { timeout: Millis::from_secs(5) });
    assert_eq!(scenario.finish(5, Action::ExecuteSuccess), "keep 5");
    assert_eq!(scenario.advance_to(60_000), "7000: finished");
}

#[test]
fn drain_started_while_disconnected_is_reported_in_the_hello() {
    let mut scenario = Scenario::with_unacknowledged(1, &[3]);
    scenario.on(Event::Drain { timeout: Millis::from_secs(5) });
    assert_eq!(scenario.on(Event::Opened), "hello session \"\" running [] owed [3] draining");
    assert_eq!(scenario.welcome(1), "completed [3 SUCCESS] free 0");
    assert_eq!(scenario.acked(3), "forget 3; leave done; finished");
}

#[test]
fn drain_between_hello_and_welcome_waits_for_the_welcome_to_leave() {
    let greeting = |timeout| {
        let mut scenario = Scenario::new(1);
        scenario.on(Event::Opened);
        assert_eq!(scenario.on(Event::Drain { timeout: Millis::from_secs(timeout) }), "");
        scenario
    };
    assert_eq!(greeting(60).welcome(1), "leave; leave done; finished");
    assert_eq!(greeting(60).on(Event::StreamLost), "finished");
    assert!(greeting(60).advance_to(60_000).ends_with("5000: finished"));
    assert_eq!(greeting(0).advance_to(3000), "2000: finished");
}

#[test]
fn drain_between_hello_and_welcome_is_reported_while_jobs_run() {
    let mut scenario = Scenario::attached(2);
    scenario.push(5, 1);
    scenario.on(Event::StreamLost);
    scenario.on(Event::Opened);
    scenario.on(Event::Drain { timeout: Millis::from_secs(5) });
    assert_eq!(scenario.welcome(1), "leave");
}

#[test]
fn rejection_determines_whether_to_reconnect() {
    let reject = |reason: Reason, seconds: Option<i64>| {
        let mut scenario = Scenario::attached(1);
        scenario.on(Event::StreamLost);
        scenario.on(Event::Opened);
        let retry_after = seconds.map(|seconds| prost_types::Duration { seconds, nanos: 0 });
        let rejection = pb::Refused {
            reason: reason.as_str().into(),
            message: "no".into(),
            retry_after,
            ..Default::default()
        };
        let output = scenario.receive(FromCluster::Refused(rejection));
        (output, scenario.on(Event::Opened))
    };
    assert_eq!(reject(Reason::NoLeader, None).0, "reopen (no) after None");
    assert_eq!(reject(Reason::StreamReplaced, None).0, "reopen (no) after None");
    assert_eq!(reject(Reason::IdentityInUse, Some(2)).0, "reopen (no) after Some(2000)");
    assert_eq!(reject(Reason::IdentityInUse, None).0, "give up (no)");
    let unknown = reject(Reason::SessionUnknown, None);
    assert_eq!(unknown.0, "reopen (no) after None");
    assert_eq!(unknown.1, "hello session \"\" running [] owed []", "a new session is requested");
}

#[test]
fn each_hello_has_the_number_of_its_stream() {
    let mut session = Scenario::new(1).session;
    let mut number = || {
        let mut effects = Vec::new();
        session.on(Event::Opened, Millis::ZERO, &mut effects);
        match effects.as_slice() {
            [Effect::Send(ToCluster::Hello(hello))] => hello.stream_number,
            other => panic!("{other:?}"),
        }
    };
    assert_eq!([number(), number(), number()], [1, 2, 3]);
}

#[test]
fn missing_welcome_times_out() {
    let mut scenario = Scenario::new(1);
    scenario.on(Event::Opened);
    assert_eq!(scenario.advance_to(10_000), "5000: reopen (timed out waiting for the welcome) after None");
}

#[test]
fn ask_reports_running_unacknowledged_and_unknown_executions() {
    let mut scenario = Scenario::attached(2);
    scenario.push(5, 1);
    scenario.push(6, 1);
    scenario.finish(5, Action::ExecuteFailed);
    let ask = FromCluster::Ask(pb::Ask { executions: [5, 6, 7].map(e).to_vec() });
    assert_eq!(scenario.receive(ask), "standing [5 Owed, 6 Running, 7 Unknown]");
}

#[test]
fn log_lines_are_batched_and_sent_before_the_result() {
    let mut scenario = Scenario::attached(1);
    scenario.push(5, 1);
    let line = |number: u64| pb::BizLogLine { number, text: format!("line {number}"), ..Default::default() };
    assert_eq!(scenario.on(Event::Lines(ExecutionId::from_u64(e(5)), vec![line(1)])), "");
    assert_eq!(scenario.advance_to(100), "100: lines [line 1]");
    scenario.on(Event::Lines(ExecutionId::from_u64(e(5)), vec![line(2)]));
    let output = scenario.finish(5, Action::ExecuteSuccess);
    assert_eq!(output, "keep 5; keep lines 5; lines [line 2]; completed [5 SUCCESS] free 1");
    assert_eq!(
        scenario.reattach(1),
        "hello session \"1.0\" running [] owed [5]; lines [line 1, line 2]; completed [5 SUCCESS] free 1"
    );
}

/// Under random events, the concurrency is never exceeded and a saved result is never removed before it is
/// acknowledged.
#[test]
fn slot_and_result_invariants_hold_under_random_events() {
    let (mut begun, mut returned, mut fenced, mut repeated) = (0, 0, 0, 0);
    for seed in 0..300_u64 {
        let mut random = fastrand::Rng::with_seed(seed);
        let mut scenario = Scenario::attached(3);
        let (mut live, mut saved) = (BTreeSet::new(), BTreeSet::new());
        let mut term = 1;
        for _ in 0..200 {
            let n = random.u64(1..40);
            scenario.now += random.u64(0..400);
            let output = match random.u8(0..9) {
                0..=2 => scenario.push(n, term),
                3 | 4 => match live.iter().nth(random.usize(0..3)).copied() {
                    Some(n) => {
                        live.remove(&n);
                        scenario.finish(
                            n,
                            if random.bool() { Action::ExecuteSuccess } else { Action::ExecuteException },
                        )
                    }
                    None => String::new(),
                },
                5 => {
                    saved.remove(&n);
                    scenario.acked(n)
                }
                6 => {
                    acknowledge_heartbeats(&mut scenario);
                    String::new()
                }
                7 => {
                    term += random.u64(0..2);
                    scenario.reattach(term)
                }
                _ => scenario.on(Event::StreamLost),
            };
            for effect in output.split("; ") {
                let number =
                    |effect: &str, verb: &str| effect.strip_prefix(verb).map(|n| n.parse::<u64>().unwrap());
                if let Some(n) = number(effect, "begin ") {
                    begun += 1;
                    assert!(live.insert(n), "seed {seed}: {n} started twice");
                    assert!(
                        !saved.contains(&n),
                        "seed {seed}: {n} started although its result is unacknowledged"
                    );
                } else if let Some(n) = number(effect, "keep ") {
                    saved.insert(n);
                }
                returned += usize::from(effect.starts_with("returned"));
                fenced += usize::from(effect.contains("cut off"));
                repeated += usize::from(effect.starts_with("hello") && !effect.contains("owed []"));
            }
            assert!(live.len() <= 3, "seed {seed}: {live:?}");
            assert_eq!(
                scenario.session.unacknowledged.keys().map(|n| n >> 20).collect::<BTreeSet<_>>(),
                saved,
                "seed {seed}"
            );
            assert_eq!(scenario.session.running.len(), live.len(), "seed {seed}");
        }
    }
    assert!(
        begun > 5000 && returned > 500 && fenced > 100 && repeated > 1000,
        "{begun} {returned} {fenced} {repeated}"
    );
}

#[test]
fn backlog_is_sent_in_smaller_parts_while_streams_end_before_an_acknowledgement() {
    let mut scenario = Scenario::with_unacknowledged(1, &[1, 2, 3, 4, 5, 6, 7, 8]);
    for expected in [8, 8, 4, 2, 1, 1] {
        scenario.on(Event::StreamLost);
        scenario.on(Event::Opened);
        scenario.welcome(1);
        assert_eq!(scenario.session.results_in_flight(), expected);
    }
    for (acknowledged, expected) in [(1, 2), (2, 4), (3, 5)] {
        scenario.acked(acknowledged);
        assert_eq!(scenario.session.results_in_flight(), expected);
    }
}

#[test]
fn late_acknowledgements_lead_to_renewals_that_extend_the_lease() {
    let mut scenario = Scenario { shows_renewals: true, ..Scenario::new(2) };
    scenario.on(Event::Opened);
    let welcome = welcome(1);
    assert_eq!(scenario.receive(FromCluster::Welcome(welcome)), "pull 2");
    scenario.push(1, 1);
    assert_eq!(scenario.advance_to(2_500), "1000: renew 1.0; 2000: renew 1.0");
    scenario.on(Event::LeaseRenewed(Millis::new(2_000)));
    assert!(!scenario.advance_to(8_999).contains("stop"));
    assert!(scenario.advance_to(9_000).contains("stop"));
}

#[test]
fn stored_origin_is_sent_as_the_latest_welcome_allows() {
    let mut scenario = Scenario::with_unacknowledged(1, &[3]);
    let origin = pb::ErrorOrigin { file: "src/订单.rs".into(), ..Default::default() };
    scenario.session.unacknowledged.get_mut(&e(3)).unwrap().error_origin = Some(origin);
    for (bytes_max, expected) in [(8, Some("src/订")), (0, None), (256, Some("src/订单.rs"))] {
        scenario.on(Event::Opened);
        let limits = Some(pb::SessionLimits { error_origin_bytes_max: bytes_max, ..limits() });
        let welcome = pb::Welcome { session_id: "1.0".into(), limits, ..Default::default() };
        let mut effects = Vec::new();
        scenario.session.on(Event::Received(FromCluster::Welcome(welcome)), Millis::ZERO, &mut effects);
        scenario.session.flush(Millis::ZERO, &mut effects);
        let sent = effects.iter().find_map(|effect| match effect {
            Effect::Send(ToCluster::Completed(completed)) => Some(&completed.results[0].error_origin),
            _ => None,
        });
        assert_eq!(sent.unwrap().as_ref().map(|origin| origin.file.as_str()), expected);
    }
}

fn limits() -> pb::SessionLimits {
    pb::SessionLimits { leader_level: LEADER_LEVEL_MIN, ..Default::default() }
}

fn welcome(term: u64) -> pb::Welcome {
    pb::Welcome { session_id: "1.0".into(), term, limits: Some(limits()), ..Default::default() }
}

#[test]
fn terms_are_compared_only_within_a_cluster() {
    let mut scenario = Scenario::new(2);
    for (cluster, term, is_accepted) in
        [("volume", 3, true), ("empty", 900, true), ("volume", 4, true), ("volume", 3, false)]
    {
        scenario.on(Event::Opened);
        scenario.receive(FromCluster::Welcome(pb::Welcome { cluster_id: cluster.into(), ..welcome(term) }));
        assert_eq!(scenario.session.is_attached(), is_accepted, "term {term} of {cluster}");
    }
}

#[test]
fn no_job_is_taken_from_a_leader_that_is_too_old() {
    let mut scenario = Scenario::new(2);
    scenario.on(Event::Opened);
    let old = pb::Welcome { limits: Some(pb::SessionLimits::default()), ..welcome(1) };
    assert_eq!(scenario.receive(FromCluster::Welcome(old)), "pull 0");
    scenario.push(1, 1);
    assert!(scenario.session.running.is_empty());
    assert_eq!(scenario.session.why_not_ready(Millis::new(scenario.now)).as_deref(), Some(LEADER_TOO_OLD));
    scenario.on(Event::Opened);
    assert_eq!(scenario.welcome(2), "pull 2");
}
