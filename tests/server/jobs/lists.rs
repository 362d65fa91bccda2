//! Tests listing and counting jobs, the node history, and searching and following the job log, all over gRPC.

use std::collections::BTreeMap;

use raftsman::protocol::pb::node_service_client::NodeServiceClient;
use raftsman::protocol::{Reason, RpcError, pb};
use raftsman_test_kit::wait;

use crate::support::cluster::Cluster;
use crate::support::raw_grpc::{RawTracker, job};
use crate::support::sdk::{Double, SdkTracker, client};

fn in_an_hour(task: &str) -> pb::Job {
    let delay = prost_types::Duration { seconds: 3_600, nanos: 0 };
    pb::Job { schedule: Some(pb::job::Schedule::TriggerDelay(delay)), ..job(task) }
}

fn list(queue: pb::Queue) -> pb::ListJobsRequest {
    pb::ListJobsRequest { queue: queue.into(), page_size: 3, ..Default::default() }
}

fn names(jobs: &[pb::StoredJob]) -> Vec<String> {
    jobs.iter().filter_map(|job| Some(job.spec.as_ref()?.task_id.clone())).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn queues_are_paginated_and_counted_and_page_tokens_are_bound_to_their_filter() {
    let cluster = Cluster::of(1).await;
    let mut jobs = cluster.jobs(0).await;
    let later: Vec<pb::Job> = (0..7).map(|n| in_an_hour(&format!("later-{n}"))).collect();
    let now = (0..2).map(|n| job(&format!("now-{n}")));
    let submit = pb::SubmitRequest { jobs: later.into_iter().chain(now).collect(), idempotency: None };
    jobs.submit(submit).await.expect("the jobs are accepted");

    let (mut seen, mut request) = (Vec::new(), list(pb::Queue::Waiting));
    let mut tokens = Vec::new();
    loop {
        let page = jobs.list_jobs(request.clone()).await.expect("the listing succeeds").into_inner();
        assert!(page.jobs.iter().all(|job| job.spec.as_ref().is_some_and(|spec| spec.payload.is_empty())));
        seen.extend(names(&page.jobs));
        tokens.push(page.next_page_token.clone());
        request.page_token = page.next_page_token;
        if request.page_token.is_empty() {
            break;
        }
    }
    let expected: Vec<String> = (0..7).map(|n| format!("later-{n}")).collect();
    assert_eq!((seen, tokens.len()), (expected, 3));

    let other = pb::ListJobsRequest { page_token: tokens[0].clone(), ..list(pb::Queue::Ready) };
    let rejected = jobs.list_jobs(other).await.expect_err("the token belongs to another queue");
    assert_eq!(RpcError::from(rejected).reason, Reason::PageTokenInvalid);
    let at = |seconds| Some(prost_types::Timestamp { seconds, nanos: 0 });
    let invalid = pb::ListJobsRequest {
        job_ids: vec!["42".into()],
        task_id: "x".repeat(257),
        due_time: Some(pb::TimeSpan { from_time: at(9), to_time: at(9) }),
        ..Default::default()
    };
    let error = RpcError::from(jobs.list_jobs(invalid).await.expect_err("three fields are invalid"));
    let fields: Vec<&str> = error.violations.iter().map(|violation| violation.field.as_ref()).collect();
    assert_eq!(fields, ["task_id", "job_ids", "due_time"]);

    let mut tracker = RawTracker::attach(cluster.channel(0).await, "trade", 1).await;
    assert_eq!(tracker.next_push().await.len(), 1);
    let executing = pb::ListJobsRequest { tasktracker: "w1".into(), ..list(pb::Queue::Executing) };
    let executing = jobs.list_jobs(executing).await.expect("the listing succeeds").into_inner();
    let run = executing.jobs[0].run.clone().expect("the job has a run");
    assert_eq!((names(&executing.jobs), run.attempts[0].tasktracker.as_str()), (vec!["now-0".into()], "w1"));
    let ms = |at: Option<prost_types::Timestamp>| at.map(|at| (at.seconds, at.nanos));
    assert!(ms(run.attempts[0].dispatch_time) <= ms(executing.read.and_then(|read| read.time)));
    let counts =
        jobs.count_jobs(pb::CountJobsRequest::default()).await.expect("the jobs are counted").into_inner();
    let total = counts.total.expect("there is a total");
    assert_eq!((total.waiting, total.ready, total.executing, total.submitted), (7, 1, 1, 9));
    assert_eq!(counts.groups.len(), 1);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_history_records_connections_and_a_group_in_use_cannot_be_deleted() {
    let cluster = Cluster::of(1).await;
    let mut nodes = NodeServiceClient::new(cluster.channel(0).await);
    let tracker = SdkTracker::of(&cluster);
    let events =
        |online| pb::ListNodeEventsRequest { online, node_group: "trade".into(), ..Default::default() };
    wait::until_async("the TaskTracker to connect", async || {
        !nodes
            .list_node_events(events(None))
            .await
            .expect("the listing succeeds")
            .into_inner()
            .events
            .is_empty()
    })
    .await;
    let delete = || pb::DeleteNodeGroupRequest { name: "trade".into(), ..Default::default() };
    let rejected = nodes.delete_node_group(delete()).await.expect_err("a TaskTracker is online");
    assert_eq!(RpcError::from(rejected).reason, Reason::GroupInUse);
    let groups =
        nodes.list_node_groups(pb::ListNodeGroupsRequest::default()).await.expect("the listing succeeds");
    let group = groups.into_inner().node_groups.remove(0);
    assert_eq!((group.name.as_str(), group.tasktrackers_online, group.slots), ("trade", 1, 16));

    tracker.wait_for_welcome().await;
    tracker.stop().await;
    wait::until_async("the TaskTracker to disconnect", async || {
        !nodes
            .list_node_events(events(Some(false)))
            .await
            .expect("the listing succeeds")
            .into_inner()
            .events
            .is_empty()
    })
    .await;
    let all = nodes.list_node_events(events(None)).await.expect("the listing succeeds").into_inner().events;
    let history: Vec<_> = all.iter().map(|event| (event.online, event.offline_reason())).collect();
    assert_eq!(history, [(false, pb::OfflineReason::Left), (true, pb::OfflineReason::Unspecified)]);
    assert!(all.iter().all(|event| event.identity == "w1" && event.id == all[0].id));
    nodes.delete_node_group(delete()).await.expect("the group is unused");
    let gone = nodes.delete_node_group(delete()).await.expect_err("the group no longer exists");
    assert_eq!(RpcError::from(gone).reason, Reason::GroupNotFound);
    cluster.stop().await;
}

/// The number of times that each job log entry was delivered, by task id, entry type and text.
type DeliveryCounts = BTreeMap<(String, i32, String), u32>;

fn count_deliveries(delivered: &mut DeliveryCounts, entries: &[pb::JobLogEntry]) {
    for entry in entries {
        *delivered.entry((entry.task_id.clone(), entry.r#type, entry.text.clone())).or_default() += 1;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn job_log_is_tailed_across_a_leader_change_and_searched() {
    let cluster = Cluster::of(3).await;
    let (tracker, client) = (SdkTracker::of(&cluster), client(&cluster).await);
    let before = client.submit(Double { number: 1 }).task_id("before").await.expect("the job is accepted");
    wait::within("the result", before.result::<u64>()).await.expect("the job succeeds");

    let filter = pb::LogFilter { node_group: "trade".into(), ..Default::default() };
    let mut tail = client.tail_logs(filter.clone(), "");
    let begun = wait::within("the first message", tail.next())
        .await
        .expect("the first message has the start position");
    assert!(begun.entries.is_empty() && !begun.token.is_empty() && !begun.gap);
    let mut delivered = DeliveryCounts::new();
    let ended = |delivered: &DeliveryCounts, task: &str| {
        delivered.keys().any(|(of, _, text)| of == task && text == "succeeded")
    };
    for n in 0..6 {
        if n == 3 {
            cluster.nodes[cluster.leader().await].shutdown().await;
        }
        let task = format!("t{n}");
        let job =
            client.submit(Double { number: n }).task_id(task.as_str()).await.expect("the job is accepted");
        wait::within("the result", job.result::<u64>()).await.expect("the job succeeds");
        wait::until_async("the job's last log entry", async || {
            let message = tail.next().await.expect("the stream continues");
            assert_eq!((message.missed, message.gap), (0, false));
            count_deliveries(&mut delivered, &message.entries);
            ended(&delivered, &task)
        })
        .await;
    }
    assert!(delivered.values().all(|times| *times == 1), "{delivered:#?}");
    assert!(
        !delivered.keys().any(|(task, ..)| task == "before"),
        "that job had finished before the tail began"
    );
    let types = [pb::JobLogType::Receive, pb::JobLogType::Sent, pb::JobLogType::Finished];
    for n in 0..6 {
        for line in types {
            let found =
                delivered.keys().any(|(task, of, _)| *task == format!("t{n}") && *of == i32::from(line));
            assert!(found, "{line:?} of t{n} is missing: {delivered:#?}");
        }
    }
    // A second reader that resumes from the same position gets the same entries, or is notified of a gap.
    let mut again = client.tail_logs(filter.clone(), begun.token);
    let (mut second, mut has_gap) = (DeliveryCounts::new(), false);
    wait::until_async("the last log entry or a gap", async || {
        let message = again.next().await.expect("the stream continues");
        has_gap |= message.gap;
        count_deliveries(&mut second, &message.entries);
        has_gap || ended(&second, "t5")
    })
    .await;
    assert!(has_gap || second == delivered, "{second:#?}");

    let mut request = pb::SearchLogsRequest {
        filter: Some(pb::LogFilter { types: vec![pb::JobLogType::Sent.into()], ..filter }),
        newest_first: true,
        page_size: 2,
        ..Default::default()
    };
    let mut found = Vec::new();
    loop {
        let page = client.search_logs(request.clone()).await.expect("the search succeeds");
        found.extend(page.entries.iter().map(|entry| entry.task_id.clone()));
        request.page_token = page.next_page_token;
        if request.page_token.is_empty() {
            break;
        }
    }
    assert_eq!(found, ["t5", "t4", "t3", "t2", "t1", "t0", "before"]);

    let with = async |text: &str| {
        let filter = Some(pb::LogFilter { text: text.into(), ..Default::default() });
        let request = pb::SearchLogsRequest { filter, ..Default::default() };
        client.search_logs(request).await.map(|page| page.entries)
    };
    let ended = with("SUCCeeded").await.expect("the search succeeds");
    assert!(ended.len() >= 7 && ended.iter().all(|entry| entry.text.contains("succeeded")), "{ended:#?}");
    assert_eq!(with("no such words").await.expect("the search succeeds"), []);
    let rejected = with(&"x".repeat(257)).await.expect_err("the search text is too long").to_string();
    assert!(rejected.contains("filter.text"), "{rejected}");
    tracker.stop().await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_job_log_filter_names_its_field() {
    let cluster = Cluster::of(1).await;
    let client = client(&cluster).await;
    let filter = pb::LogFilter { job_id: "42.0".into(), run_id: "42.0/1".into(), ..Default::default() };
    let mut tail = client.tail_logs(filter, "");
    let rejected = wait::within("the rejection", tail.next()).await;
    let error = rejected.expect_err("a job id and a run id exclude each other").to_string();
    assert!(error.contains("filter.run_id"), "{error}");
    let filter = pb::LogFilter::default();
    let error =
        client.tail_logs(filter, "nonsense").next().await.expect_err("the token is invalid").to_string();
    assert!(error.contains("is not a valid tail token"), "{error}");
    cluster.stop().await;
}
