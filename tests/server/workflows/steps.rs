//! Scenarios about dependencies, failures, retries and operations on workflows.

use std::collections::BTreeSet;
use std::time::Duration;

use raftsman::client::{JobUpdate, RetrySteps, Step};
use raftsman::domain::{Position, When};
use raftsman::protocol::pb::audit_service_client::AuditServiceClient;
use raftsman::protocol::pb::job_service_client::JobServiceClient;
use raftsman::protocol::pb::workflow_service_client::WorkflowServiceClient;
use raftsman::protocol::pb::{RunState, StepState};
use raftsman::protocol::{Reason, pb, read_timestamp};

use crate::support::scenario::{Scenario, emit, held, join_after, work};

pub(super) async fn parent_finishes_after_its_children_expire(scenario: &Scenario<'_>) {
    let _tracker = scenario.tracker("w1");
    scenario.cluster.set_limit("finished_retention", 1_000).await;
    let outer = Step::nested("outer", [Step::nested("middle", [work("inner")])]);
    let job = scenario.submit([work("early"), outer, held("slow"), join_after("early").after("slow")]).await;
    let early = scenario.until_step(&job, "early", |step| step.state() == StepState::Succeeded).await;
    let early = early.child.expect("the step has one child").job_id;
    let outer = scenario.until_step(&job, "outer", |step| step.state() == StepState::Succeeded).await;
    let outer = outer.child.expect("the step has one child").job_id;
    for child in [&early, &outer] {
        let has_expired = async || {
            scenario
                .client
                .get(child.as_str())
                .await
                .is_err_and(|error| error.reason() == Some(Reason::JobNotFound))
        };
        scenario.until("the early steps to expire", has_expired).await;
    }
    assert_nested_steps_remain(scenario, &job, &outer).await;
    scenario.partway().await;
    // Otherwise the workflow itself could expire before its end is read.
    scenario.cluster.set_limit("finished_retention", 3_600_000).await;
    scenario.runner.release();
    scenario.ends_as(&job, RunState::Succeeded).await;
    scenario.assert_children("early", 1);
    scenario.assert_children("join", 1);
    scenario.assert_inputs(&[("early", 1), ("slow", 1)]);
}

/// Reads the steps below the expired child `outer` by their paths.
async fn assert_nested_steps_remain(scenario: &Scenario<'_>, job: &str, outer: &str) {
    let target = Some(pb::get_steps_request::Target::RunId(format!("{job}/0/outer[0]")));
    let request = pb::GetStepsRequest { target, ..Default::default() };
    let get = async |via, request| WorkflowServiceClient::new(via).get_steps(request).await;
    let nested = scenario.client.read(request, get).await.expect("the nested steps are readable");
    assert_eq!(Vec::from_iter(nested.steps.iter().map(pb::StepStatus::state)), [StepState::Succeeded]);
    let run = nested.run.expect("the tree knows the run");
    assert_eq!((run.job_id.as_str(), run.state()), (outer, RunState::Succeeded));

    let run_id = format!("{job}/0/outer[0]/middle[0]");
    let request = pb::ListChildrenRequest { run_id, step: "inner".into(), ..Default::default() };
    let list = async |via, request| WorkflowServiceClient::new(via).list_children(request).await;
    let children = scenario.client.read(request, list).await.expect("the children are listed").children;
    assert_eq!(Vec::from_iter(children.iter().map(pb::Child::state)), [RunState::Succeeded]);
}

pub(super) async fn every_child_outcome_reaches_the_parent(scenario: &Scenario<'_>) {
    let _tracker = scenario.tracker("w1");
    let unserved = || Step::new("child", "unserved");
    let fails = scenario.submit([held("child").param("fail", "0")]).await;
    let dies = scenario.submit([Step::new("child", "throw").param("hold", "0")]).await;
    let late = unserved().after("first").start_deadline(Duration::from_secs(1));
    let misses_deadline = scenario.submit([held("first"), late]).await;
    let is_cancelled = scenario.submit([unserved()]).await;
    let is_deleted = scenario.submit([unserved()]).await;
    let child_of = async |job: &str| {
        let step = scenario.until_step(job, "child", |step| step.child.is_some()).await;
        step.child.expect("the step has one child")
    };
    let (to_cancel, to_delete) = (child_of(&is_cancelled).await, child_of(&is_deleted).await);
    scenario.until_held(3).await;
    scenario.partway().await;
    scenario.runner.release();
    scenario.client.cancel(to_cancel.job_id).await.expect("the child is cancelled");
    scenario.client.delete(to_delete.job_id).await.expect("the child is deleted");
    for (job, cause) in [
        (fails, "failed: the account is locked"),
        (dies, "is dead: the database is unreachable"),
        (misses_deadline, "was skipped"),
        (is_cancelled, "was cancelled"),
        (is_deleted, "deleted"),
    ] {
        let error = scenario.ends_as(&job, RunState::Dead).await.error;
        let child = child_of(&job).await.job_id;
        assert!(error.starts_with(&format!("step child failed: job {child} ")), "{error}");
        assert!(error.contains(cause), "{error}");
    }
}

pub(super) async fn failure_stops_only_its_branch(scenario: &Scenario<'_>) {
    let _tracker = scenario.tracker("w1");
    let steps = [
        work("broken").param("fail", "0"),
        work("dependent").after("broken"),
        work("cleanup").after("broken").when(When::Failure),
        held("slow"),
        work("last").after("slow"),
    ];
    let job = scenario.submit(steps).await;
    scenario.until_step(&job, "cleanup", |step| step.state() == StepState::Succeeded).await;
    scenario.partway().await;
    let run = scenario.client.steps(job.as_str()).await.expect("the steps are readable").run;
    assert_eq!(run.expect("the job has a run").state(), RunState::Executing);
    scenario.runner.release();
    let error = scenario.ends_as(&job, RunState::Dead).await.error;
    assert!(error.starts_with("step broken failed"), "{error}");
    for (step, state, children) in [
        ("broken", StepState::Failed, 1),
        ("dependent", StepState::Blocked, 0),
        ("cleanup", StepState::Succeeded, 1),
        ("slow", StepState::Succeeded, 1),
        ("last", StepState::Succeeded, 1),
    ] {
        assert_eq!(scenario.step(&job, step).await.state(), state, "{step}");
        scenario.assert_children(step, children);
    }
}

pub(super) async fn retry_resumes(scenario: &Scenario<'_>) {
    let _tracker = scenario.tracker_with("w1", 128, &[]);
    let settle = work("settle").items_from("list").param("fail", "3,500,999");
    let job = scenario.submit([emit("list", 1_000), settle, join_after("settle").param("hold", "0")]).await;
    let first = scenario.ends_as(&job, RunState::Dead).await;
    assert!(first.error.contains("3 of 1000 children did not succeed"), "{}", first.error);
    scenario.assert_children("settle", 1_000);
    scenario.assert_children("join", 0);
    scenario.runner.repair();
    let second = scenario.client.retry(&first.run_id).await.expect("the run is retried").run_id;
    scenario.partway().await;
    scenario.runner.release();
    scenario.ends_as(&second, RunState::Succeeded).await;

    let mut expected: Vec<u32> = (0..1_000).chain([3, 500, 999]).collect();
    expected.sort_unstable();
    assert_eq!(scenario.executed("settle"), expected);
    scenario.assert_children("list", 1);
    scenario.assert_children("join", 1);
    scenario.assert_inputs(&[("settle", 1_000)]);
    let planned =
        read_timestamp(first.planned_time.expect("the run has a planned time")).expect("the time is valid");
    let seen: BTreeSet<u64> =
        scenario.runner.read(|record| record.starts.iter().map(|start| start.planned_ms).collect());
    assert_eq!(seen, BTreeSet::from([planned.as_millis()]));
}

pub(super) async fn operator_can_skip_and_approve_steps(scenario: &Scenario<'_>) {
    let _tracker = scenario.tracker_with("w1", 1, &[]);
    let steps = [
        work("pack"),
        work("check").param("fail", "0"),
        work("ship").after("check").approval(),
        work("notify").after("ship"),
    ];
    let job = scenario.submit(steps).await;
    let first = scenario.ends_as(&job, RunState::Dead).await.run_id;
    let retry = scenario.client.retry_steps(&first, RetrySteps::new().rerun("pack").skip("check"));
    let second = retry.await.expect("the run is retried").run_id;
    let ship = scenario.until_step(&second, "ship", |step| step.awaiting_approval).await;
    scenario.partway().await;
    // The only slot is free while the step waits.
    scenario.run_plain_job().await;
    scenario.assert_children("ship", 0);
    scenario
        .client
        .resume(ship.child.expect("the step has one child").job_id)
        .await
        .expect("the step is approved");
    scenario.ends_as(&second, RunState::Succeeded).await;
    assert_eq!(scenario.step(&second, "check").await.state(), StepState::Skipped);
    for step in ["check", "ship", "notify"] {
        scenario.assert_children(step, 1);
    }

    let request = pb::ListAuditRequest { node_group: scenario.group.into(), ..Default::default() };
    let list = async |via, request| AuditServiceClient::new(via).list_audit(request).await;
    let records = scenario.client.read(request, list).await.expect("the audit is readable").records;
    let outcome = format!("runs as {second}; reruns pack; skips check");
    let retries = records.iter().filter(|record| record.what == "job retry" && record.outcome == outcome);
    assert_eq!(retries.count(), 1, "{records:?}");
}

pub(super) async fn update_affects_only_later_runs(scenario: &Scenario<'_>) {
    let _tracker = scenario.tracker("w1");
    let submit = scenario.client.submit_workflow([held("load"), work("old").after("load")]);
    let submit = submit.cron("*/2 * * * * ?", "UTC").rely_on_previous_cycle(true);
    let job = submit.await.expect("the workflow is accepted");
    scenario.until_held(1).await;
    let first = scenario.starts("load").remove(0).parent.run_id;
    let steps = [work("load"), work("new").after("load")].map(pb::Step::from).to_vec();
    let update = JobUpdate::new().field("steps", |job| job.steps = steps);
    scenario.client.update(&job, update).await.expect("the workflow is updated");
    scenario.partway().await;
    scenario.runner.release();
    scenario.ends_as(&first, RunState::Succeeded).await;
    scenario.until("a run of the new graph", async || !scenario.starts("new").is_empty()).await;
    scenario.ends_as(&scenario.starts("new")[0].parent.run_id, RunState::Succeeded).await;
    job.cancel().await.expect("the workflow is cancelled");
    scenario.assert_children("old", 1);
    assert_eq!(scenario.starts("old")[0].parent.run_id, first);
    assert!(scenario.starts("new").iter().all(|start| start.parent.run_id != first));
}

pub(super) async fn cancel_reaches_every_descendant(scenario: &Scenario<'_>) {
    let _tracker = scenario.tracker("w1");
    // The tree has a million leaves, so it is still spawning when it is cancelled.
    let leaves = work("leaf").shards(5).parallel(2);
    let middle = Step::nested("middle", [leaves]).shards(200).parallel(2);
    let top = Step::nested("top", [middle]).shards(1_000).parallel(2);
    let job = scenario.submit([top, work("cleanup").after("top").when(When::Always)]).await;
    scenario.until_recorded("the tree to spawn", |record| record.starts.len() >= 30).await;
    let request = pb::CancelRequest {
        target: Some(pb::cancel_request::Target::JobId(job.clone())),
        ..Default::default()
    };
    let cancel = async |via, request| JobServiceClient::new(via).cancel(request).await;
    let response = scenario.client.call(request, cancel).await.expect("the tree is cancelled");
    let cancelled_at = response.committed.expect("the cancel is committed").log_index;
    scenario.partway().await;
    scenario.ends_as(&job, RunState::Cancelled).await;

    // A fencing token contains the index of the log entry that dispatched the execution.
    for start in scenario.starts("leaf") {
        assert!(Position::from_u64(start.fencing_token).index() <= cancelled_at, "{start:?}");
    }
    scenario.assert_children("cleanup", 0);
    let active =
        [pb::JobState::Waiting, pb::JobState::Ready, pb::JobState::Executing, pb::JobState::Suspended];
    let states = active.map(i32::from).to_vec();
    let request = pb::ListJobsRequest { node_group: scenario.group.into(), states, ..Default::default() };
    let jobs = scenario.client.list_jobs(request).await.expect("the jobs are listed").jobs;
    assert!(jobs.is_empty(), "{jobs:?}");
}
