//! Scenarios about the order within a key and the fairness between keys.

use std::collections::BTreeSet;
use std::time::Duration;

use raftsman::client::Retry;
use raftsman::protocol::pb;
use raftsman::protocol::pb::RunState;
use raftsman::protocol::pb::gate_service_client::GateServiceClient;

use super::fixture::{BACKLOG, gate, millis, peak_of};
use crate::support::scenario::Scenario;

pub(super) async fn order_survives_failure(scenario: &Scenario<'_>) {
    let _tracker = scenario.tracker("w1");
    let ordered = pb::GateLimits { ordered: true, ..Default::default() };
    let continuing = gate("events", "k", ordered.clone());
    let retry = Retry::fixed(2, Duration::from_millis(200));
    let first = scenario.accepted(scenario.gated("throw", &continuing).retry(retry)).await;
    let second = scenario.accepted(scenario.gated("work", &continuing)).await;
    let dead = scenario.ends_as(&first, RunState::Dead).await;
    assert_eq!(dead.retries, 2);
    assert!(millis(scenario.attempts_of(&[second]).await[0].dispatch_time) >= millis(dead.end_time));

    let halting = pb::GateLimits { halt_on_failure: true, ..ordered };
    let [stuck, key] = ["stuck", "k"].map(|key| gate("ledger", key, halting.clone()));
    let dies = scenario.accepted(scenario.gated("throw", &stuck)).await;
    scenario.accepted(scenario.gated("work", &stuck)).await;
    let dead = scenario.ends_as(&dies, RunState::Dead).await.run_id;

    let a = scenario.accepted(scenario.gated("work", &key).param("fail", "0")).await;
    let b = scenario.accepted(scenario.gated("work", &key).param("fail", "0")).await;
    let c = scenario.accepted(scenario.gated("work", &key)).await;
    let a = scenario.ends_as(&a, RunState::Failed).await.run_id;
    assert_eq!(scenario.key_status(&key).await.halted_by_run_id, a);
    release(scenario, &key).await;
    let b = scenario.ends_as(&b, RunState::Failed).await.run_id;
    scenario.runner.repair();
    // The key is paused, so that both retries wait when it reopens, although they arrive in the wrong order.
    override_key(scenario, &key, Some(0)).await;
    let b = scenario.client.retry(&b).await.expect("the run is retried").run_id;
    let a = scenario.client.retry(&a).await.expect("the run is retried").run_id;
    scenario.partway().await;
    override_key(scenario, &key, None).await;
    let attempts = scenario.attempts_of(&[a, b, c]).await;
    assert!(attempts.is_sorted_by_key(|attempt| attempt.execution), "{attempts:?}");
    assert!(peak_of(&attempts) <= 1, "{attempts:?}");

    let status = scenario.key_status(&stuck).await;
    assert_eq!((status.halted_by_run_id, status.permits, status.ready_runs), (dead, 0, 1));
}

async fn release(scenario: &Scenario<'_>, gate: &pb::JobGate) {
    let request = pb::ReleaseGateKeyRequest {
        node_group: scenario.group.into(),
        name: gate.name.clone(),
        key: gate.key.clone(),
        // Without it, a retry after a fault could also release the next halt.
        idempotency: Some(pb::Idempotency { request_id: "release".into(), ..Default::default() }),
        ..Default::default()
    };
    let call = async |via, request| GateServiceClient::new(via).release_gate_key(request).await;
    assert!(scenario.client.call(request, call).await.expect("the key is released").changed);
}

async fn override_key(scenario: &Scenario<'_>, gate: &pb::JobGate, concurrency: Option<i32>) {
    let request = pb::SetGateKeyRequest {
        node_group: scenario.group.into(),
        name: gate.name.clone(),
        key: gate.key.clone(),
        limits: Some(pb::KeyLimits { concurrency, ..Default::default() }),
        idempotency: None,
    };
    let call = async |via, request| GateServiceClient::new(via).set_gate_key(request).await;
    scenario.client.call(request, call).await.expect("the override is set");
}

pub(super) async fn tenants_share_fairly(scenario: &Scenario<'_>) {
    let _tracker = scenario.tracker_with("w1", 2, &[]);
    let [large, small] = ["large", "small"].map(|key| gate("tenants", key, pb::GateLimits::default()));
    scenario.submit_many(BACKLOG, || scenario.holding(&large)).await;
    scenario.until_held(2).await;
    let newcomer = scenario.accepted(scenario.gated("work", &small)).await;
    scenario.partway().await;
    let holder = scenario.runner.read(|record| record.starts[0].job.clone());
    scenario.client.cancel(holder.as_str()).await.expect("the job is cancelled");
    let dispatched = scenario.attempts_of(&[newcomer]).await[0].execution;
    let starts = scenario.starts("").into_iter();
    let earlier: BTreeSet<String> =
        starts.filter(|it| it.fencing_token < dispatched).map(|it| it.job).collect();
    assert_eq!(earlier.len(), 2, "the first free slot went to the backlog: {earlier:?}");
}
