//! Tests that a bulk operation is applied exactly once to each selected job, even if the leader changes.

use futures_util::future::join_all;
use raftsman::protocol::pb::selection_service_client::SelectionServiceClient;
use raftsman::protocol::pb::{self, Idempotency, JobAct};
use raftsman::protocol::{Reason, RpcError};
use tonic::transport::Channel;

use crate::jobs::job;
use crate::support::cluster::Cluster;

type Selections = SelectionServiceClient<Channel>;

async fn selections(cluster: &Cluster, node: usize) -> Selections {
    SelectionServiceClient::new(cluster.channel(node).await)
}

/// Jobs that rest for now, each known by its number.
async fn submit(cluster: &Cluster, count: usize) -> Vec<String> {
    let cron = pb::CronSchedule { expression: "0 0 0 1 1 ?".into(), ..pb::CronSchedule::default() };
    let resting =
        |n| pb::Job { schedule: Some(pb::job::Schedule::Cron(cron.clone())), ..job(&format!("t{n}")) };
    let request = pb::SubmitRequest { jobs: (0..count).map(resting).collect(), idempotency: None };
    let answer = cluster.jobs(0).await.submit(request).await.expect("it is answered").into_inner();
    answer.results.into_iter().map(|result| result.job_id).collect()
}

async fn select(client: &mut Selections, filter: pb::ListJobsRequest) -> Vec<String> {
    let request = pb::SelectJobsRequest { filter: Some(filter) };
    let answer = client.select_jobs(request).await.expect("it is answered").into_inner();
    assert!(!answer.more);
    answer.ids
}

fn step(act: JobAct, ids: &[String], name: &str) -> pb::ActOnJobsRequest {
    let idempotency = Some(Idempotency { request_id: name.into(), ..Idempotency::default() });
    pb::ActOnJobsRequest { act: act.into(), ids: ids.to_vec(), idempotency, ..Default::default() }
}

fn of(group: &str) -> pb::ListJobsRequest {
    pb::ListJobsRequest { node_group: group.into(), ..Default::default() }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_of_many_is_done_once_though_the_leader_dies_among_them() {
    let cluster = Cluster::of(3).await;
    let jobs = submit(&cluster, 2_500).await;
    let leader = cluster.leader().await;
    let (asked, other) = ((leader + 1) % 3, (leader + 2) % 3);
    let taken = select(&mut selections(&cluster, asked).await, of("trade")).await;
    assert_eq!(taken, jobs);

    let steps: Vec<_> = taken.chunks(500).enumerate().collect();
    let steps = steps.iter().map(|(n, ids)| step(JobAct::Trigger, ids, &format!("s{n}")));
    let steps: Vec<pb::ActOnJobsRequest> = steps.collect();
    let client = selections(&cluster, asked).await;
    let under_way = join_all(steps.iter().map(|step| {
        let (mut client, step) = (client.clone(), step.clone());
        async move { client.act_on_jobs(step).await }
    }));
    let (answers, ()) = tokio::join!(under_way, cluster.nodes[leader].shutdown());
    let done = |answer: Result<tonic::Response<pb::ActOnJobsResponse>, tonic::Status>| {
        let answer = answer.expect("a change of the leader is a delay").into_inner();
        (answer.done, answer.refused)
    };
    for answer in answers {
        assert_eq!(done(answer), (500, Vec::new()));
    }
    // Whoever did not hear the answer asks again, elsewhere.
    let mut there = selections(&cluster, other).await;
    for step in steps {
        assert_eq!(done(there.act_on_jobs(step).await), (500, Vec::new()));
    }
    let ready = pb::ListJobsRequest { queue: pb::Queue::Ready.into(), ..of("trade") };
    let runs = select(&mut there, ready).await;
    assert_eq!(runs.len(), jobs.len(), "each was triggered once");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_is_refused_is_named_and_holds_up_nothing() {
    let cluster = Cluster::of(1).await;
    let mut client = selections(&cluster, 0).await;
    let jobs = submit(&cluster, 4).await;
    let mut act = async |act, ids: &[String], name: &str| client.act_on_jobs(step(act, ids, name)).await;
    act(JobAct::Cancel, &jobs[1..2], "first").await.expect("it is done");
    let unknown = "999999.0".to_owned();
    let ids = [&jobs[..], std::slice::from_ref(&unknown)].concat();
    let answer = act(JobAct::Suspend, &ids, "second").await.expect("it is done").into_inner();
    let told: Vec<_> =
        answer.refused.iter().map(|one| (&one.id, &one.outcome[..], &one.message[..])).collect();
    assert_eq!(answer.done, 3);
    let expected = [
        (&jobs[1], "ALREADY_FINISHED", "had already finished"),
        (&unknown, "NOT_FOUND", "does not exist or has expired"),
    ];
    assert_eq!(told, expected);

    let wrong = async |answer: Result<tonic::Response<pb::ActOnJobsResponse>, tonic::Status>| {
        RpcError::from(answer.expect_err("it is wrong"))
    };
    let mismatch = wrong(act(JobAct::Resume, &ids, "second").await).await;
    assert_eq!(mismatch.reason, Reason::IdempotencyMismatch);
    let run = vec![format!("{}/0", jobs[0])];
    for (act_wanted, ids, problem) in [
        (JobAct::Unspecified, &jobs, "act: is missing"),
        (JobAct::Cancel, &run, "which is not the id of a job"),
        (JobAct::Terminate, &jobs, "which is not the id of a run"),
        (JobAct::Cancel, &vec![jobs[0].clone(); 1_001], "1001 ids; at most 1000"),
    ] {
        let fault = wrong(act(act_wanted, ids, "third").await).await;
        assert_eq!(fault.reason, Reason::InvalidArgument);
        assert!(fault.message.contains(problem), "{}", fault.message);
    }
    cluster.stop().await;
}
