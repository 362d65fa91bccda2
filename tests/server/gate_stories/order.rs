//! Stories about the order within a key and the fairness between keys.

use std::collections::BTreeSet;
use std::time::Duration;

use raftsman::client::Retry;
use raftsman::protocol::pb;
use raftsman::protocol::pb::RunState;
use raftsman::protocol::pb::gate_service_client::GateServiceClient;

use super::gates::{BACKLOG, gate, millis, peak_of};
use crate::workflows::story::Story;

pub(super) async fn order_survives_failure(story: &Story<'_>) {
    let _tracker = story.tracker("w1");
    let ordered = pb::GateLimits { ordered: true, ..Default::default() };
    let continuing = gate("events", "k", ordered.clone());
    let retry = Retry::fixed(2, Duration::from_millis(200));
    let first = story.accepted(story.gated("throw", &continuing).retry(retry)).await;
    let second = story.accepted(story.gated("work", &continuing)).await;
    let dead = story.ends_as(&first, RunState::Dead).await;
    assert_eq!(dead.retries, 2);
    assert!(millis(story.attempts_of(&[second]).await[0].dispatch_time) >= millis(dead.end_time));

    let halting = pb::GateLimits { halt_on_failure: true, ..ordered };
    let [stuck, key] = ["stuck", "k"].map(|key| gate("ledger", key, halting.clone()));
    let dies = story.accepted(story.gated("throw", &stuck)).await;
    story.accepted(story.gated("work", &stuck)).await;
    let dead = story.ends_as(&dies, RunState::Dead).await.run_id;

    let a = story.accepted(story.gated("work", &key).param("fail", "0")).await;
    let b = story.accepted(story.gated("work", &key).param("fail", "0")).await;
    let c = story.accepted(story.gated("work", &key)).await;
    let a = story.ends_as(&a, RunState::Failed).await.run_id;
    assert_eq!(story.key_status(&key).await.halted_by_run_id, a);
    release(story, &key).await;
    let b = story.ends_as(&b, RunState::Failed).await.run_id;
    story.runner.repair();
    // The key is paused, so that both retries wait when it reopens, although they arrive in the wrong order.
    override_key(story, &key, Some(0)).await;
    let b = story.client.retry(&b).await.expect("the run is retried").run_id;
    let a = story.client.retry(&a).await.expect("the run is retried").run_id;
    story.partway().await;
    override_key(story, &key, None).await;
    let attempts = story.attempts_of(&[a, b, c]).await;
    assert!(attempts.is_sorted_by_key(|attempt| attempt.execution), "{attempts:?}");
    assert!(peak_of(&attempts) <= 1, "{attempts:?}");

    let status = story.key_status(&stuck).await;
    assert_eq!((status.halted_by_run_id, status.permits, status.ready_runs), (dead, 0, 1));
}

async fn release(story: &Story<'_>, gate: &pb::JobGate) {
    let request = pb::ReleaseGateKeyRequest {
        node_group: story.group.into(),
        name: gate.name.clone(),
        key: gate.key.clone(),
        // Without it, a retry after a fault could also release the next halt.
        idempotency: Some(pb::Idempotency { request_id: "release".into(), ..Default::default() }),
    };
    let call = async |via, request| GateServiceClient::new(via).release_gate_key(request).await;
    assert!(story.client.call(request, call).await.expect("the key is released").changed);
}

async fn override_key(story: &Story<'_>, gate: &pb::JobGate, concurrency: Option<i32>) {
    let request = pb::SetGateKeyRequest {
        node_group: story.group.into(),
        name: gate.name.clone(),
        key: gate.key.clone(),
        limits: Some(pb::KeyLimits { concurrency, ..Default::default() }),
        idempotency: None,
    };
    let call = async |via, request| GateServiceClient::new(via).set_gate_key(request).await;
    story.client.call(request, call).await.expect("the override is set");
}

pub(super) async fn tenants_share_fairly(story: &Story<'_>) {
    let _tracker = story.tracker_with("w1", 2, &[]);
    let [large, small] = ["large", "small"].map(|key| gate("tenants", key, pb::GateLimits::default()));
    story.submit_many(BACKLOG, || story.holding(&large)).await;
    story.until_held(2).await;
    let newcomer = story.accepted(story.gated("work", &small)).await;
    story.partway().await;
    let holder = story.runner.read(|record| record.starts[0].job.clone());
    story.client.cancel(holder.as_str()).await.expect("the job is cancelled");
    let dispatched = story.attempts_of(&[newcomer]).await[0].execution;
    let starts = story.starts("").into_iter();
    let earlier: BTreeSet<String> =
        starts.filter(|it| it.fencing_token < dispatched).map(|it| it.job).collect();
    assert_eq!(earlier.len(), 2, "the first free slot went to the backlog: {earlier:?}");
}
