//! Scenarios about steps that have one child for each emitted item.

use std::collections::BTreeSet;

use raftsman::protocol::pb::{RunState, StepState};

use crate::support::scenario::{Scenario, emit, fan_out_size, join_after, work};

pub(super) async fn large_fan_out_works(scenario: &Scenario<'_>) {
    const SLOTS: u32 = 32;
    let children = fan_out_size();
    let _trackers = ["w1", "w2", "w3"].map(|identity| scenario.tracker_with(identity, SLOTS, &[]));
    // The first children fill every slot, so the unrelated job has to compete with the rest.
    let first: Vec<String> = (0..3 * SLOTS).map(|index| index.to_string()).collect();
    let map = work("map").items_from("list").parallel(256).param("hold", first.join(","));
    let job = scenario.submit([emit("list", children), map, join_after("map")]).await;
    scenario.until_held(first.len()).await;
    let unrelated = scenario.client.submit_raw("work", "").await.expect("the job is accepted");
    scenario.runner.release();
    scenario
        .until_recorded("a third of the children", |record| record.starts.len() > children as usize / 3)
        .await;
    scenario.partway().await;
    scenario.run_plain_job().await;
    scenario.ends_as(&job, RunState::Succeeded).await;

    scenario.assert_children("map", children);
    scenario.assert_children("join", 1);
    scenario.assert_inputs(&[("map", children)]);
    let starts = scenario.starts("map");
    let used: BTreeSet<&str> = starts.iter().map(|start| start.tasktracker.as_str()).collect();
    assert_eq!(used, BTreeSet::from(["w1", "w2", "w3"]));
    let attempts = scenario.ends_as(unrelated.id(), RunState::Succeeded).await.attempts;
    let last = starts.iter().find(|start| start.parent.index == children - 1).expect("the last child ran");
    assert!(attempts[0].execution < last.fencing_token, "the unrelated job waited for the whole fan-out");
}

pub(super) async fn failed_producer_starts_nothing(scenario: &Scenario<'_>) {
    const ITEMS: u32 = 24;
    let doomed = scenario.tracker("doomed");
    // Half of the items exceed one batch of 1 MiB, so the cluster has stored some when the producer dies.
    let list = emit("list", ITEMS).param("bytes", "100000").param("hold", "0");
    let job = scenario.submit([list, work("map").items_from("list"), join_after("map")]).await;
    scenario.until_held(1).await;
    scenario.partway().await;
    drop(doomed);
    let _survivor = scenario.tracker("survivor");
    let has_moved = async || scenario.starts("list").iter().any(|start| start.tasktracker == "survivor");
    scenario.until("the producer to move", has_moved).await;
    assert_eq!(scenario.step(&job, "map").await.state(), StepState::Pending);
    scenario.runner.release();
    scenario.ends_as(&job, RunState::Succeeded).await;
    scenario.assert_children("list", 1);
    scenario.assert_children("map", ITEMS);
    for start in scenario.starts("map") {
        assert_eq!(start.item_key, format!("survivor-{}", start.parent.index));
    }
    scenario.assert_inputs(&[("map", ITEMS)]);
}

pub(super) async fn empty_fan_out_succeeds(scenario: &Scenario<'_>) {
    let _tracker = scenario.tracker("w1");
    let steps = [
        emit("list", 0).param("hold", "0"),
        emit("first", 1).items_from("list"),
        work("second").items_from("first"),
        join_after("second"),
    ];
    let job = scenario.submit(steps).await;
    scenario.until_held(1).await;
    scenario.partway().await;
    scenario.runner.release();
    scenario.ends_as(&job, RunState::Succeeded).await;
    for step in ["first", "second"] {
        assert_eq!(scenario.step(&job, step).await.state(), StepState::Succeeded);
        scenario.assert_children(step, 0);
    }
    scenario.assert_children("join", 1);
    scenario.assert_inputs(&[]);
}
