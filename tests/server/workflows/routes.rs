//! Scenarios about shards, broadcasts, labels and sticky keys.

use std::collections::{BTreeMap, BTreeSet};

use raftsman::protocol::pb;
use raftsman::protocol::pb::RunState;

use crate::support::scenario::{SLOTS, Scenario, Tracker, join_after, work};

pub(super) async fn shards_join_once(scenario: &Scenario<'_>) {
    let _trackers = ["w1", "w2"].map(|identity| scenario.tracker(identity));
    let job = scenario.submit([work("part").shards(8).param("hold", "5"), join_after("part")]).await;
    scenario.until_step(&job, "part", |step| step.succeeded == 7).await;
    scenario.partway().await;
    assert_eq!(scenario.step(&job, "join").await.state(), pb::StepState::Pending);
    scenario.runner.release();
    scenario.ends_as(&job, RunState::Succeeded).await;
    scenario.assert_children("part", 8);
    scenario.assert_children("join", 1);
    scenario.assert_inputs(&[("part", 8)]);
}

pub(super) async fn shards_survive_their_tasktracker(scenario: &Scenario<'_>) {
    let doomed = scenario.tracker("doomed");
    let submit = scenario.client.submit_raw("work", "").shards(8).param("hold", "1,3,5,7");
    let job = submit.await.expect("the job is accepted");
    scenario.until_step(job.id(), "shards", |step| step.succeeded == 4).await;
    scenario.until_held(4).await;
    drop(doomed);
    let _survivor = scenario.tracker("survivor");
    scenario.partway().await;
    let moved = || -> BTreeSet<u32> {
        let starts = scenario.starts("shards").into_iter();
        starts.filter(|start| start.tasktracker == "survivor").map(|start| start.parent.index).collect()
    };
    scenario.until("the shards to move", async || moved().len() >= 4).await;
    scenario.runner.release();
    scenario.ends_as(job.id(), RunState::Succeeded).await;
    assert_eq!(moved(), BTreeSet::from([1, 3, 5, 7]));
    scenario.assert_children("shards", 8);
    assert!(scenario.starts("shards").iter().all(|start| start.shard_total == Some(8)));
}

pub(super) async fn broadcast_accounts_for_every_tasktracker(scenario: &Scenario<'_>) {
    let identities = ["w1", "w2", "w3", "w4", "w5"];
    let [_w1, _w2, _w3, restarts, disappears] = identities.map(|identity| scenario.tracker(identity));
    scenario.until_online(&identities).await;
    let submit = scenario.client.submit_raw("work", "").broadcast().param("hold", "0,1,2,3,4");
    let job = submit.await.expect("the job is accepted");
    scenario.until_held(5).await;
    drop((restarts, disappears));
    scenario.partway().await;
    scenario.until_online(&identities[..3]).await;
    let _restarted = scenario.tracker("w4");
    scenario.runner.release();
    let run = scenario.ends_as(job.id(), RunState::Dead).await;
    assert!(run.error.contains("1 of 5 children") && run.error.contains("w5"), "{}", run.error);

    let request = pb::ListChildrenRequest { run_id: run.run_id, step: "shards".into(), ..Default::default() };
    let children = scenario.client.list_children(request).await.expect("the children are listed").children;
    let outcomes: Vec<(&str, RunState)> =
        children.iter().map(|child| (child.key.as_str(), child.state())).collect();
    let expected = identities
        .map(|identity| (identity, if identity == "w5" { RunState::Dead } else { RunState::Succeeded }));
    assert_eq!(outcomes, expected);
    scenario.assert_children("shards", 5);
    for start in scenario.starts("shards") {
        assert_eq!(start.tasktracker, identities[start.parent.index as usize]);
    }
}

pub(super) async fn stickiness_respects_labels(scenario: &Scenario<'_>) {
    let mut matching: BTreeMap<&str, Tracker> =
        ["a1", "a2", "a3"].map(|name| (name, scenario.tracker_with(name, SLOTS, &[("gpu", "a100")]))).into();
    let _others = [scenario.tracker_with("other", SLOTS, &[("gpu", "t4")]), scenario.tracker("plain")];
    scenario.until_online(&["a1", "a2", "a3", "other", "plain"]).await;
    let before = owners(scenario).await;
    let used: BTreeSet<&str> = before.iter().map(String::as_str).collect();
    assert!(used.len() > 1 && used.iter().all(|owner| matching.contains_key(owner)), "{before:?}");
    scenario.partway().await;
    assert_eq!(owners(scenario).await, before);

    let leaver = before[0].as_str();
    matching.retain(|identity, _| *identity != leaver);
    let remaining: Vec<&str> = matching.keys().copied().chain(["other", "plain"]).collect();
    scenario.until_online(&remaining).await;
    for (old, new) in before.iter().zip(owners(scenario).await) {
        assert!(matching.contains_key(new.as_str()), "a key moved from {old} to {new}");
        assert!(old == leaver || *old == new, "a key moved from {old} to {new}, although {leaver} left");
    }
}

/// Runs one job for each of 24 sticky keys, and returns the TaskTrackers that executed them.
async fn owners(scenario: &Scenario<'_>) -> Vec<String> {
    let submit =
        |key| scenario.client.submit_raw("work", "").label("gpu", "a100").sticky_key(format!("key-{key}"));
    let mut owners = Vec::new();
    for job in scenario.client.submit_all((0..24_u32).map(submit)).await {
        let mut run = scenario.ends_as(job.expect("the job is accepted").id(), RunState::Succeeded).await;
        owners.push(run.attempts.pop().expect("the job was executed").tasktracker);
    }
    owners
}
