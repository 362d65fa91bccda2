//! Stories about steps that have one child for each emitted item.

use std::collections::BTreeSet;

use raftsman::protocol::pb::{RunState, StepState};

use super::story::{Story, emit, join_after, work};

/// The size of the large fan-out.
pub(super) fn children() -> u32 {
    super::size("RAFTSMAN_FAN_OUT", 2_000)
}

pub(super) async fn large_fan_out_works(story: &Story<'_>) {
    const SLOTS: u32 = 32;
    let children = children();
    let _trackers = ["w1", "w2", "w3"].map(|identity| story.tracker_with(identity, SLOTS, &[]));
    // The first children fill every slot, so the unrelated job has to compete with the rest.
    let first: Vec<String> = (0..3 * SLOTS).map(|index| index.to_string()).collect();
    let map = work("map").items_from("list").parallel(256).param("hold", first.join(","));
    let job = story.submit([emit("list", children), map, join_after("map")]).await;
    story.until_held(first.len()).await;
    let unrelated = story.client.submit_raw("work", "").await.expect("the job is accepted");
    story.runner.release();
    story
        .until_recorded("a third of the children", |record| record.starts.len() > children as usize / 3)
        .await;
    story.partway().await;
    story.run_plain_job().await;
    story.ends_as(&job, RunState::Succeeded).await;

    story.assert_children("map", children);
    story.assert_children("join", 1);
    story.assert_inputs(&[("map", children)]);
    let starts = story.starts("map");
    let used: BTreeSet<&str> = starts.iter().map(|start| start.tasktracker.as_str()).collect();
    assert_eq!(used, BTreeSet::from(["w1", "w2", "w3"]));
    let attempts = story.ends_as(unrelated.id(), RunState::Succeeded).await.attempts;
    let last = starts.iter().find(|start| start.parent.index == children - 1).expect("the last child ran");
    assert!(attempts[0].execution < last.fencing_token, "the unrelated job waited for the whole fan-out");
}

pub(super) async fn failed_producer_starts_nothing(story: &Story<'_>) {
    const ITEMS: u32 = 24;
    let doomed = story.tracker("doomed");
    // Half of the items exceed one batch of 1 MiB, so the cluster has stored some when the producer dies.
    let list = emit("list", ITEMS).param("bytes", "100000").param("hold", "0");
    let job = story.submit([list, work("map").items_from("list"), join_after("map")]).await;
    story.until_held(1).await;
    story.partway().await;
    drop(doomed);
    let _survivor = story.tracker("survivor");
    let has_moved = async || story.starts("list").iter().any(|start| start.tasktracker == "survivor");
    story.until("the producer to move", has_moved).await;
    assert_eq!(story.step(&job, "map").await.state(), StepState::Pending);
    story.runner.release();
    story.ends_as(&job, RunState::Succeeded).await;
    story.assert_children("list", 1);
    story.assert_children("map", ITEMS);
    for start in story.starts("map") {
        assert_eq!(start.item_key, format!("survivor-{}", start.parent.index));
    }
    story.assert_inputs(&[("map", ITEMS)]);
}

pub(super) async fn empty_fan_out_succeeds(story: &Story<'_>) {
    let _tracker = story.tracker("w1");
    let steps = [
        emit("list", 0).param("hold", "0"),
        emit("first", 1).items_from("list"),
        work("second").items_from("first"),
        join_after("second"),
    ];
    let job = story.submit(steps).await;
    story.until_held(1).await;
    story.partway().await;
    story.runner.release();
    story.ends_as(&job, RunState::Succeeded).await;
    for step in ["first", "second"] {
        assert_eq!(story.step(&job, step).await.state(), StepState::Succeeded);
        story.assert_children(step, 0);
    }
    story.assert_children("join", 1);
    story.assert_inputs(&[]);
}
