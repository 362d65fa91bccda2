//! Tests that people get one message for each cause, and learn of every schedule that it affects.

use raftsman_domain::ErrorOrigin;
use raftsman_state_machine::schema::level::Rule;

use super::*;

const NAMES: [&str; 7] = ["ann", "bob", "cem", "dora", "eve", "finn", "gus"];

fn origin(line: u32) -> ErrorOrigin {
    ErrorOrigin { type_name: "ValueError".into(), file: "app.py".into(), function: "send".into(), line }
}

/// Submits a job for each name that fails at the line, with a message of its own.
fn fail_at(world: &mut World, line: u32, spec_of: impl Fn(&str) -> JobSpec) {
    for name in NAMES {
        let task = format!("{name}-{line}");
        let error = format!("ValueError: bad address {name} {}", "x".repeat(line as usize));
        world.exceptions.insert(task.clone(), (error, origin(line)));
        world.submit([spec_of(&task)]);
    }
}

#[test]
fn each_place_sends_one_message_and_none_while_its_failures_stay_open() {
    let mut world = world();
    let pager = world.add_target("pager", TargetFormat::PagerDuty, TargetRoute::default());
    (1..=3).for_each(|line| fail_at(&mut world, line, one_shot));
    world.run_until(1400);
    assert_eq!(titles(&world).len(), 3, "{:?}", titles(&world));
    for line in 1..=3 {
        let place = format!("at app.py:{line} in send");
        let text = &world.receivers[CHAT].messages.iter().find(|it| it.text.contains(&place)).unwrap().text;
        assert!(text.contains("7 runs of kind k") && text.matches("bad address").count() == 1, "{text}");
    }
    let ends = world.receivers[pager].messages.iter().filter(|it| it.body["state"] == "ended");
    assert_eq!(Vec::from_iter(ends.map(|it| it.body["open_failures"].as_u64())), [Some(7); 3]);
}

#[test]
fn schedules_of_one_kind_and_owner_share_the_incident_of_their_origin() {
    let mut world = world();
    fail_at(&mut world, 1, |task| {
        let mut spec = repeating(task, 86_400);
        spec.extension.owner = task.starts_with("ann").then(|| "sales".parse().unwrap());
        spec
    });
    world.run_until(100);
    assert_eq!(labels(&world), ["WARNING"; 2]);
}

#[test]
fn one_message_from_several_places_and_kinds_is_still_one_incident() {
    let mut world = world();
    for (task, kind, line) in [("a", "k", 1), ("b", "k", 2), ("c", "other", 3)] {
        world.exceptions.insert(task.into(), (REFUSED.into(), origin(line)));
        world.submit([JobSpec { kind: kind.parse().unwrap(), ..one_shot(task) }]);
    }
    world.run_until(100);
    assert_eq!(labels(&world), ["WARNING"]);
}

#[test]
fn open_incident_continues_when_origins_arrive_after_the_upgrade() {
    let mut world = world_at(Rule::FailuresGroupByOrigin.level() - 1);
    let events = world.add_target("events", TargetFormat::Webhook, TargetRoute::default());
    world.errors.insert("old", REFUSED);
    world.submit([one_shot("old")]);
    world.run_until(30);
    world.fixture.raise_level(NEWEST);
    for (task, error, second) in [("new", REFUSED, 60), ("newer", "the replica is down", 90)] {
        world.exceptions.insert(task.into(), (error.into(), origin(1)));
        world.submit([one_shot(task)]);
        world.run_until(second);
    }
    assert_eq!((labels(&world), world.receivers[events].messages.len()), (vec!["WARNING"], 1));
}

#[test]
fn schedules_that_join_an_incident_get_one_update() {
    let mut world = world();
    let pager = world.add_target("pager", TargetFormat::PagerDuty, TargetRoute::default());
    world.errors.insert("", REFUSED);
    world.submit([repeating("poll", 60)]);
    for (task, second) in [("invoices", 30), ("payroll", 40)] {
        world.run_until(second);
        world.submit([repeating(task, 86_400)]);
    }
    world.run_until(50);
    world.errors.clear();
    world.run_until(500);
    let [_, update, _] = &world.receivers[CHAT].messages[..] else { panic!("{:?}", titles(&world)) };
    assert_eq!(titles(&world)[1..], ["WARNING job_failed trade/invoices", "RECOVERED job_failed trade/poll"]);
    assert!(update.text.contains("further affected jobs (2): trade/invoices, trade/payroll"), "{update:?}");
    assert_eq!(world.receivers[pager].messages.len(), 1);
}

#[test]
fn incident_does_not_end_while_an_earlier_alarm_may_still_join_it() {
    let mut world = world();
    world.errors.insert("", REFUSED);
    world.submit([repeating("blog", 50)]);
    world.run_until(30);
    world.is_grouping_delayed = true;
    world.errors = [("shop", REFUSED)].into();
    world.submit([repeating("shop", 86_400)]);
    world.run_until(60);
    world.is_grouping_delayed = false;
    world.run_until(200);
    assert_eq!(titles(&world)[..2], ["WARNING job_failed trade/blog", "WARNING job_failed trade/shop"]);
    let [_, _, recovery] = &world.receivers[CHAT].messages[..] else { panic!("{:?}", titles(&world)) };
    assert!(recovery.text.contains("still failing (1): trade/shop"), "{}", recovery.text);
}

#[test]
fn schedule_whose_cause_changes_sends_one_paced_update_to_people_across_a_failover() {
    let mut world = world();
    let programs = [TargetFormat::PagerDuty, TargetFormat::IncidentWebhook, TargetFormat::Webhook]
        .map(|format| world.add_target(&format!("{format:?}"), format, TargetRoute::default()));
    world.errors.insert("poll", "order 17 timed out");
    world.submit([repeating("poll", 10)]);
    world.run_until(100);
    world.errors.insert("poll", "order 4711 timed out");
    world.run_until(200);
    assert_eq!(labels(&world), ["WARNING"], "a number is no new cause");
    for (error, until) in [(REFUSED, 220), ("the disk is full", 230), ("the quota is used up", 900)] {
        world.errors.insert("poll", error);
        world.run_until(until);
        world.change_leader();
    }
    for (error, until) in [(REFUSED, 1200), ("order 9 timed out", 1500)] {
        world.errors.insert("poll", error);
        world.run_until(until);
    }
    let [_, first, second] = &world.receivers[CHAT].messages[..] else { panic!("{:?}", titles(&world)) };
    assert!(first.text.starts_with("WARNING poll on w1: failed "), "{}", first.text);
    assert!(first.text.contains(&format!("new error: {REFUSED}")), "{}", first.text);
    assert!(second.second >= first.second + 200, "{first:?} {second:?}");
    for part in ["new error: the quota is used up", "also failed: poll: the disk is full"] {
        assert!(second.text.contains(part), "{}", second.text);
    }
    for messages in programs.map(|program| &world.receivers[program].messages) {
        assert!(!messages.is_empty() && messages.iter().all(|it| it.body["repeated"] == 0), "{messages:?}");
    }
}

#[test]
fn deleting_the_first_job_of_an_incident_removes_its_error_and_opens_no_other() {
    let mut world = world();
    world.errors.insert("", REFUSED);
    world.submit([one_shot("first"), repeating("poll", 60)]);
    world.run_until(30);
    let job = JobRef::Key("trade".parse().unwrap(), "first".parse().unwrap());
    world.apply(Command::Delete(JobOperation {
        request: RequestKey::None,
        job,
        expected_revision: 0,
        reason: String::new(),
    }));
    world.apply(Command::Expire);
    world.submit([JobSpec { kind: "other".parse().unwrap(), ..one_shot("later") }]);
    world.run_until(100);
    assert_eq!(labels(&world), ["WARNING"]);
    let queue = world.queue();
    assert!(queue.with_finished_members().filter_map(|alarm| alarm.incident()).all(|it| !it.quotes_error()));
}
