//! Scenarios about concurrency limits.

use std::io::Write as _;
use std::time::Duration;

use futures_util::future::{join, join_all};
use raftsman::jobtracker::backup::{self, MissedPolicy};
use raftsman::protocol::pb::RunState;
use raftsman::protocol::pb::cluster_service_client::ClusterServiceClient;
use raftsman::protocol::{Reason, pb};
use raftsman::{JobClient, TaskTracker};
use raftsman_test_kit::wait;
use tempfile::NamedTempFile;

use super::fixture::{BACKLOG, concurrency, gate, peak, peak_of, read_gate};
use crate::support::cluster::restore;
use crate::support::scenario::runner::Runner;
use crate::support::scenario::{SLOTS, Scenario, held, work};

pub(super) async fn permits_never_leak(scenario: &Scenario<'_>) {
    let seed = fastrand::u64(..);
    println!("the seed of the scenario {} is {seed}", scenario.group);
    let mut random = fastrand::Rng::with_seed(seed);
    let doomed = scenario.tracker("doomed");
    let keys = ["a", "b", "c"].map(|key| gate("exports", key, concurrency(2)));
    let mut jobs = Vec::new();
    for key in &keys {
        let slow = scenario.accepted(scenario.holding(key).run_timeout(Duration::from_millis(200))).await;
        let has_timed_out = async || {
            let run = scenario.client.get(slow.as_str()).await.expect("the job exists").run;
            run.is_some_and(|run| run.attempts.iter().any(|attempt| attempt.end_time.is_some()))
        };
        scenario.until("an execution to time out", has_timed_out).await;
        jobs.extend(scenario.submit_many(8, || scenario.holding(key)).await);
        jobs.push(slow);
    }
    let waiting = scenario.accepted(scenario.holding(&keys[0])).await;
    scenario.client.cancel(waiting.as_str()).await.expect("the job is cancelled");
    let run =
        scenario.client.get(waiting.as_str()).await.expect("the job exists").run.expect("the job has a run");
    assert_eq!((run.state(), run.attempts.len()), (RunState::Cancelled, 0));

    random.shuffle(&mut jobs);
    let (before, after) = jobs.split_at(jobs.len() / 2);
    let mut remove = async |jobs: &[String]| {
        for job in jobs {
            scenario.client.cancel(job.as_str()).await.expect("the job is cancelled");
        }
        for key in &keys {
            let extra = scenario.accepted(scenario.holding(key)).await;
            // A job that has begun to execute cannot be deleted, so it is cancelled.
            let is_deleted = random.bool()
                && scenario
                    .client
                    .delete(extra.clone())
                    .await
                    .is_ok_and(|it| it.outcome() == pb::DeleteOutcome::Deleted);
            if !is_deleted {
                scenario.client.cancel(extra.as_str()).await.expect("the job is cancelled");
            }
        }
    };
    remove(before).await;
    scenario.partway().await;
    drop(doomed);
    let _survivor = scenario.tracker("survivor");
    remove(after).await;
    for key in &keys {
        scenario.until_key_has(key, 0, 0).await;
        scenario.submit_many(3, || scenario.holding(key)).await;
        scenario.until_key_has(key, 2, 1).await;
    }
    assert_full_limits_after_a_restore(scenario).await;
}

/// Restores a snapshot in which three keys each have two executing runs and one ready run.
async fn assert_full_limits_after_a_restore(scenario: &Scenario<'_>) {
    let address = scenario.cluster.addresses.split(',').next().expect("the cluster has a node");
    // Another scenario may kill the node meanwhile.
    let file = wait::until_async("a complete snapshot", async || save_snapshot(address).await).await;
    let summary = backup::inspect(file.reopen().expect("the file exists")).expect("the snapshot is intact");
    let restored = restore(file.path(), &summary, MissedPolicy::RunLate).await;
    let (address, runner) = (restored.nodes[0].client_addr().to_string(), Runner::default());
    let client = JobClient::connect(&address).await.expect("the client connects");
    let usage =
        async || read_gate(&client, scenario.group, "exports", "").await.gate.expect("the gate exists");
    let tracker = TaskTracker::builder(scenario.group).addresses(&address).concurrency(2 * SLOTS);
    let checks = async {
        let is_full = async || runner.read(|record| record.held >= 6) && usage().await.permits == 6;
        scenario.until("the restored keys to reach their limits", is_full).await;
        assert_eq!(usage().await.ready_runs, 3);
        runner.release();
        scenario.until("the restored runs to end", async || usage().await.active_runs == 0).await;
        assert_eq!(usage().await.permits, 0);
    };
    tokio::select! {
        () = checks => {}
        ended = tracker.register_raw("work", runner.clone()).run_until(std::future::pending()) => {
            panic!("the TaskTracker stopped: {ended:?}");
        }
    }
    restored.stop().await;
}

async fn save_snapshot(address: &str) -> Option<NamedTempFile> {
    let mut client = ClusterServiceClient::connect(format!("http://{address}")).await.ok()?;
    let mut parts = client.save_snapshot(pb::SaveSnapshotRequest { stale: false }).await.ok()?.into_inner();
    let mut file = NamedTempFile::new().expect("a temporary file");
    while let Some(part) = parts.message().await.ok()? {
        file.write_all(&part.data).expect("the disk has room");
    }
    Some(file)
}

pub(super) async fn limits_are_exact_and_cheap(scenario: &Scenario<'_>) {
    let _tracker = scenario.tracker("w1");
    let narrow = gate("narrow", "acme", concurrency(2));
    let submitter = async || {
        let mut jobs = Vec::new();
        for _ in 0..4 {
            jobs.extend(scenario.submit_many(5, || scenario.gated("work", &narrow)).await);
        }
        jobs
    };
    let fault = async {
        scenario.until_recorded("the first runs", |record| record.starts.len() >= 5).await;
        scenario.partway().await;
    };
    let (jobs, ()) = join(join_all([(); 4].map(|()| submitter())), fault).await;
    assert_eq!(peak_of(&scenario.attempts_of(&jobs.concat()).await), 2);

    let wide = gate("wide", "acme", concurrency(SLOTS.cast_signed()));
    let jobs = scenario.submit_many(u64::from(SLOTS) + 4, || scenario.holding(&wide)).await;
    scenario.until_key_has(&wide, SLOTS.into(), 4).await;
    scenario.until_held(SLOTS as usize).await;
    scenario.runner.release();
    assert_eq!(peak_of(&scenario.attempts_of(&jobs).await), SLOTS as usize);
}

pub(super) async fn blocked_key_delays_no_other_work(scenario: &Scenario<'_>) {
    const BEST_PRIORITY: i32 = 0;
    let _tracker = scenario.tracker_with("w1", 2, &[]);
    let [full, free] = ["full", "free"].map(|key| gate("exports", key, concurrency(1)));
    let blocked = scenario.submit_many(BACKLOG, || scenario.holding(&full).priority(BEST_PRIORITY)).await;
    scenario.until_key_has(&full, 1, BACKLOG - 1).await;
    scenario.partway().await;
    scenario.attempts_of(&scenario.submit_many(10, || scenario.gated("work", &free)).await).await;
    scenario.run_plain_job().await;
    scenario.until_key_has(&full, 1, BACKLOG - 1).await;
    let has_begun =
        |job: &&String| scenario.runner.read(|record| record.starts.iter().any(|it| it.job == **job));
    assert!(blocked.iter().filter(has_begun).count() <= 1);
}

pub(super) async fn whole_workflows_can_be_limited(scenario: &Scenario<'_>) {
    let _tracker = scenario.tracker_with("w1", 1, &[]);
    let per_run = gate("releases", "", pb::GateLimits { hold: pb::GateHold::Run.into(), ..concurrency(2) });
    let workflow = |steps: Vec<pb::Step>| {
        let job = pb::Job { steps, gate: Some(per_run.clone()), ..Default::default() };
        scenario.client.submit_job(job).node_group(scenario.group)
    };
    let steps = [held("build"), work("deploy").after("build")].map(pb::Step::from);
    let jobs = scenario.submit_many(5, || workflow(steps.to_vec())).await;
    scenario.until_key_has(&per_run, 2, 3).await;
    scenario.partway().await;
    let causes = scenario.client.explain(jobs[4].as_str()).await.expect("the run is explained").causes;
    assert_eq!(causes[0].code, "gate_concurrency", "{causes:?}");
    scenario.runner.release();
    let mut intervals = Vec::new();
    for job in &jobs {
        let run = scenario.ends_as(job, RunState::Succeeded).await.run_id;
        // Fencing tokens follow the order of dispatch.
        let starts = scenario.runner.read(|record| record.starts.clone());
        let tokens = || starts.iter().filter(|it| it.parent.run_id == run).map(|it| it.fencing_token);
        intervals.push(tokens().min().zip(tokens().max()).expect("the steps have run"));
    }
    assert!(peak(&intervals) <= 2, "{intervals:?}");

    let inner = pb::Step { gate: Some(per_run.clone()), ..work("inner").into() };
    let error = workflow(vec![inner]).await.expect_err("the step would wait for its own workflow");
    assert_eq!(error.reason(), Some(Reason::GateConflict), "{error}");
}
