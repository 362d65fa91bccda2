//! Tests that an outage behind a breaker is one incident.

use raftsman_domain::{Action, Backoff, Breaker, RetryPolicy};

use super::*;

const TRIP: &str = "WARNING job_blocked trade/gate_tripped/webhooks";

/// Returns two jobs, which are enough to trip their key. Its breaker gives up after an hour.
fn calls(key: &str, retries_max: u32) -> [JobSpec; 2] {
    let breaker = Some(Breaker::new(2).giving_up_after(Millis::from_secs(3600)));
    let limits = Some(GateLimits { breaker, ..GateLimits::default() });
    [1, 2].map(|number| {
        let mut spec = one_shot(&format!("{key}-{number}"));
        spec.retry = RetryPolicy { retries_max, backoff: Backoff::Fixed(Millis::from_secs(1)) };
        let gate = JobGate::new("webhooks".parse().unwrap(), key.parse().unwrap());
        spec.extension.gate = Some(Box::new(JobGate { limits, ..gate }));
        spec
    })
}

fn outage() -> World {
    let mut world = world();
    world.failure = Action::ExecuteException;
    world.errors.extend([("acme", REFUSED), ("globex", "the certificate has expired")]);
    world
}

fn incidents(world: &World) -> usize {
    let messages = world.receivers[CHAT].messages.iter();
    std::collections::BTreeSet::from_iter(messages.map(|message| {
        let (_, rest) = message.text.split_once("incident ").unwrap();
        rest.split([',', '\n']).next()
    }))
    .len()
}

#[test]
fn later_trip_sends_a_paced_update_and_the_reset_of_all_keys_a_recovery() {
    let mut world = outage();
    world.submit(calls("acme", 5));
    world.run_until(30);
    world.submit(calls("globex", 5));
    world.run_until(40);
    assert_eq!(titles(&world), [TRIP], "the update is paced");
    world.change_leader();
    world.run_until(900);
    world.errors.remove("globex");
    world.run_until(1500);
    world.errors.clear();
    world.run_until(2100);
    assert_eq!((labels(&world), incidents(&world)), (vec!["WARNING", "WARNING", "RECOVERED"], 1));
    let expected = [[REFUSED, "--key acme --breaker"], ["the certificate has expired", "2 tripped keys"]];
    for (message, parts) in world.receivers[CHAT].messages.iter().zip(expected) {
        assert!(parts.iter().all(|part| message.text.contains(part)), "{}", message.text);
    }
}

#[test]
fn giving_up_sends_an_update_and_the_failures_that_follow_join_the_incident() {
    let mut world = outage();
    world.submit(calls("acme", 5));
    world.run_until(3900);
    let last = &world.receivers[CHAT].messages.last().unwrap().text;
    assert!(last.contains("has given up"), "{last}");
    assert_eq!((labels(&world), incidents(&world)), (vec!["WARNING", "WARNING"], 1));
    assert!(world.queue().with_finished_members().any(|alarm| alarm.rule == AlarmRule::RunFailures));
}

#[test]
fn failures_that_trip_a_key_share_its_incident_whatever_their_error() {
    let mut world = outage();
    world.errors.insert("acme", "exit code 1");
    for (job, second) in calls("acme", 0).into_iter().zip([60, 120]) {
        world.submit([job]);
        world.run_until(second);
    }
    assert!(world.queue().with_finished_members().any(|alarm| alarm.rule == AlarmRule::JobBlocked));
    assert_eq!((labels(&world), incidents(&world)), (vec!["WARNING", "WARNING"], 1));
    assert_eq!(titles(&world)[1], TRIP);
}

#[test]
fn trip_is_not_hidden_by_the_same_error_of_another_key() {
    let mut world = outage();
    world.errors.insert("globex", REFUSED);
    world.submit(calls("globex", 0).into_iter().take(1));
    world.run_until(30);
    world.submit(calls("acme", 5));
    world.run_until(80);
    assert_eq!((&titles(&world)[1..], incidents(&world)), (&[TRIP][..], 2));
}

#[test]
fn trip_and_reset_are_sent_although_a_failure_keeps_their_incident_open() {
    // The failure is sent before the trip, or together with it.
    for trip_at in [0, 40] {
        let mut world = outage();
        let [mut daily, _] = calls("acme-daily", 0);
        daily.schedule = repeating("daily", 86_400).schedule;
        if let Schedule::Repeat(schedule) = &mut daily.schedule {
            schedule.first = Some(Timestamp::ZERO + Millis::from_secs(10));
        }
        daily.extension.gate = calls("acme", 0)[0].extension.gate.clone();
        world.submit([daily]);
        world.run_until(trip_at);
        world.submit(calls("acme", 5));
        world.run_until(100);
        assert_eq!(titles(&world).last(), Some(&TRIP), "{trip_at}");
        let sent = titles(&world).len();
        world.errors.clear();
        world.run_until(900);
        let is_open = |it: &std::sync::Arc<_>| {
            let crate::alarm::AlarmView { rule, row, .. } = &**it;
            *rule == AlarmRule::JobFailed && row.is_raised()
        };
        assert!(world.queue().with_finished_members().any(is_open));
        let [reset] = &world.receivers[CHAT].messages[sent..] else { panic!("{:?}", titles(&world)) };
        assert!(reset.text.contains("webhooks: the breakers of this gate have reset"), "{}", reset.text);
        assert_eq!(incidents(&world), 1);
    }
}

#[test]
fn update_names_every_key_that_has_tripped_since_the_last_message() {
    let mut world = outage();
    world.errors.insert("hooli", REFUSED);
    world.submit(calls("acme", 5));
    world.run_until(30);
    world.submit(calls("globex", 5).into_iter().chain(calls("hooli", 5)));
    world.run_until(100);
    let [_, update] = &world.receivers[CHAT].messages[..] else { panic!("{:?}", titles(&world)) };
    for part in ["\"globex\"", "\"hooli\"", "3 tripped keys", "`raftsman gate show webhooks -g trade`"] {
        assert!(update.text.contains(part), "{}", update.text);
    }
}

#[test]
fn message_has_the_error_and_each_name_once_wherever_the_stored_text_is_cut() {
    for length in (0..250).step_by(10) {
        let (mut world, key) = (outage(), "a".repeat(length / 2 + 1));
        world.errors.insert("0", REFUSED);
        world.submit(calls(&key, 5).into_iter().chain(calls(&key, 5)).zip(1..).map(|(mut spec, number)| {
            spec.task_id = format!("01a2d719cf8e700098011c3292f5caf{number}").parse().unwrap();
            spec
        }));
        world.run_until(30);
        let text = &world.receivers[CHAT].messages[0].text;
        assert!(!text.contains("; last") && text.matches("db1").count() == 1, "{text}");
        assert_eq!(text.matches("trade/k").count(), 1, "{text}");
        assert!(length > 0 || text.contains("a probe without retries can fail for good"), "{text}");
    }
}

#[test]
fn alarms_of_the_jobs_that_wait_join_the_incident() {
    let (mut world, [mut late, mut frequent]) = (outage(), calls("acme", 5));
    late.extension.finish_within = Some(Millis::from_secs(200));
    frequent.schedule = repeating("frequent", 100).schedule;
    frequent.extension.notify.no_success_for = Some(Millis::from_secs(300));
    world.submit([late, frequent]);
    world.run_until(900);
    let queue = world.queue();
    let alarms =
        Vec::from_iter(queue.with_finished_members().map(|it| (it.rule, it.incident().unwrap().clone())));
    assert!(alarms.iter().any(|(rule, _)| *rule == AlarmRule::JobLate), "{alarms:#?}");
    assert!(alarms.iter().all(|(_, incident)| *incident == alarms[0].1), "{alarms:#?}");
}
