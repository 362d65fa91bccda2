//! Tests that an outage behind a breaker is one incident.

use raftsman_domain::{Action, Backoff, Breaker, RetryPolicy};

use super::*;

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
    assert_eq!(titles(&world), ["WARNING job_blocked trade/gate_tripped/webhooks"], "the update is paced");
    world.change_leader();
    world.run_until(900);
    world.errors.remove("globex");
    world.run_until(1500);
    world.errors.clear();
    world.run_until(2100);
    assert_eq!((labels(&world), incidents(&world)), (vec!["WARNING", "WARNING", "RECOVERED"], 1));
    let expected = [[REFUSED, "--key acme --breaker"], ["the certificate has expired", "2 keys of the gate"]];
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
    assert_eq!(labels(&world), ["WARNING"]);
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
