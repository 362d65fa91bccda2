//! Stories about shards, broadcasts, labels and sticky keys.

use std::collections::{BTreeMap, BTreeSet};

use raftsman::protocol::pb;
use raftsman::protocol::pb::RunState;

use super::story::{SLOTS, Story, Tracker, join_after, work};

pub(super) async fn shards_join_once(story: &Story<'_>) {
    let _trackers = ["w1", "w2"].map(|identity| story.tracker(identity));
    let job = story.submit([work("part").shards(8).param("hold", "5"), join_after("part")]).await;
    story.until_step(&job, "part", |step| step.succeeded == 7).await;
    story.partway().await;
    assert_eq!(story.step(&job, "join").await.state(), pb::StepState::Pending);
    story.runner.release();
    story.ends_as(&job, RunState::Succeeded).await;
    story.assert_children("part", 8);
    story.assert_children("join", 1);
    story.assert_inputs(&[("part", 8)]);
}

pub(super) async fn shards_survive_their_tasktracker(story: &Story<'_>) {
    let doomed = story.tracker("doomed");
    let submit = story.client.submit_raw("work", "").shards(8).param("hold", "1,3,5,7");
    let job = submit.await.expect("the job is accepted");
    story.until_step(job.id(), "shards", |step| step.succeeded == 4).await;
    story.until_held(4).await;
    drop(doomed);
    let _survivor = story.tracker("survivor");
    story.partway().await;
    let moved = || -> BTreeSet<u32> {
        let starts = story.starts("shards").into_iter();
        starts.filter(|start| start.tasktracker == "survivor").map(|start| start.parent.index).collect()
    };
    story.until("the shards to move", async || moved().len() >= 4).await;
    story.runner.release();
    story.ends_as(job.id(), RunState::Succeeded).await;
    assert_eq!(moved(), BTreeSet::from([1, 3, 5, 7]));
    story.assert_children("shards", 8);
    assert!(story.starts("shards").iter().all(|start| start.shard_total == Some(8)));
}

pub(super) async fn broadcast_accounts_for_everyone(story: &Story<'_>) {
    let identities = ["w1", "w2", "w3", "w4", "w5"];
    let [_w1, _w2, _w3, restarts, disappears] = identities.map(|identity| story.tracker(identity));
    story.until_online(&identities).await;
    let submit = story.client.submit_raw("work", "").broadcast().param("hold", "0,1,2,3,4");
    let job = submit.await.expect("the job is accepted");
    story.until_held(5).await;
    drop((restarts, disappears));
    story.partway().await;
    story.until_online(&identities[..3]).await;
    let _restarted = story.tracker("w4");
    story.runner.release();
    let run = story.ends_as(job.id(), RunState::Dead).await;
    assert!(run.error.contains("1 of 5 children") && run.error.contains("w5"), "{}", run.error);

    let request = pb::ListChildrenRequest { run_id: run.run_id, step: "shards".into(), ..Default::default() };
    let children = story.client.list_children(request).await.expect("the children are listed").children;
    let outcomes: Vec<(&str, RunState)> =
        children.iter().map(|child| (child.key.as_str(), child.state())).collect();
    let expected = identities
        .map(|identity| (identity, if identity == "w5" { RunState::Dead } else { RunState::Succeeded }));
    assert_eq!(outcomes, expected);
    story.assert_children("shards", 5);
    for start in story.starts("shards") {
        assert_eq!(start.tasktracker, identities[start.parent.index as usize]);
    }
}

pub(super) async fn stickiness_respects_labels(story: &Story<'_>) {
    let mut matching: BTreeMap<&str, Tracker> =
        ["a1", "a2", "a3"].map(|name| (name, story.tracker_with(name, SLOTS, &[("gpu", "a100")]))).into();
    let _others = [story.tracker_with("other", SLOTS, &[("gpu", "t4")]), story.tracker("plain")];
    story.until_online(&["a1", "a2", "a3", "other", "plain"]).await;
    let before = owners(story).await;
    let used: BTreeSet<&str> = before.iter().map(String::as_str).collect();
    assert!(used.len() > 1 && used.iter().all(|owner| matching.contains_key(owner)), "{before:?}");
    story.partway().await;
    assert_eq!(owners(story).await, before);

    let leaver = before[0].as_str();
    matching.retain(|identity, _| *identity != leaver);
    let remaining: Vec<&str> = matching.keys().copied().chain(["other", "plain"]).collect();
    story.until_online(&remaining).await;
    for (old, new) in before.iter().zip(owners(story).await) {
        assert!(matching.contains_key(new.as_str()), "a key moved from {old} to {new}");
        assert!(old == leaver || *old == new, "a key moved from {old} to {new}, although {leaver} left");
    }
}

/// Runs one job for each of 24 sticky keys, and returns the TaskTrackers that executed them.
async fn owners(story: &Story<'_>) -> Vec<String> {
    let submit =
        |key| story.client.submit_raw("work", "").label("gpu", "a100").sticky_key(format!("key-{key}"));
    let mut owners = Vec::new();
    for job in story.client.submit_all((0..24_u32).map(submit)).await {
        let mut run = story.ends_as(job.expect("the job is accepted").id(), RunState::Succeeded).await;
        owners.push(run.attempts.pop().expect("the job was executed").tasktracker);
    }
    owners
}
