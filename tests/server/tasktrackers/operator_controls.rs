//! Tests pausing node groups, draining TaskTrackers, changing their concurrency and updating jobs, including
//! across a failover.

use raftsman::protocol::pb::node_service_client::NodeServiceClient;
use raftsman::protocol::pb::session_response::Message as ServerMessage;
use raftsman::protocol::{RpcError, pb};
use tonic::transport::Channel;

use crate::support::cluster::Cluster;
use crate::support::raw_grpc::{RawTracker, hello, job};

async fn nodes(cluster: &Cluster, node: usize) -> NodeServiceClient<Channel> {
    NodeServiceClient::new(cluster.channel(node).await)
}

async fn submit(cluster: &Cluster, node: usize, spec: pb::Job) -> String {
    let request = pb::SubmitRequest { jobs: vec![spec], idempotency: None };
    let response = cluster.jobs(node).await.submit(request).await.expect("the job is accepted").into_inner();
    response.results[0].job_id.clone()
}

async fn get(cluster: &Cluster, node: usize, id: &str) -> pb::StoredJob {
    let target = Some(pb::get_job_request::Target::JobId(id.to_owned()));
    let request = pb::GetJobRequest { target, ..pb::GetJobRequest::default() };
    cluster
        .jobs(node)
        .await
        .get_job(request)
        .await
        .expect("the job exists")
        .into_inner()
        .job
        .expect("the response has the job")
}

fn pause() -> pb::PauseGroupRequest {
    pb::PauseGroupRequest {
        node_group: "trade".into(),
        by: "ann".into(),
        reason: "disk".into(),
        ..Default::default()
    }
}

fn drain(leave: bool) -> pb::DrainTaskTrackerRequest {
    let (identity, by, reason) = ("w1".into(), "ann".into(), "disk".into());
    pb::DrainTaskTrackerRequest { identity, by, reason, leave, ..pb::DrainTaskTrackerRequest::default() }
}

fn undrain() -> pb::UndrainTaskTrackerRequest {
    pb::UndrainTaskTrackerRequest { identity: "w1".into(), ..pb::UndrainTaskTrackerRequest::default() }
}

fn reason(status: &tonic::Status) -> String {
    let reason = RpcError::from(status.clone()).reason.to_string();
    // The reason must come from the error details, because `RpcError` can also infer one from the status code.
    assert!(String::from_utf8_lossy(status.details()).contains(&reason), "{status:?}");
    reason
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pause_and_a_drain_outlast_the_leader_that_set_them() {
    let cluster = Cluster::of(3).await;
    let first = cluster.leader().await;
    let mut admin = nodes(&cluster, (first + 1) % 3).await;
    drop(RawTracker::attach(cluster.channel(first).await, "trade", 4).await);
    let paused = admin.pause_group(pause()).await.expect("the group is paused").into_inner();
    assert!(paused.changed);
    let again = admin.pause_group(pb::PauseGroupRequest { by: "bob".into(), ..pause() }).await;
    let again = again.expect("the call succeeds").into_inner();
    assert_eq!((again.changed, again.hold.expect("the group stays paused").by.as_str()), (false, "ann"));
    assert!(
        admin
            .drain_task_tracker(drain(false))
            .await
            .expect("the TaskTracker is drained")
            .into_inner()
            .changed
    );
    let id = submit(&cluster, first, job("t1")).await;

    cluster.nodes[first].shutdown().await;
    let running: Vec<bool> = (0..3).map(|node| node != first).collect();
    let second = cluster.leader_among(&running).await;
    let mut tracker = RawTracker::attach(cluster.channel(second).await, "trade", 4).await;
    let ServerMessage::Drain(order) = tracker.next().await else {
        panic!("the drain order follows the welcome")
    };
    assert_eq!((order.draining, order.leave, order.reason.as_str()), (true, false, "disk"));
    let job = get(&cluster, second, &id).await;
    let (explanation, waiting) = (job.why_waiting, job.waiting.expect("the job is waiting"));
    assert!(
        explanation.contains("paused") && explanation.contains("ann") && explanation.contains("disk"),
        "{explanation}"
    );
    assert_eq!(waiting.reason(), pb::WaitReason::GroupPaused);
    assert_eq!((waiting.by.as_str(), waiting.comment.as_str()), ("ann", "disk"));
    assert!(waiting.since_time.is_some() && waiting.until_time.is_none());

    let mut admin = nodes(&cluster, second).await;
    let group = pb::ResumeGroupRequest { node_group: "trade".into(), ..Default::default() };
    assert!(admin.resume_group(group.clone()).await.expect("the group is resumed").into_inner().changed);
    assert!(!admin.resume_group(group).await.expect("the call succeeds").into_inner().changed);
    let explanation = get(&cluster, second, &id).await.why_waiting;
    assert!(explanation.contains("drained"), "{explanation}");
    let waiting = get(&cluster, second, &id).await.waiting.expect("the job is waiting");
    assert_eq!(waiting.reason(), pb::WaitReason::Drained);
    assert!(
        admin
            .undrain_task_tracker(undrain())
            .await
            .expect("the TaskTracker is undrained")
            .into_inner()
            .changed
    );
    let push = tracker.next_push().await.remove(0);
    assert_eq!(push.job_id, id);
    tracker.complete(push.execution, b"").await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrency_change_reaches_the_session_and_unknown_tasktrackers_are_rejected() {
    let cluster = Cluster::of(1).await;
    let mut tracker = RawTracker::attach(cluster.channel(0).await, "trade", 4).await;
    let mut admin = nodes(&cluster, 0).await;
    let slots =
        |slots| pb::SetSlotsRequest { identity: "w1".into(), slots, ..pb::SetSlotsRequest::default() };
    let set = admin.set_slots(slots(Some(1))).await.expect("the concurrency is set").into_inner();
    assert_eq!((set.changed, set.slots, set.node_group.as_str()), (true, 1, "trade"));
    loop {
        if let ServerMessage::Resize(order) = tracker.next().await {
            assert_eq!(order.slots, 1);
            break;
        }
    }
    for n in 0..3 {
        submit(&cluster, 0, job(&format!("t{n}"))).await;
    }
    let pushes = tracker.next_push().await;
    assert_eq!(pushes.len(), 1, "one slot allows one job");
    let listed = admin.list_nodes(pb::ListNodesRequest { node_group: "trade".into(), ..Default::default() });
    let listed = listed.await.expect("the nodes are listed").into_inner().nodes.remove(0);
    assert_eq!((listed.capacity, listed.own_capacity, listed.executing), (1, 4, 1));
    admin.set_slots(slots(None)).await.expect("the concurrency is reset");
    let more = tracker.next_push().await;
    assert!(!more.is_empty());

    let missing = pb::DrainTaskTrackerRequest { identity: "w9".into(), ..drain(false) };
    let unknown = admin.drain_task_tracker(missing).await.expect_err("no TaskTracker has this identity");
    assert_eq!(reason(&unknown), "TASKTRACKER_UNKNOWN");
    let invalid = admin.set_slots(slots(Some(0))).await.expect_err("a concurrency of 0 is invalid");
    assert_eq!(reason(&invalid), "INVALID_ARGUMENT");
    let mut twin = RawTracker::open(cluster.channel(0).await, hello("stock", 1)).await;
    assert!(matches!(twin.next().await, ServerMessage::Welcome(_)));
    let ambiguous =
        admin.undrain_task_tracker(undrain()).await.expect_err("two TaskTrackers have this identity");
    assert!(ambiguous.message().contains("stock") && ambiguous.message().contains("trade"), "{ambiguous}");
    cluster.stop().await;
}

fn update(id: &str, paths: &[&str], job: pb::Job) -> pb::UpdateRequest {
    let paths = paths.iter().map(|path| (*path).to_owned()).collect();
    pb::UpdateRequest {
        target: Some(pb::update_request::Target::JobId(id.to_owned())),
        job: Some(job),
        update_mask: Some(prost_types::FieldMask { paths }),
        ..pb::UpdateRequest::default()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn update_reports_its_exact_outcome_and_applies_once() {
    let cluster = Cluster::of(1).await;
    let later = pb::job::Schedule::TriggerDelay(prost_types::Duration { seconds: 3600, nanos: 0 });
    let params = [("a".to_owned(), "b".to_owned())].into();
    let id = submit(&cluster, 0, pb::Job { schedule: Some(later), params, ..job("t1") }).await;
    let mut jobs = cluster.jobs(0).await;
    let urgent = pb::Job { priority: Some(1), ..pb::Job::default() };
    let mut first = update(&id, &["priority", "params"], urgent.clone());
    first.expected_revision = 1;
    let request_id = "u1".to_owned();
    first.idempotency = Some(pb::Idempotency { request_id, ..pb::Idempotency::default() });
    let response = jobs.update(first.clone()).await.expect("the job is updated").into_inner();
    assert_eq!((response.outcome(), response.revision), (pb::UpdateOutcome::Updated, 2));
    let stored = get(&cluster, 0, &id).await;
    let spec = stored.spec.expect("the job has a spec");
    assert_eq!((stored.revision, spec.priority, spec.params.len()), (2, Some(1), 0));
    let again = jobs.update(first).await.expect("the call succeeds").into_inner();
    assert_eq!((again.revision, again.committed.expect("the update is committed").replayed), (2, true));
    let mut old = update(&id, &["priority"], urgent.clone());
    old.expected_revision = 1;
    let conflict = jobs.update(old).await.expect("the call succeeds").into_inner();
    assert_eq!((conflict.outcome(), conflict.revision), (pb::UpdateOutcome::RevisionConflict, 2));

    for (paths, field) in
        [(&["task_id"][..], "task_id"), (&["cron.expression"], "cron.expression"), (&[], "update_mask")]
    {
        let invalid =
            jobs.update(update(&id, paths, urgent.clone())).await.expect_err("the update mask is invalid");
        assert_eq!(reason(&invalid), "INVALID_ARGUMENT");
        assert!(invalid.message().contains(field), "{invalid}");
    }
    let holder = submit(&cluster, 0, pb::Job { node_group: "stock".into(), ..job("t1") }).await;
    let moved = pb::Job { node_group: "stock".into(), ..pb::Job::default() };
    let taken =
        jobs.update(update(&id, &["node_group"], moved)).await.expect("the call succeeds").into_inner();
    assert_eq!((taken.outcome(), taken.holder_job_id), (pb::UpdateOutcome::KeyTaken, holder));

    let mut tracker = RawTracker::attach(cluster.channel(0).await, "trade", 4).await;
    let now = pb::job::Schedule::TriggerTime(prost_types::Timestamp { seconds: 1, nanos: 0 });
    let sooner = pb::Job { schedule: Some(now), payload: b"new".to_vec().into(), ..pb::Job::default() };
    jobs.update(update(&id, &["trigger_time", "payload"], sooner)).await.expect("the job is updated");
    let push = tracker.next_push().await.remove(0);
    assert_eq!((push.job_id.as_str(), &push.payload[..]), (id.as_str(), &b"new"[..]));
    tracker.complete(push.execution, b"").await;
    let late = jobs.update(update(&id, &["priority"], urgent)).await.expect("the call succeeds").into_inner();
    assert_eq!(
        (late.outcome(), late.finished_as()),
        (pb::UpdateOutcome::AlreadyFinished, pb::JobState::Succeeded)
    );
    let missing =
        jobs.update(update("9.9", &["priority"], pb::Job::default())).await.expect("the call succeeds");
    assert_eq!(missing.into_inner().outcome(), pb::UpdateOutcome::NotFound);
    cluster.stop().await;
}
