//! Tests the alarms about deadlines, dropped occurrences, failed steps and shared causes.

use raftsman_domain::{
    Backoff, CronSchedule, DstRule, GateHold, GateKey, GateLimits, JobGate, Step, WorkCalendar, Workflow,
};
use raftsman_state_machine::schema::calendar::SetCalendar;
use raftsman_state_machine::schema::command::JobOperation;
use raftsman_state_machine::schema::gate::{ChangeGate, GateChange};
use raftsman_state_machine::schema::job_set::{ApplyJobs, JobDefinition};
use raftsman_state_machine::schema::level::{NEWEST, SCHEDULE_SETS};

use super::*;

const DAY: u64 = 24 * 3600;

impl Harness {
    pub(super) fn text(&self) -> String {
        String::from_iter(self.monitor.raised(&self.fixture.machine).into_iter().map(|(_, text)| text))
    }

    fn change_gate(&mut self, second: u64, change: GateChange) {
        let (node_group, name) = ("trade".parse().unwrap(), "db".parse().unwrap());
        self.apply(second, Command::ChangeGate(Box::new(ChangeGate { node_group, name, change })));
    }

    fn trigger(&mut self, second: u64, task: &str) {
        let job = JobRef::Key("trade".parse().unwrap(), task.parse().unwrap());
        let operation =
            JobOperation { request: RequestKey::None, job, expected_revision: 0, reason: String::new() };
        self.apply(second, Command::trigger(operation));
    }
}

fn gated(mut spec: JobSpec) -> JobSpec {
    spec.extension.gate = Some(Box::new(JobGate::new("db".parse().unwrap(), GateKey::default())));
    spec
}

pub(super) fn with_steps(mut spec: JobSpec, steps: Vec<Step>) -> JobSpec {
    spec.extension.workflow = Some(Arc::new(Workflow { steps, ..Workflow::default() }));
    spec
}

pub(super) fn work(name: &str) -> Step {
    Step { kind: Some("k".parse().unwrap()), ..Step::new(name.parse().unwrap()) }
}

pub(super) fn approval(name: &str) -> Step {
    Step { approval: true, ..Step::new(name.parse().unwrap()) }
}

#[test]
fn an_edit_that_waits_for_a_choice_raises_an_alarm_until_it_is_dismissed() {
    let apply = |payload: &'static str| {
        let job =
            with_steps(one_shot("migrate"), vec![Step { payload: Some(payload.into()), ..work("schema") }]);
        Command::ApplyJobs(ApplyJobs {
            request: RequestKey::None,
            set: "files".parse().unwrap(),
            take_over: false,
            reason: String::new(),
            jobs: vec![JobDefinition::new(Arc::new(job), Vec::new())],
        })
    };
    let mut harness = Harness::new();
    harness.apply(0, apply("v1"));
    harness.start_runs(0);
    harness.apply(1, apply("v2"));
    harness.end_runs(2, Action::ExecuteSuccess);
    assert_eq!(harness.evaluate(3), ["raise job_blocked trade/migrate"]);
    let text = harness.text();
    assert!(text.contains("the edited steps have not run") && text.contains("`raftsman job "), "{text}");
    assert_eq!(harness.evaluate(4), NOTHING);
    harness.dismiss(5, "migrate", 0);
    assert_eq!(harness.evaluate(6), ["recover job_blocked"]);
}

#[test]
fn a_thousand_jobs_behind_one_gate_share_an_alarm_that_outlasts_its_first_job() {
    let mut harness = Harness::new();
    let limits = GateLimits { concurrency: Some(1), ..GateLimits::default() };
    harness.change_gate(0, GateChange::Set { limits, expected_revision: None });
    harness.submit(gated(one_shot("holder")));
    harness.start_runs(0);
    (0..1000).for_each(|n| harness.submit(gated(repeating(&format!("t{n}"), 40, None))));
    harness.apply(0, Command::Tick);
    assert_eq!(harness.evaluate(39), NOTHING, "no occurrence has been skipped yet");
    (0..5).for_each(|_| harness.apply(40, Command::Tick));
    assert_eq!(harness.evaluate(61), ["raise job_blocked trade/gate_concurrency/db"]);
    assert!(harness.text().starts_with("job t0 in node group trade, one of 1000 runs"), "{}", harness.text());
    let id = |harness: &Harness| {
        view::job_rows(harness.fixture.machine.tables()).unwrap().values().next().unwrap().id
    };
    let (first_id, job) = (id(&harness), JobRef::Key("trade".parse().unwrap(), "t0".parse().unwrap()));
    harness.apply(
        62,
        Command::Cancel(Cancel {
            request: RequestKey::None,
            job,
            reason: String::new(),
            rejects_approval: false,
        }),
    );
    harness.evaluate(122);
    assert!(harness.text().starts_with("job t1 "), "{}", harness.text());
    assert_eq!(id(&harness), first_id, "a new id would notify again");
}

#[test]
fn run_that_is_not_finished_by_its_deadline_is_late_whether_it_waits_or_executes() {
    for (spec, starts) in [
        (one_shot("report"), false),
        (repeating("report", DAY, None), false),
        (repeating("report", DAY, None), true),
    ] {
        let (mut harness, mut spec) = (Harness::new(), spec);
        spec.extension.finish_within = Some(Millis::from_secs(50));
        harness.submit(spec);
        harness.apply(0, Command::Tick);
        if starts {
            harness.start_runs(49);
        }
        assert_eq!(harness.evaluate(50), NOTHING);
        assert_eq!(harness.evaluate(51), ["raise job_late trade/report"]);
        harness.start_runs(52);
        harness.end_runs(53, Action::ExecuteSuccess);
        assert_eq!(harness.evaluate(114), ["recover job_late"]);
        assert_eq!(harness.evaluate(DAY - 1), NOTHING, "no run is due");
    }
}

#[test]
fn dropped_occurrence_is_reported_until_a_run_starts() {
    let mut deadline = repeating("report", 1000, None);
    deadline.start_deadline = Some(Millis::from_secs(5));
    let mut misfire = repeating("report", 1000, None);
    misfire.schedule = Schedule::Repeat(RepeatSchedule {
        interval: Millis::from_secs(1000),
        count: None,
        first: Some(Timestamp::from_millis(1000)),
    });
    (misfire.misfire, misfire.misfire_after) = (raftsman_domain::MisfirePolicy::Skip, Millis::from_secs(5));
    for (spec, why) in [(deadline, "start deadline"), (misfire, "overdue")] {
        let mut harness = Harness::new();
        harness.submit(spec);
        harness.apply(0, Command::Tick);
        harness.apply(20, Command::Tick);
        assert_eq!(harness.evaluate(21), ["raise job_skipped trade/report"]);
        assert!(harness.text().contains(why), "{}", harness.text());
        assert!(harness.text().contains("`raftsman job retry "), "{}", harness.text());
        harness.trigger(22, "report");
        assert_eq!(harness.evaluate(23), NOTHING, "the new run may be dropped too");
        harness.start_runs(24);
        assert_eq!(harness.evaluate(25), ["recover job_skipped"]);
    }
}

#[test]
fn failed_step_is_reported_while_another_branch_waits_unless_it_is_optional() {
    for (optional, expected) in [(false, &["raise step_failed trade/close"][..]), (true, &NOTHING)] {
        let mut harness = Harness::new();
        harness.submit(with_steps(
            one_shot("close"),
            vec![Step { optional, ..work("archive") }, approval("sign-off")],
        ));
        harness.start_runs(0);
        harness.end_runs(1, Action::ExecuteFailed);
        assert_eq!(harness.evaluate(2), ["raise approval_pending trade/2.4/0/sign-off"]);
        assert_eq!(harness.evaluate(61), NOTHING);
        let raised = harness.evaluate(62);
        assert_eq!(
            Vec::from_iter(raised.iter().filter(|change| !change.contains("approval"))),
            Vec::from_iter(expected)
        );
    }
}

#[test]
fn job_slow_names_the_running_step() {
    for (step, expected, text) in [
        (work("settle"), "raise job_slow trade/close", "step settle is running"),
        (approval("sign-off"), "raise approval_pending trade/3.2/0/sign-off", "job approve 2.0/0 sign-off`"),
    ] {
        let mut harness = Harness::at_level(NEWEST);
        harness.submit(with_steps(repeating("close", 10, None), vec![step]));
        harness.start_runs(0);
        harness.apply(10, Command::Tick);
        assert_eq!(harness.evaluate(61), [expected]);
        assert!(harness.text().contains(text), "{}", harness.text());
    }
}

#[test]
fn job_is_not_stale_before_its_start_time_or_because_of_days_off() {
    let mut harness = Harness::new();
    let calendar =
        WorkCalendar { weekend: WorkCalendar::WEEKEND_DEFAULT, days: BTreeMap::new(), covered_until: None };
    let (name, calendar) = ("office".parse().unwrap(), Some(Arc::new(calendar)));
    let set = SetCalendar { name, calendar, expected_revision: None, extension: Default::default() };
    harness.apply(0, Command::SetCalendar(set));
    let mut spec = one_shot("daily");
    spec.schedule = Schedule::Cron(CronSchedule {
        expression: "0 0 * * *".into(),
        time_zone: "UTC".into(),
        dst: DstRule::Auto,
    });
    spec.extension.calendar = Some("office".parse().unwrap());
    spec.extension.notify.no_success_for = Some(Millis::from_secs(DAY + 3600));
    // Cluster time begins on a Thursday, so this is a Friday.
    spec.extension.start = Some(Timestamp::from_millis(8 * DAY * 1000));
    harness.submit(spec);
    assert_eq!(harness.evaluate(8 * DAY), NOTHING);
    assert_eq!(harness.evaluate(11 * DAY + 3600), NOTHING, "the weekend does not count");
    assert_eq!(harness.evaluate(11 * DAY + 3601), ["raise job_stale trade/daily"]);
}

#[test]
fn run_that_finishes_late_between_two_evaluations_is_reported() {
    let (mut harness, mut spec) = (Harness::new(), repeating("report", DAY, None));
    spec.extension.finish_within = Some(Millis::from_secs(5));
    harness.submit(spec);
    harness.start_runs(0);
    harness.end_runs(9, Action::ExecuteSuccess);
    assert_eq!(harness.evaluate(10), ["raise job_late trade/report"]);
}

#[test]
fn one_shot_jobs_that_miss_their_start_deadline_share_an_alarm() {
    for (level, is_reported) in [(SCHEDULE_SETS, false), (NEWEST, true)] {
        let mut harness = Harness::at_level(level);
        for task in ["a", "b"] {
            harness.submit(JobSpec { start_deadline: Some(Millis::from_secs(5)), ..one_shot(task) });
        }
        harness.apply(6, Command::Tick);
        assert_eq!(harness.evaluate(7), NOTHING);
        assert_eq!(
            harness.text().contains("the latest of 2: run 3.0/0 was skipped"),
            is_reported,
            "{}",
            harness.text()
        );
        assert_eq!(harness.evaluate(606).contains(&"recover job_skipped".to_owned()), is_reported);
    }
}

#[test]
fn few_halted_keys_have_their_own_alarms_and_further_ones_share_a_summary() {
    let mut harness = Harness::new();
    let limits =
        GateLimits { ordered: true, halt_on_failure: true, hold: GateHold::Run, ..GateLimits::default() };
    harness.change_gate(0, GateChange::Set { limits, expected_revision: None });
    let halt = |harness: &mut Harness, keys: &[&str]| {
        for key in keys {
            let mut spec = one_shot(key);
            spec.extension.gate = Some(Box::new(JobGate::new("db".parse().unwrap(), key.parse().unwrap())));
            harness.submit(spec);
        }
        harness.start_runs(0);
        harness.end_runs(0, Action::ExecuteFailed);
        harness.evaluate(0)
    };
    assert_eq!(halt(&mut harness, &["a"]), ["raise job_blocked trade/gate_halted/db/a"]);
    assert_eq!(halt(&mut harness, &["b"]), ["raise job_blocked trade/gate_halted/db/b"]);
    assert_eq!(halt(&mut harness, &["c", "d", "e", "f", "g"]), ["raise job_blocked trade/gate_halted/db"]);
    let job = JobRef::Key("trade".parse().unwrap(), "a".parse().unwrap());
    let operation =
        JobOperation { request: RequestKey::None, job, expected_revision: 0, reason: String::new() };
    harness.apply(0, Command::Delete(operation));
    assert_eq!(harness.evaluate(1), NOTHING, "the key stays halted without its job");
    for key in ["c", "d", "e", "f"] {
        harness.change_gate(1, GateChange::Release { key: key.parse().unwrap() });
    }
    assert_eq!(harness.evaluate(2), ["raise job_blocked trade/gate_halted/db/g", "recover job_blocked"]);
}

#[test]
fn flood_of_approvals_does_not_delay_the_alarms_of_other_rules() {
    let (mut harness, mut late) = (Harness::new(), one_shot("late"));
    (0..300).for_each(|n| harness.submit(with_steps(one_shot(&format!("t{n}")), vec![approval("sign-off")])));
    late.extension.finish_within = Some(Millis::from_secs(1));
    harness.submit(late);
    assert!(harness.evaluate(2).contains(&"raise job_late trade/late".to_owned()));
}

#[test]
fn flood_of_approvals_does_not_hide_those_of_another_node_group() {
    let (mut harness, mut quiet) = (Harness::new(), one_shot("quiet"));
    quiet.node_group = "warehouse".parse().unwrap();
    for spec in (0..1005).map(|n| one_shot(&format!("t{n}"))).chain([quiet]) {
        harness.submit(with_steps(spec, vec![approval("sign-off")]));
    }
    let mut changes = (2..30).flat_map(|second| harness.evaluate(second));
    assert!(changes.any(|change| change.starts_with("raise approval_pending warehouse/")));
}

#[test]
fn owner_is_notified_of_a_missing_tasktracker() {
    for (owner, expected) in
        [(None, &NOTHING[..]), (Some("pay"), &["raise job_blocked other/no_tasktracker@pay"])]
    {
        let (mut harness, mut spec) = (Harness::new(), one_shot("report"));
        (spec.node_group, spec.extension.owner) =
            ("other".parse().unwrap(), owner.map(|name| name.parse().unwrap()));
        harness.submit(spec);
        assert_eq!(harness.evaluate(1), NOTHING, "the TaskTracker may be restarting");
        assert_eq!(harness.evaluate(31), expected);
    }
}

#[test]
fn schedule_behind_a_run_that_does_not_execute_gets_a_command_that_fits_that_run() {
    for (suspends, overlaps, command) in [
        (true, false, "job resume 3.0`"),
        (false, false, "job cancel 3.0`"),
        (false, true, "job cancel 3.0`"),
    ] {
        let mut harness = Harness::new();
        let limits = GateLimits { ordered: true, hold: GateHold::Run, ..GateLimits::default() };
        harness.change_gate(0, GateChange::Set { limits, expected_revision: None });
        let mut ahead = gated(one_shot("ahead"));
        (ahead.retry.retries_max, ahead.retry.backoff) = (1, Backoff::Fixed(Millis::from_secs(DAY)));
        harness.submit(ahead);
        harness.start_runs(0);
        harness.end_runs(0, Action::ExecuteException);
        if suspends {
            let job = JobRef::Key("trade".parse().unwrap(), "ahead".parse().unwrap());
            let operation =
                JobOperation { request: RequestKey::None, job, expected_revision: 0, reason: String::new() };
            harness.apply(1, Command::suspend(operation));
        }
        harness.submit(JobSpec { rely_on_previous_cycle: !overlaps, ..gated(repeating("behind", 40, None)) });
        harness.apply(0, Command::Tick);
        harness.apply(41, Command::Tick);
        assert_eq!(harness.evaluate(62), ["raise job_blocked trade/gate_order/db"]);
        assert!(harness.text().ends_with(command), "{}", harness.text());
    }
}
