//! A bad day: 300 schedules, six causes, and six changes of the leader.

use std::collections::BTreeSet;
use std::sync::Arc;

use raftsman_domain::{Step, Workflow};
use raftsman_state_machine::schema::command::{JobOperation, Undrain};

use super::*;

/// When the operator resolves all causes.
const REPAIRED: u64 = 1000;

#[test]
fn each_cause_that_needs_a_person_sends_one_message_and_one_true_recovery() {
    let mut world = world();
    let events = world.add_target("events", TargetFormat::Webhook, TargetRoute::default());
    let pager = world.add_target("pager", TargetFormat::PagerDuty, TargetRoute::default());
    let route = TargetRoute { owners: vec!["sales".parse().unwrap()], ..TargetRoute::default() };
    let sales = world.add_target("sales", TargetFormat::Slack, route);
    live_through_the_day(&mut world, pager);

    let (updates, chat): (Vec<_>, Vec<_>) =
        world.receivers[CHAT].messages.iter().partition(|message| message.text.contains("joins incident"));
    let (recoveries, chat): (Vec<_>, Vec<_>) =
        chat.into_iter().partition(|message| message.text.contains("still failing"));
    assert!(recoveries.len() <= 1, "{recoveries:#?}");
    assert!((1..=3).contains(&updates.len()), "{:#?}", titles(&world));
    let changes: Vec<_> = chat.iter().filter(|message| message.body["repeated"] == 0).collect();
    assert_eq!(changes.len(), 10, "{:#?}", titles(&world));
    for sign in [
        "caused by no TaskTracker online in node group etl",
        "error: db1 refused the connection",
        "job_slow trade/export",
        "target_failing pager",
        "approval_pending trade/",
    ] {
        let of_cause: Vec<_> = changes.iter().filter(|message| message.text.contains(sign)).collect();
        let [start, end] = of_cause[..] else { panic!("{sign}: {changes:#?}") };
        assert!(start.body["state"] == "raised" && start.second < REPAIRED, "{start:?}");
        assert!(end.title.starts_with("RECOVERED") && end.second > REPAIRED, "{end:?}");
        let of_incident = chat.iter().filter(|message| message.body["dedup_key"] == start.body["dedup_key"]);
        assert_eq!(of_incident.count(), 3, "{sign} has one reminder: {:#?}", titles(&world));
    }
    assert!(changes.iter().any(|message| message.title == "CRITICAL no_tasktracker etl"), "{changes:#?}");
    assert!(chat.iter().all(|message| !message.text.contains("maintenance")), "the drain is quiet");
    assert!(chat.iter().any(|message| message.text.contains("affected jobs (90): etl/")), "{changes:#?}");

    let ids = |target: usize| {
        BTreeSet::from_iter(
            world.receivers[target].messages.iter().map(|it| it.body["incident_id"].as_str().unwrap()),
        )
    };
    assert!(world.receivers[events].messages.len() > 300, "a plain webhook gets every event");
    assert_eq!((ids(events), ids(pager)), (ids(CHAT), ids(CHAT)));
    assert_eq!(ids(sales).len(), 2);
    for message in &world.receivers[sales].messages {
        assert!(!format!("{message:?}").contains("finance"), "{message:?}");
    }
    let raised: Vec<_> = world
        .queue()
        .with_finished_members()
        .filter(|it| it.row.is_raised())
        .map(|it| it.rule.as_str())
        .collect();
    assert!(raised.is_empty(), "{raised:?}, although the lost TaskTracker was replaced by another");
}

fn live_through_the_day(world: &mut World, pager: usize) {
    world.options.repeat_every = Millis::from_secs(700);
    for (group, count) in [("etl", 90), ("billing", 60), ("shop", 30), ("maintenance", 60), ("web", 59)] {
        world.start_worker(group, "w1");
        world.submit((0..count).map(|n| schedule(group, n)));
    }
    world.submit([repeating("export", 60)]);
    world.run_until(120);

    world.lose_worker("etl");
    world.errors.extend([("billing", REFUSED), ("shop", REFUSED)]);
    world.hung.insert("export");
    world.receivers[pager].is_down = true;
    world.submit([release()]);
    drain(world, "maintenance");
    for second in (150..REPAIRED).step_by(200) {
        world.run_until(second);
        world.change_leader();
    }

    world.run_until(REPAIRED);
    world.start_worker("etl", "w2");
    world.errors.clear();
    world.hung.clear();
    world.receivers[pager].is_down = false;
    let job = JobRef::Id(world.run_with("awaiting_approval").job);
    world.apply(Command::Resume(JobOperation {
        request: RequestKey::None,
        job,
        expected_revision: 0,
        reason: String::new(),
    }));
    world.apply(Command::Undrain(Undrain {
        node_group: "maintenance".parse().unwrap(),
        identity: "w1".parse().unwrap(),
    }));
    world.run_until(REPAIRED + 100);
    world.change_leader();
    world.run_until(REPAIRED + 400);
}

/// The schedules of a group are due at different times, and have different owners and limits.
fn schedule(group: &str, n: usize) -> JobSpec {
    let owner = ["finance", "sales"][n % 2];
    let mut spec = repeating(&format!("{group}-{owner}-{n}"), [70, 100, 150][n % 3]);
    (spec.node_group, spec.extension.owner) = (group.parse().unwrap(), Some(owner.parse().unwrap()));
    match n % 5 {
        0 => spec.extension.notify.no_success_for = Some(Millis::from_secs(400)),
        1 => spec.extension.finish_within = Some(Millis::from_secs(60)),
        _ => {}
    }
    spec
}

pub(super) fn release() -> JobSpec {
    let mut spec = one_shot("release");
    let steps = vec![Step { approval: true, ..Step::new("review".parse().unwrap()) }];
    spec.extension.workflow = Some(Arc::new(Workflow { steps, ..Workflow::default() }));
    spec
}
