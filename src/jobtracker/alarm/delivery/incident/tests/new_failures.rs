//! Tests that a raised alarm hides no failure that people have yet to learn of.

use raftsman_domain::RunId;
use raftsman_domain::shell_command::SHELL_KIND;
use raftsman_state_machine::ReadRows;
use raftsman_state_machine::schema::command::RetryFrom;
use raftsman_state_machine::schema::level::Rule;

use super::*;

/// Each of these is a task id, and the error of its job.
const CAUSES: [&str; 8] =
    ["no-disk", "no-mail", "no-user", "no-bank", "no-rate", "no-order", "no-stock", "no-price"];
const EVENTS: usize = 1;

/// Returns a cluster that also has a plain webhook.
fn world_with_events(level: u32) -> World {
    let mut world = world_at(level);
    world.add_target("events", TargetFormat::Webhook, TargetRoute::default());
    world.errors.extend(CAUSES.map(|cause| (cause, cause)));
    world
}

fn first_run(world: &World, task: &str) -> RunId {
    let job = world.fixture.machine.tables().find_job(&"trade".parse().unwrap(), &task.parse().unwrap());
    RunId { job: job.unwrap().unwrap(), number: 0 }
}

fn dismiss(world: &mut World, task: &str) {
    let run = RunRef::Id(first_run(world, task));
    world.apply(Command::Dismiss(Dismiss { request: RequestKey::None, run, reason: String::new() }));
}

fn retry(world: &mut World, task: &str) {
    let target = RetryTarget::Run(first_run(world, task));
    world.apply(Command::Retry(Retry {
        request: RequestKey::None,
        target,
        reason: String::new(),
        from: RetryFrom::Failure,
    }));
}

fn last_text(world: &World) -> &str {
    &world.receivers[CHAT].messages.last().unwrap().text
}

fn script(task: &str, command: &str) -> JobSpec {
    JobSpec { kind: SHELL_KIND.parse().unwrap(), payload: command.to_owned().into(), ..one_shot(task) }
}

#[test]
fn new_causes_of_a_summary_are_sent_together_and_known_ones_are_not() {
    let mut world = world_with_events(NEWEST);
    world.submit(CAUSES[..6].iter().copied().map(one_shot));
    world.run_until(20);
    world.submit(["no-stock", "no-price", "no-order-2"].map(one_shot));
    world.run_until(40);
    assert_eq!(titles(&world).len(), 6, "the update is paced");
    world.run_until(60);
    assert!(CAUSES[6..].iter().all(|cause| last_text(&world).contains(cause)), "{}", last_text(&world));
    world.submit([one_shot("no-stock-2")]);
    world.run_until(400);
    assert_eq!((titles(&world).len(), world.receivers[EVENTS].messages.len()), (7, 6));
}

#[test]
fn dismissed_cause_makes_room_for_a_new_one() {
    let mut world = world_with_events(NEWEST);
    world.submit(CAUSES[..5].iter().copied().chain(["no-mail-2"]).map(one_shot));
    world.run_until(30);
    dismiss(&mut world, "no-mail");
    dismiss(&mut world, "no-mail-2");
    world.submit([one_shot("no-order")]);
    world.run_until(60);
    assert_eq!(labels(&world)[5..], ["ENDED", "WARNING"]);
    assert!(!titles(&world)[6].ends_with("-other") && last_text(&world).contains("no-order"));
}

#[test]
fn cause_keeps_its_alarm_while_any_of_its_failures_is_open() {
    // The second alarm has too many runs to list them, and the third is from before the upgrade.
    for (level, runs) in [(NEWEST, 3), (NEWEST, 40), (Rule::NewFailuresAreAnnounced.level() - 1, 3)] {
        let mut world = world_with_events(level);
        world.submit(CAUSES[..5].iter().copied().map(one_shot));
        world.run_until(30);
        if level < NEWEST {
            world.fixture.raise_level(NEWEST);
        }
        let later = Vec::from_iter((1..runs).map(|number| format!("no-mail-{number}")));
        world.submit(later.iter().map(|task| one_shot(task)));
        world.run_until(60);
        for task in &later {
            dismiss(&mut world, task);
        }
        world.submit([one_shot("no-order")]);
        world.run_until(90);
        assert_eq!(labels(&world), ["WARNING"; 6], "{runs} runs at level {level}");
        assert!(titles(&world)[5].ends_with("-other"), "{runs} runs at level {level}");
    }
}

#[test]
fn failure_after_a_dismissal_or_retry_is_announced_once_and_not_to_plain_webhooks() {
    let actions: [fn(&mut World); 2] = [
        |world| {
            ["no-disk-1", "no-disk-2"].into_iter().for_each(|task| dismiss(world, task));
            world.submit(["no-disk-3", "no-disk-4"].map(one_shot));
        },
        |world| ["no-disk-1", "no-disk-2"].into_iter().for_each(|task| retry(world, task)),
    ];
    // The second alarm is from before the upgrade.
    for level in [NEWEST, Rule::NewFailuresAreAnnounced.level() - 1] {
        for act in actions {
            let mut world = world_with_events(level);
            world.submit(["no-disk-1", "no-disk-2"].map(one_shot));
            world.run_until(60);
            if level < NEWEST {
                world.fixture.raise_level(NEWEST);
            }
            act(&mut world);
            world.run_until(100);
            world.submit([one_shot("no-disk-5")]);
            world.run_until(400);
            assert_eq!((labels(&world), world.receivers[EVENTS].messages.len()), (vec!["WARNING"; 2], 1));
            assert!(last_text(&world).contains("2 failures are still open"), "{}", last_text(&world));
        }
    }
}

#[test]
fn failed_retry_of_a_schedule_is_announced() {
    let mut world = world_with_events(NEWEST);
    world.submit([repeating("no-disk", 86_400)]);
    world.run_until(60);
    retry(&mut world, "no-disk");
    world.run_until(400);
    assert_eq!(titles(&world), ["WARNING job_failed trade/no-disk"; 2]);
}

#[test]
fn job_that_a_program_submits_again_and_again_is_announced_once() {
    let mut world = world_with_events(NEWEST);
    for minute in 1..=5 {
        world.submit([one_shot("no-disk")]);
        world.run_until(minute * 60);
    }
    assert_eq!(labels(&world), ["WARNING"]);
}

#[test]
fn incident_of_dismissed_failures_takes_no_further_alarm() {
    let mut world = world();
    world.errors.insert("", REFUSED);
    world.submit([one_shot("invoice")]);
    world.run_until(30);
    dismiss(&mut world, "invoice");
    world.submit([JobSpec { kind: "other".parse().unwrap(), ..one_shot("payroll") }]);
    world.run_until(60);
    assert_eq!(labels(&world), ["WARNING"; 2]);
}

#[test]
fn scripts_with_a_bare_exit_code_have_one_alarm_for_each_program() {
    let mut world = world();
    world.errors.insert("", "exit code 1");
    world.submit(["ann", "bob", "cem"].map(|name| script(name, &format!("./sync.sh {name}"))));
    world.submit([script("nightly", "./backup.sh")]);
    world.run_until(100);
    assert_eq!(labels(&world), ["WARNING"; 2]);
    assert!(!format!("{:?}", world.receivers[CHAT].messages).contains(".sh"));
}

#[test]
fn alarm_and_silence_of_scripts_keep_their_subject_after_the_upgrade() {
    let mut world = world_with_events(Rule::NewFailuresAreAnnounced.level() - 1);
    world.errors.insert("", "exit code 1");
    world.submit([script("old", "./sync.sh")]);
    world.run_until(30);
    world.fixture.raise_level(NEWEST);
    world.submit([script("new", "./sync.sh")]);
    world.run_until(100);
    assert_eq!((labels(&world), world.receivers[EVENTS].messages.len()), (vec!["WARNING"], 1));

    let subject = world.receivers[EVENTS].messages[0].body["subject"].as_str().unwrap().parse().ok();
    let (until, by) = (Some(Timestamp::from_millis(9_000_000)), "ann".parse().unwrap());
    world.apply(Command::SilenceAlarm(SilenceAlarm { rule: AlarmRule::RunFailures, subject, until, by }));
    world.run_until(700);
    world.submit([script("later", "./backup.sh")]);
    world.run_until(760);
    assert_eq!(labels(&world), ["WARNING"]);
}
