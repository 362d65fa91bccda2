//! Tests that sharing an alarm or an incident leaves no problem unreported.

use std::sync::Arc;

use raftsman_domain::{MisfirePolicy, Step, When, Workflow};
use raftsman_state_machine::schema::command::RetryFrom;

use super::*;

const TASKS: [&str; 8] = ["a", "b", "c", "d", "e", "f", "g", "h"];

#[test]
fn job_that_keeps_failing_does_not_hide_a_later_failure_with_its_error() {
    for later in [repeating("payroll", 86_400), one_shot("payroll")] {
        let mut world = world();
        world.errors.insert("", REFUSED);
        world.submit([repeating("broken", 60)]);
        world.run_until(700);
        world.submit([later]);
        world.run_until(730);
        assert_eq!(labels(&world), ["WARNING"; 2]);
        assert!(world.receivers[CHAT].messages[1].text.contains("payroll"));
    }
}

/// Submits eight jobs, of which a route selects only the fifth, and checks that its target learns of that job.
fn assert_routes_are_served(prepare: impl Fn(&mut World), spec_of: impl Fn(&str) -> JobSpec) {
    let by_tag = TargetRoute { tags: vec!["urgent".parse().unwrap()], ..TargetRoute::default() };
    let by_owner = TargetRoute { owners: vec!["sales".parse().unwrap()], ..TargetRoute::default() };
    for route in [by_tag, by_owner] {
        let mut world = world();
        let team = world.add_target("team", TargetFormat::Slack, route.clone());
        prepare(&mut world);
        let mut jobs = TASKS.map(&spec_of);
        jobs[4].extension.tags = route.tags.iter().map(|tag| tag.as_str().parse().unwrap()).collect();
        jobs[4].extension.owner = route.owners.first().cloned();
        world.submit(jobs);
        world.run_until(100);
        let named = Vec::from_iter(
            world.receivers[team].messages.iter().map(|it| it.body["job"]["task_id"].as_str()),
        );
        assert_eq!(named, [Some(TASKS[4])], "{route:?}");
    }
}

#[test]
fn every_route_learns_of_its_blocked_job() {
    assert_routes_are_served(|world| world.lose_worker("trade"), one_shot);
    assert_routes_are_served(|world| world.lose_worker("trade"), |task| repeating(task, 86_400));
}

#[test]
fn every_route_learns_of_its_late_job() {
    assert_routes_are_served(
        |world| world.hung.extend(TASKS),
        |task| {
            let mut spec = one_shot(task);
            spec.extension.finish_within = Some(Millis::from_secs(50));
            spec
        },
    );
}

#[test]
fn success_for_an_earlier_time_or_with_other_input_is_not_a_recovery() {
    for is_retry in [true, false] {
        let mut world = world();
        world.errors.insert("", REFUSED);
        world.submit([repeating("load", 100)]);
        world.run_until(30);
        let target = RetryTarget::Run(world.run_with("failed"));
        world.run_until(130);
        world.errors.clear();
        if is_retry {
            world.apply(Command::Retry(Retry {
                request: RequestKey::None,
                target,
                reason: String::new(),
                from: RetryFrom::Failure,
            }));
        } else {
            trigger(&mut world, "load", "dry run");
        }
        world.run_until(160);
        assert_eq!(labels(&world), ["WARNING", "ENDED"]);
    }
}

#[test]
fn every_route_learns_of_its_dropped_job() {
    assert_routes_are_served(
        |_| (),
        |task| JobSpec { start_deadline: Some(Millis::from_secs(1)), ..one_shot(task) },
    );
}

#[test]
fn failures_without_a_described_cause_notify_again() {
    for (error, messages) in [("exit code 1", 2), (REFUSED, 1)] {
        let mut world = world();
        world.errors.insert("", error);
        for (task, second) in [("thumbnail", 400), ("preview", 800), ("backup", 830)] {
            world.submit([one_shot(task)]);
            world.run_until(second);
        }
        assert_eq!(labels(&world), vec!["WARNING"; messages], "{error}");
    }
}

#[test]
fn dropped_last_occurrence_is_reported() {
    let (first, count) = (Some(Timestamp::from_millis(1000)), Some(1));
    let schedule = Schedule::Repeat(RepeatSchedule { interval: Millis::from_secs(1000), count, first });
    let (mut spec, limit) = (JobSpec { schedule, ..one_shot("close") }, Millis::from_secs(5));
    spec.extension.counts_skipped = true;
    for spec in [
        JobSpec { start_deadline: Some(limit), ..spec.clone() },
        JobSpec { misfire: MisfirePolicy::Skip, misfire_after: limit, ..spec },
    ] {
        let mut world = world();
        world.submit([spec]);
        world.run_until(700);
        assert_eq!(labels(&world), ["WARNING", "ENDED"]);
    }
}

#[test]
fn failure_of_an_on_demand_job_notifies_again_after_a_quiet_period() {
    let mut world = world();
    world.errors.insert("", REFUSED);
    world.submit([one_shot("export").into_on_demand()]);
    for (customer, second) in [("acme", 30), ("globex", 700), ("initech", 730)] {
        trigger(&mut world, "export", customer);
        world.run_until(second);
    }
    assert_eq!(labels(&world), ["WARNING"; 2]);
}

#[test]
fn success_of_another_request_is_not_the_recovery_of_a_late_run() {
    let (mut world, mut spec) = (world(), one_shot("export").into_on_demand());
    spec.extension.finish_within = Some(Millis::from_secs(50));
    spec.extension.notify.on_failure = false;
    world.hung.insert("export");
    world.submit([spec]);
    trigger(&mut world, "export", "acme");
    world.run_until(100);
    world.hung.clear();
    world.errors.insert("", REFUSED);
    world.run_until(110);
    world.errors.clear();
    trigger(&mut world, "export", "globex");
    world.run_until(250);
    assert_eq!(labels(&world), ["WARNING", "ENDED"]);
}

fn workflow(steps: Vec<Step>) -> JobSpec {
    let mut spec = one_shot("release");
    spec.extension.workflow = Some(Arc::new(Workflow { steps, ..Workflow::default() }));
    spec
}

#[test]
fn pausing_the_node_group_of_a_blocked_step_is_not_a_recovery() {
    let mut world = world();
    let route = TargetRoute { rules: vec![AlarmRule::JobBlocked], ..TargetRoute::default() };
    let team = world.add_target("team", TargetFormat::Slack, route);
    let (kind, node_group) = ("k".parse().ok(), "build".parse().ok());
    world.submit([workflow(vec![Step { kind, node_group, ..Step::new("compile".parse().unwrap()) }])]);
    world.run_until(100);
    let pause = PauseQueue {
        node_group: "build".parse().unwrap(),
        by: "ann".into(),
        reason: String::new(),
        until: None,
    };
    world.apply(Command::PauseQueue(pause));
    world.run_until(300);
    let messages = &world.receivers[team].messages;
    assert!(messages.last().unwrap().title.starts_with("ENDED"), "{messages:?}");
}

#[test]
fn rejection_is_not_a_recovery_while_the_cleanup_runs() {
    let mut world = world();
    let review = Step { approval: true, ..Step::new("review".parse().unwrap()) };
    let (kind, after) = ("k".parse().ok(), vec![review.name.clone()]);
    let cleanup = Step {
        kind,
        after,
        when: When::Always,
        delay: Some(Millis::from_secs(1000)),
        ..Step::new("cleanup".parse().unwrap())
    };
    world.submit([workflow(vec![review, cleanup])]);
    world.run_until(30);
    let approval = JobRef::Id(world.run_with("awaiting_approval").job);
    cancel(&mut world, approval);
    world.run_until(200);
    assert_eq!(labels(&world), ["WARNING", "ENDED"]);
}
