//! Scenarios about rate limits and debouncing.

use std::time::Duration;

use bytes::Bytes;
use raftsman::protocol::pb;

use super::fixture::{gate, millis};
use crate::support::scenario::Scenario;

pub(super) async fn rates_are_cluster_wide(scenario: &Scenario<'_>) {
    const PER_SECOND: u64 = 10;
    let rate = |rate: String| pb::GateLimits { rate, ..Default::default() };
    let _first = scenario.tracker_with("w0", 1, &[]);
    let daily = gate("daily", "", rate("1/d".into()));
    scenario.submit_many(3, || scenario.gated("work", &daily)).await;
    let is_throttled = async || {
        let status = scenario.key_status(&daily).await;
        status.throttled_until_time.is_some() && status.permits == 0 && status.ready_runs >= 2
    };
    scenario.until("the daily gate to throttle", is_throttled).await;

    // The throttled runs leave the only slot to these.
    let api = gate("api", "", rate(format!("{PER_SECOND}/s")));
    let mut attempts =
        scenario.attempts_of(&scenario.submit_many(10, || scenario.gated("work", &api)).await).await;
    let _others: Vec<_> =
        (1..20).map(|number| scenario.tracker_with(&format!("w{number}"), 1, &[])).collect();
    let jobs = scenario.submit_many(30, || scenario.gated("work", &api)).await;
    scenario.until_recorded("some of the second batch", |record| record.starts.len() >= 20).await;
    scenario.partway().await;
    attempts.extend(scenario.attempts_of(&jobs).await);

    let mut times: Vec<u64> = attempts.iter().map(|attempt| millis(attempt.dispatch_time)).collect();
    times.sort_unstable();
    for (position, from) in times.iter().enumerate() {
        // The burst of one covers the start at `from`.
        for (further_starts, to) in (0..).zip(&times[position..]) {
            assert!(further_starts * 1000 <= PER_SECOND * (to - from), "from {from} to {to} in {times:?}");
        }
    }
}

pub(super) async fn debounce_neither_starves_nor_loses_the_last_event(scenario: &Scenario<'_>) {
    const MAX_WAIT: Duration = Duration::from_secs(3);
    let _tracker = scenario.tracker("w1");
    let submit = async |payload: String| {
        let (delay, max_wait) = (Duration::from_secs(2).try_into().ok(), MAX_WAIT.try_into().ok());
        let debounce = Some(pb::Debounce { delay, max_wait });
        let job = pb::Job { kind: "work".into(), payload: payload.into(), debounce, ..Default::default() };
        let job = scenario.client.submit_job(job).node_group(scenario.group).task_id("reindex");
        scenario.accepted(job.param("hold", "0")).await
    };
    let job = submit("first".into()).await;
    // Only the maximum wait can start the job, because the submits never pause for the whole delay.
    let mut number = 0;
    scenario
        .until("the maximum wait to start the job", async || {
            number += 1;
            submit(format!("event {number}")).await;
            scenario.runner.read(|record| record.held > 0)
        })
        .await;
    submit("during the execution".into()).await;
    scenario.partway().await;
    let last = submit("newest".into()).await;
    scenario.runner.release();
    let has_newest = |payload: &Bytes| &payload[..] == b"newest";
    scenario
        .until_recorded("the newest payload", |record| record.starts.iter().any(|it| has_newest(&it.payload)))
        .await;
    scenario.ends_as(&last, pb::RunState::Succeeded).await;

    let first = scenario.client.wait(&format!("{job}/0"), None).await.expect("the run ends").run;
    let first = first.expect("the job has a run");
    // A revised run has no attempt if a submit replaced it while a failover was losing its dispatch.
    let was_kept = first.revision > 1 || !first.attempts.is_empty();
    assert!(was_kept, "the first run was replaced instead of revised: {first:?}");
    // An execution may repeat after a fault.
    let mut payloads: Vec<Bytes> = scenario.starts("").into_iter().map(|start| start.payload).collect();
    payloads.dedup();
    assert!(payloads.last().is_some_and(has_newest), "{payloads:?}");
    // If a stall ended the held execution early, the last two submits were not made during it.
    if first.state() == pb::RunState::Succeeded && first.attempts.len() == 1 {
        assert_eq!(payloads.len(), 2, "{payloads:?}");
    }
}
