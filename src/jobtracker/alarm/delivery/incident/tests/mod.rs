//! Tests incidents by what their receivers get.

mod bad_day;
mod breakers;
mod causes;
mod new_failures;
mod recoveries;
mod unreported;
mod world;

use raftsman_domain::{
    AlarmRule, Children, FanOut, GateHold, GateLimits, JobGate, JobSpec, Millis, RepeatSchedule,
    RunOverrides, Schedule, Timestamp,
};
use raftsman_state_machine::Command;
use raftsman_state_machine::rules::backfills::{backfill_job, description};
use raftsman_state_machine::schema::alarm::AlarmTransition;
use raftsman_state_machine::schema::command::{
    AlarmDelivery, AlarmsNotified, Cancel, Dismiss, Drain, JobOperation, JobRef, OfflineReason, PauseQueue,
    RequestKey, Retry, RetryFrom, RetryTarget, RunRef, SilenceAlarm, Trigger,
};
use raftsman_state_machine::schema::level::{CHECKPOINTS, NEWEST};
use raftsman_state_machine::schema::target::{TargetFormat, TargetRoute};

use world::World;

const CHAT: usize = 0;
const REFUSED: &str = "db1 refused the connection";

fn world() -> World {
    world_at(NEWEST)
}

/// Returns a cluster with a chat, and a TaskTracker in the node group `trade`.
fn world_at(level: u32) -> World {
    let mut world = World::at_level(level);
    world.add_target("chat", TargetFormat::Slack, TargetRoute::default());
    world.start_worker("trade", "w1");
    world
}

fn one_shot(task: &str) -> JobSpec {
    JobSpec::new("trade".parse().unwrap(), task.parse().unwrap(), "k".parse().unwrap())
}

fn repeating(task: &str, seconds: u64) -> JobSpec {
    let mut spec = one_shot(task);
    spec.schedule =
        Schedule::Repeat(RepeatSchedule { interval: Millis::from_secs(seconds), count: None, first: None });
    spec
}

fn drain(world: &mut World, group: &str) {
    let (node_group, identity) = (group.parse().unwrap(), "w1".parse().unwrap());
    world.apply(Command::Drain(Drain {
        node_group,
        identity,
        by: "ann".into(),
        reason: String::new(),
        leave: false,
    }));
}

fn cancel(world: &mut World, job: JobRef) {
    world.apply(Command::Cancel(Cancel {
        request: RequestKey::None,
        job,
        reason: String::new(),
        rejects_approval: false,
    }));
}

fn trigger(world: &mut World, task: &str, payload: &'static str) {
    let job = JobRef::Key("trade".parse().unwrap(), task.parse().unwrap());
    let operation =
        JobOperation { request: RequestKey::None, job, expected_revision: 0, reason: String::new() };
    let overrides = RunOverrides { payload: Some(payload.into()), ..RunOverrides::default() }.into();
    world.apply(Command::Trigger(Trigger { operation, overrides: Some(overrides) }));
}

fn titles(world: &World) -> Vec<&str> {
    world.receivers[CHAT].messages.iter().map(|message| message.title.as_str()).collect()
}

/// Returns the first word of each chat message.
fn labels(world: &World) -> Vec<&str> {
    titles(world).into_iter().filter_map(|title| title.split(' ').next()).collect()
}

#[test]
fn jobs_share_an_incident_only_if_their_errors_name_one_cause() {
    for (first, second, incidents) in [
        (REFUSED, REFUSED, 1),
        ("request 123456 was refused", "step load failed: request 654321 was refused", 1),
        (REFUSED, "db2 refused the connection", 2),
        ("dial tcp 10.0.0.1:5432: refused", "dial tcp 10.0.0.2:6379: refused", 2),
        ("read 10.0.0.8:50001->10.0.0.1:5432: reset", "read 10.0.0.9:50002->10.0.0.1:5432: reset", 1),
        ("exit code 1", "exit code 1", 2),
        ("exit code 1: error", "exit code 1: error", 2),
        ("ran longer than its run timeout", "ran longer than its run timeout", 2),
        ("", "", 2),
    ] {
        let mut world = world();
        world.errors.extend([("a", first), ("b", second)]);
        world.submit([repeating("a", 60), repeating("b", 60)]);
        world.run_until(100);
        assert_eq!(labels(&world), vec!["WARNING"; incidents], "{first:?} and {second:?}");
    }
}

#[test]
fn failure_does_not_hide_behind_one_with_another_exit_code() {
    let mut world = world();
    for (task, error, second) in [("thumbnail", "exit code 1", 30), ("backup", "exit code 137", 60)] {
        world.errors.insert(task, error);
        world.submit([one_shot(task)]);
        world.run_until(second);
        assert!(world.receivers[CHAT].messages.last().unwrap().text.contains(task));
    }
}

#[test]
fn old_failure_of_a_daily_job_does_not_hide_a_new_one() {
    let mut world = world();
    world.errors.insert("", REFUSED);
    world.submit([repeating("daily", 86_400)]);
    world.run_until(700);
    world.submit([repeating("other", 60)]);
    world.run_until(730);
    assert_eq!(titles(&world), ["WARNING job_failed trade/daily", "WARNING job_failed trade/other"]);
}

#[test]
fn job_that_now_fails_for_another_reason_does_not_hide_a_second_outage() {
    let mut world = world();
    world.errors.insert("broken", REFUSED);
    world.submit([repeating("broken", 60), repeating("other", 60)]);
    world.run_until(30);
    world.errors.insert("broken", "invalid schema version");
    world.run_until(100);
    world.errors.insert("other", REFUSED);
    world.run_until(160);
    assert_eq!(titles(&world)[..2], ["WARNING job_failed trade/broken"; 2], "its new cause is an update");
    assert_eq!(titles(&world)[2..], ["WARNING job_failed trade/other"]);
}

#[test]
fn open_failure_of_an_on_demand_job_does_not_hide_a_later_one() {
    let mut world = world();
    world.submit([one_shot("export").into_on_demand()]);
    for (customer, error, second) in
        [("acme", Some("invalid address"), 30), ("globex", None, 60), ("initech", Some(REFUSED), 90)]
    {
        world.errors = error.map(|error| ("export", error)).into_iter().collect();
        trigger(&mut world, "export", customer);
        world.run_until(second);
    }
    assert_eq!(labels(&world), ["WARNING", "WARNING"]);
}

#[test]
fn second_outage_is_a_new_incident_although_the_first_tasktracker_stays_offline() {
    let mut world = world();
    world.submit([repeating("sync", 10)]);
    for (start, replacement) in [(0, "w2"), (200, "w3")] {
        world.lose_worker("trade");
        world.run_until(start + 100);
        world.start_worker("trade", replacement);
        world.run_until(start + 200);
    }
    assert_eq!(labels(&world), ["CRITICAL", "RECOVERED", "CRITICAL", "RECOVERED"]);
}

#[test]
fn lost_tasktracker_recovers_once_a_replacement_stays_online() {
    let mut world = world();
    for (start, identity) in [(20, "w2"), (60, "w3")] {
        world.run_until(start);
        world.start_worker("trade", identity);
        world.run_until(start + 20);
        world.lose_worker("trade");
    }
    world.run_until(200);
    assert_eq!(labels(&world), ["WARNING"]);
    world.start_worker("trade", "w4");
    world.run_until(400);
    assert_eq!(labels(&world), ["WARNING", "RECOVERED"]);
}

#[test]
fn rate_alarm_counts_its_open_failures_and_recovers_only_after_a_success() {
    for (dismissed, resubmitted, label) in [(0, 0, "ENDED"), (2, 0, "ENDED"), (0, 2, "RECOVERED")] {
        let open = 2 - dismissed - resubmitted;
        let rest = format!("; {open} failures are still open");
        let mut world = world();
        let events = world.add_target("events", TargetFormat::Webhook, TargetRoute::default());
        let incidents = world.add_target("incidents", TargetFormat::IncidentWebhook, TargetRoute::default());
        world.errors.insert("invoice", "invalid VAT number");
        world.submit([one_shot("invoice-1"), one_shot("invoice-2")]);
        world.run_until(30);
        assert!(world.receivers[CHAT].messages[0].text.contains("`raftsman job retry "));
        for _ in 0..dismissed {
            let run = RunRef::Id(world.run_with("failed"));
            world.apply(Command::Dismiss(Dismiss { request: RequestKey::None, run, reason: String::new() }));
        }
        world.errors.clear();
        (1..=resubmitted).for_each(|n| world.submit([one_shot(&format!("invoice-{n}"))]));
        world.run_until(700);
        assert_eq!(labels(&world), if open > 0 { vec!["WARNING"] } else { vec!["WARNING", label] });
        let (end, event) =
            (&world.receivers[incidents].messages[1], &world.receivers[events].messages[1].body);
        assert!(end.text.contains(&rest) && end.body["state"] == label.to_lowercase(), "{end:?}");
        assert!(event["state"] == "recovered" && event["open_failures"] == open, "{event}");
    }
}

#[test]
fn cancel_and_pause_end_an_incident_without_a_recovery() {
    let mut world = world();
    world.errors.insert("broken", REFUSED);
    world.submit([repeating("broken", 60)]);
    world.run_until(30);
    cancel(&mut world, JobRef::Key("trade".parse().unwrap(), "broken".parse().unwrap()));
    world.lose_worker("trade");
    world.submit([one_shot("waiting")]);
    world.run_until(100);
    let pause = PauseQueue {
        node_group: "trade".parse().unwrap(),
        by: "ann".into(),
        reason: String::new(),
        until: None,
    };
    world.apply(Command::PauseQueue(pause));
    world.run_until(200);
    assert_eq!(labels(&world), ["WARNING", "ENDED", "CRITICAL", "ENDED"]);
}

#[test]
fn recovery_waits_for_the_last_job_even_if_that_one_reports_none() {
    let (mut world, mut quiet) = (world(), repeating("quiet", 200));
    let pager = world.add_target("pager", TargetFormat::PagerDuty, TargetRoute::default());
    quiet.extension.notify.on_recovery = false;
    world.errors.insert("", REFUSED);
    world.submit([repeating("loud", 60), quiet]);
    world.run_until(30);
    world.errors.clear();
    world.run_until(190);
    assert_eq!(world.receivers[pager].messages.len(), 1);
    assert!(world.receivers[CHAT].messages[1].text.contains("still failing (1): trade/quiet"));
    world.run_until(250);
    assert_eq!(world.receivers[pager].messages[1].body["state"], "recovered");
    assert_eq!(labels(&world), ["WARNING", "RECOVERED"]);
}

#[test]
fn silence_of_one_job_does_not_silence_its_incident() {
    let mut world = world();
    let (subject, until) = ("trade/a".parse().ok(), Some(Timestamp::from_millis(100_000)));
    world.apply(Command::SilenceAlarm(SilenceAlarm {
        rule: AlarmRule::JobFailed,
        subject,
        until,
        by: "ann".parse().unwrap(),
    }));
    world.errors.insert("", REFUSED);
    world.submit([repeating("a", 60), repeating("b", 60)]);
    world.run_until(90);
    assert_eq!(titles(&world), ["WARNING job_failed trade/b"]);
    world.run_until(200);
    assert_eq!(titles(&world)[1..], ["WARNING job_failed trade/a"]);
}

#[test]
fn pagerduty_learns_that_an_incident_has_become_critical() {
    let mut world = world();
    let pager = world.add_target("pager", TargetFormat::PagerDuty, TargetRoute::default());
    world.errors.insert("", REFUSED);
    world.submit([repeating("often", 10)]);
    world.run_until(500);
    let [first, second] = &world.receivers[pager].messages[..] else { panic!("PagerDuty gets two events") };
    assert!(second.body["severity"] == "critical" && second.body["dedup_key"] == first.body["dedup_key"]);
    assert_eq!(labels(&world), ["WARNING"]);
}

#[test]
fn incident_is_closed_although_its_occasion_was_merged_during_an_outage_of_the_target() {
    let mut world = world();
    world.submit([repeating("flaky", 20)]);
    for start in (0..15).map(|n| n * 60) {
        world.errors.insert("", REFUSED);
        world.run_until(start + 30);
        world.receivers[CHAT].is_down = true;
        world.errors.clear();
        world.run_until(start + 60);
    }
    world.receivers[CHAT].is_down = false;
    world.run_until(1400);
    let messages = &world.receivers[CHAT].messages;
    let incident = format!("incident {}\n", messages[0].body["incident_id"].as_str().unwrap());
    let later = String::from_iter(messages[1..].iter().map(|message| message.text.as_str()));
    assert_eq!(later.matches(&incident).count(), 1, "{later}");
}

#[test]
fn alarm_that_was_sent_before_the_upgrade_recovers_under_its_old_key() {
    let mut world = world_at(CHECKPOINTS);
    world.errors.insert("", REFUSED);
    world.submit([repeating("a", 60)]);
    // The releases of that level recorded a delivery without an incident.
    world.is_grouping_delayed = true;
    world.run_until(30);
    let alarm = world.queue().ungrouped().next().unwrap().clone();
    let delivery = AlarmDelivery {
        rule: alarm.rule,
        subject: alarm.subject,
        id: alarm.row.id,
        target: world.receivers[CHAT].target.name.clone(),
        transition: AlarmTransition::Raised,
    };
    world.apply(Command::AlarmsNotified(AlarmsNotified::new(vec![delivery])));
    world.is_grouping_delayed = false;
    world.fixture.raise_level(NEWEST);
    world.errors.clear();
    world.run_until(100);
    let keys: Vec<_> =
        world.receivers[CHAT].messages.iter().map(|it| it.body["dedup_key"].as_str().unwrap()).collect();
    assert_eq!(keys, ["c1/job_failed/trade/a"]);
}

#[test]
fn drain_does_not_hide_the_loss_of_another_tasktracker() {
    for reason in [OfflineReason::Left, OfflineReason::Silent] {
        let mut world = world();
        drain(&mut world, "trade");
        world.start_worker("trade", "w2");
        world.submit([repeating("rollup", 60)]);
        world.run_until(100);
        world.disconnect("trade", reason);
        world.run_until(1400);
        let messages = format!("{:?}", world.receivers[CHAT].messages);
        assert!(messages.contains("rollup") && !messages.contains("ENDED"), "{messages}");
    }
}

#[test]
fn drain_is_quiet_even_after_the_tasktracker_stops() {
    let mut world = world();
    drain(&mut world, "trade");
    world.submit([repeating("rollup", 60)]);
    world.run_until(700);
    world.disconnect("trade", OfflineReason::Left);
    world.run_until(1400);
    assert_eq!(titles(&world), [""; 0]);
}

#[test]
fn rejection_ends_the_incident_of_its_approval_and_opens_none() {
    let mut world = world();
    world.submit([bad_day::release()]);
    world.run_until(30);
    let approval = JobRef::Id(world.run_with("awaiting_approval").job);
    cancel(&mut world, approval);
    world.run_until(200);
    assert_eq!(labels(&world), ["WARNING", "ENDED"], "{:?}", titles(&world));
}

#[test]
fn backlog_age_names_the_job_that_has_waited_longest() {
    let mut world = world();
    world.lose_worker("trade");
    let route = TargetRoute { rules: vec![AlarmRule::BacklogAge], ..TargetRoute::default() };
    let events = world.add_target("events", TargetFormat::Webhook, route);
    world.submit([one_shot("oldest")]);
    world.run_until(30);
    world.submit([JobSpec { kind: "a".parse().unwrap(), ..one_shot("newer") }]);
    world.run_until(620);
    assert!(world.receivers[events].messages[0].text.contains("; job oldest has waited longest"));
}

#[test]
fn reminder_does_not_advise_running_a_dropped_job_that_was_submitted_again() {
    let mut world = world();
    world.options.repeat_every = Millis::from_secs(100);
    world.submit([JobSpec { start_deadline: Some(Millis::from_secs(1)), ..one_shot("invoice") }]);
    world.run_until(30);
    world.submit([one_shot("invoice")]);
    world.run_until(150);
    let messages = world.receivers[CHAT].messages.iter();
    assert_eq!(Vec::from_iter(messages.map(|it| it.text.contains("job retry"))), [true, false]);
}

#[test]
fn dropped_job_can_be_dismissed_by_its_id() {
    let mut world = world();
    world.submit([JobSpec { start_deadline: Some(Millis::from_secs(1)), ..one_shot("invoice") }]);
    world.run_until(30);
    let run = RunRef::LastDead(JobRef::Id(world.run_with("skipped_start_deadline").job));
    world.apply(Command::Dismiss(Dismiss { request: RequestKey::None, run, reason: String::new() }));
    world.run_until(700);
    assert_eq!(world.receivers[CHAT].messages[1].body["open_failures"], 0);
}

#[test]
fn each_error_of_an_on_demand_job_has_its_own_incident_and_no_further_plain_event() {
    for (first, second) in [("the disk is full", REFUSED), ("exit code 1", "exit code 137")] {
        let mut world = world();
        let events = world.add_target("events", TargetFormat::Webhook, TargetRoute::default());
        world.submit([one_shot("export").into_on_demand()]);
        for (customer, error, until) in
            [("acme", first, 30), ("globex", second, 60), ("acme", first, 90), ("globex", second, 120)]
        {
            world.errors.insert("export", error);
            trigger(&mut world, "export", customer);
            world.run_until(until);
        }
        world.errors.clear();
        trigger(&mut world, "export", "globex");
        world.run_until(150);
        assert_eq!(labels(&world), ["WARNING", "WARNING", "RECOVERED"]);
        trigger(&mut world, "export", "acme");
        world.run_until(180);
        assert_eq!(labels(&world)[3..], ["RECOVERED"]);
        for (message, error) in world.receivers[CHAT].messages.iter().zip([first, second, second, first]) {
            assert_eq!(message.body["job"]["error"], error);
        }
        let sent = Vec::from_iter(world.receivers[events].messages.iter().map(|it| it.title.as_str()));
        assert_eq!(sent, ["WARNING job_failed trade/export", "RECOVERED job_failed trade/export"]);
    }
}

#[test]
fn silence_of_an_on_demand_job_covers_all_its_errors() {
    let mut world = world();
    let (subject, until) = ("trade/export".parse().ok(), Some(Timestamp::from_millis(100_000)));
    world.apply(Command::SilenceAlarm(SilenceAlarm {
        rule: AlarmRule::JobFailed,
        subject,
        until,
        by: "ann".parse().unwrap(),
    }));
    world.submit([one_shot("export").into_on_demand()]);
    for (error, second) in [(Some("the disk is full"), 30), (Some(REFUSED), 60), (None, 150)] {
        world.errors = error.map(|error| ("export", error)).into_iter().collect();
        trigger(&mut world, "export", "acme");
        world.run_until(second);
    }
    assert_eq!(titles(&world), [""; 0]);
}

#[test]
fn halted_key_shares_the_incident_of_its_failure() {
    for (tasks, error) in [(&["a"][..], "exit code 1"), (&["a", "b"], "exit code 1"), (&["a", "b"], REFUSED)]
    {
        let mut world = world();
        let limits =
            GateLimits { ordered: true, halt_on_failure: true, hold: GateHold::Run, ..GateLimits::default() };
        let gate = JobGate {
            limits: Some(limits),
            ..JobGate::new("orders".parse().unwrap(), "acme".parse().unwrap())
        };
        world.errors.insert("a", error);
        for task in tasks {
            let mut spec = one_shot(task);
            spec.extension.gate = Some(Box::new(gate.clone()));
            world.submit([spec]);
        }
        world.run_until(100);
        let text = &world.receivers[CHAT].messages[0].text;
        assert!([error, "halted key \"acme\"", "job retry"].iter().all(|part| text.contains(part)), "{text}");
        world.errors.clear();
        let target = RetryTarget::Run(world.run_with("failed"));
        world.apply(Command::Retry(Retry {
            request: RequestKey::None,
            target,
            reason: String::new(),
            from: RetryFrom::Failure,
        }));
        world.run_until(700);
        assert_eq!(labels(&world), ["WARNING", "RECOVERED"], "{tasks:?}");
    }
}

#[test]
fn repair_by_a_backfill_is_a_recovery() {
    let (mut world, source) = (world(), repeating("load", 86_400));
    world.errors.insert("", REFUSED);
    world.submit([source.clone()]);
    world.run_until(30);
    world.errors.clear();
    let (job, range) = (world.run_with("failed").job, Timestamp::ZERO..Timestamp::from_millis(1));
    let task = world.fixture.machine.tables().backfill_task_id((job, &source), &range).unwrap();
    let mut spec = backfill_job(&source, task, FanOut::of(Children::PlannedTimes(vec![range.start].into())));
    spec.extension.description =
        description(raftsman_domain::BackfillOrigin { job, missing_only: false }, &range);
    world.submit([spec]);
    world.run_until(90);
    assert_eq!(labels(&world), ["WARNING", "RECOVERED"]);
    assert!(world.receivers[CHAT].messages[1].text.contains("a backfill"));
}
