//! Tests what people learn when schedules recover and fail again.

use super::*;

/// Returns a cluster in which a daily job and two frequent schedules have failed in one outage.
fn outage() -> World {
    let mut world = world();
    world.errors.insert("", REFUSED);
    world.submit([repeating("daily", 86_400), repeating("stock", 20), repeating("prices", 20)]);
    world
}

fn last_text(world: &World) -> &str {
    &world.receivers[CHAT].messages.last().unwrap().text
}

#[test]
fn recovery_and_second_outage_are_announced_although_a_daily_job_keeps_the_incident_open() {
    let mut world = outage();
    let programs = [("pager", TargetFormat::PagerDuty), ("incidents", TargetFormat::IncidentWebhook)]
        .map(|(name, format)| world.add_target(name, format, TargetRoute::default()));
    world.run_until(200);
    world.errors.clear();
    world.run_until(260);
    assert_eq!(labels(&world), ["WARNING", "RECOVERED"]);
    for part in ["recovered jobs (2): ", "trade/stock", "trade/prices", "still failing (1): trade/daily\n"] {
        assert!(last_text(&world).contains(part), "{}", last_text(&world));
    }

    world.change_leader();
    world.errors.insert("", REFUSED);
    world.run_until(290);
    assert_eq!(titles(&world).len(), 3, "{:?}", titles(&world));
    assert!(last_text(&world).contains("further affected jobs (2)"), "{}", last_text(&world));

    world.errors.clear();
    world.run_until(400);
    assert_eq!(titles(&world).len(), 3, "the second recovery is paced");
    world.run_until(700);
    assert_eq!(labels(&world)[3..], ["RECOVERED"]);
    for program in programs {
        let messages = &world.receivers[program].messages;
        assert!(messages.iter().all(|it| it.body["state"] == "raised" && it.second <= 200), "{messages:?}");
    }
}

#[test]
fn flapping_schedule_is_paced_and_holds_back_no_other_recovery() {
    for half_period in [20, 60] {
        let mut world = outage();
        world.run_until(40);
        for start in (40..560).step_by(2 * half_period) {
            world.errors.clear();
            world.run_until((start + half_period) as u64);
            world.errors.insert("stock", REFUSED);
            world.run_until((start + 2 * half_period) as u64);
        }
        let messages = &world.receivers[CHAT].messages;
        assert!(messages.len() <= 5, "{half_period}: {:?}", titles(&world));
        assert!(messages.iter().any(|it| it.title.starts_with("RECOVERED") && it.text.contains("prices")));
        world.run_until(1000);
        let last = world.receivers[CHAT].messages.last().unwrap();
        let is_named_as_failing = last.text.contains("still failing (2): trade/daily, trade/stock")
            || last.body["state"] == "raised" && last.text.contains("stock");
        assert!(is_named_as_failing, "{last:?}");
    }
}

#[test]
fn schedule_that_recovers_before_its_update_is_still_named() {
    let mut world = world();
    world.errors.insert("daily", REFUSED);
    world.submit([repeating("daily", 86_400), repeating("stock", 20)]);
    world.run_until(200);
    world.errors.insert("stock", REFUSED);
    world.run_until(240);
    world.errors.clear();
    world.run_until(800);
    assert_eq!(titles(&world)[1..], ["WARNING job_failed trade/stock", "RECOVERED job_failed trade/stock"]);
}

/// Returns a cluster in which a schedule has recovered, and the chat has yet to learn of it.
fn delayed_recovery() -> World {
    let mut world = world();
    world.errors.insert("", REFUSED);
    world.submit([repeating("stock", 20)]);
    world.run_until(30);
    world.receivers[CHAT].is_down = true;
    world.errors.clear();
    world.run_until(60);
    world
}

#[test]
fn pause_after_a_recovery_does_not_change_its_delayed_message() {
    let mut world = delayed_recovery();
    let pause = PauseQueue {
        node_group: "trade".parse().unwrap(),
        by: "ann".into(),
        reason: String::new(),
        until: None,
    };
    world.apply(Command::PauseQueue(pause));
    world.receivers[CHAT].is_down = false;
    world.run_until(100);
    assert!(titles(&world).contains(&"RECOVERED job_failed trade/stock"), "{:?}", titles(&world));
}

#[test]
fn delayed_message_reports_no_recovery_of_a_schedule_that_fails_again() {
    let mut world = delayed_recovery();
    world.errors.insert("", REFUSED);
    world.run_until(80);
    world.receivers[CHAT].is_down = false;
    world.run_until(140);
    let messages = &world.receivers[CHAT].messages;
    let end = messages.iter().find(|it| it.title == "ENDED job_failed trade/stock");
    assert!(end.is_some_and(|it| it.text.contains("failing again (1): trade/stock")), "{messages:?}");
}

#[test]
fn job_is_not_named_as_its_own_cause() {
    let mut world = world();
    world.errors.insert("", "exit code 1");
    world.submit([repeating("charge", 60)]);
    world.run_until(30);
    assert!(!last_text(&world).contains("caused by"), "{}", last_text(&world));
}

#[test]
fn message_about_a_sharded_job_names_no_step() {
    let (mut world, mut spec) = (world(), repeating("cache", 600));
    spec.extension.sharding = Some(Box::new(FanOut::of(Children::Shards(2))));
    world.errors.insert("", REFUSED);
    world.submit([spec]);
    world.run_until(60);
    let message = &world.receivers[CHAT].messages[0];
    assert!(message.text.contains(REFUSED) && !message.text.contains("step shards"), "{}", message.text);
    assert!(message.body["text"].as_str().unwrap().contains("step shards failed"), "{}", message.body);
}
