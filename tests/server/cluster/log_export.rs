//! Tests that every node exports the same applied log entries, replies and digests.

use raftsman::protocol::pb;
use raftsman::protocol::pb::cluster_service_client::ClusterServiceClient;
use raftsman_test_kit::wait;
use serde_json::Value;
use tonic::Streaming;
use tonic::transport::Channel;

use crate::support::cluster::Cluster;
use crate::support::raw_grpc::job;

async fn export(
    cluster: &Cluster,
    node: usize,
    from_index: u64,
    follow: bool,
) -> Streaming<pb::ExportLogResponse> {
    let mut client = ClusterServiceClient::new(cluster.channel(node).await);
    let request = pb::ExportLogRequest { from_index, follow };
    client.export_log(request).await.expect("the call succeeds").into_inner()
}

async fn read_through(
    records: &mut Streaming<pb::ExportLogResponse>,
    index: u64,
) -> Vec<pb::ExportLogResponse> {
    let mut read = Vec::new();
    loop {
        let record = wait::within("a log entry", records.message())
            .await
            .expect("the stream is open")
            .expect("the stream continues");
        let index_read = record.index;
        read.push(record);
        if index_read >= index {
            return read;
        }
    }
}

async fn submit(
    jobs: &mut raftsman::protocol::pb::job_service_client::JobServiceClient<Channel>,
    task: &str,
) -> u64 {
    let idempotency = Some(pb::Idempotency { request_id: format!("r-{task}"), ..Default::default() });
    let request = pb::SubmitRequest { jobs: vec![job(task)], idempotency };
    let response = jobs.submit(request).await.expect("the job is accepted").into_inner();
    response.committed.expect("the request is committed").log_index
}

fn json(text: &str) -> Value {
    serde_json::from_str(text).expect("the JSON is valid")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_nodes_export_the_same_entries_replies_and_digests() {
    let cluster = Cluster::of(3).await;
    let mut tails = Vec::new();
    for node in 0..3 {
        tails.push(export(&cluster, node, 0, true).await);
    }
    let mut jobs = cluster.jobs(0).await;
    let first = submit(&mut jobs, "t1").await;
    let repeated = submit(&mut jobs, "t1").await;
    let mut read = Vec::new();
    for tail in &mut tails {
        read.push(read_through(tail, repeated).await);
    }
    let indexes: Vec<u64> = read[0].iter().map(|record| record.index).collect();
    assert_eq!(indexes, (0..=repeated).collect::<Vec<_>>(), "no entry is missing");
    // Entries that were applied before the export began have no reply or digest. The submits came later.
    let since_submit = |records: &[pb::ExportLogResponse]| -> Vec<_> {
        records.iter().filter(|record| record.index >= first).cloned().collect()
    };
    assert_eq!(since_submit(&read[0]), since_submit(&read[1]));
    assert_eq!(since_submit(&read[0]), since_submit(&read[2]));
    let submits: Vec<_> = since_submit(&read[0])
        .iter()
        .flat_map(|record| &record.commands)
        .filter(|applied| applied.command_json.contains("submit"))
        .map(|applied| (json(&applied.command_json), json(&applied.reply_json)))
        .collect();
    assert_eq!(submits.len(), 2, "the retry is a separate command in the log");
    assert_eq!(submits[0].0["submit"]["request"]["id"], "r-t1");
    assert_eq!(submits[0].0["submit"]["jobs"][0]["payload"]["bytes"], 2);
    assert_eq!(submits[0].1["submitted"][0]["accepted"].as_str().map(|id| id.contains('.')), Some(true));
    assert_eq!(submits[0].1, submits[1].1, "the retry gets the original reply");
    assert_eq!(since_submit(&read[0])[0].digest.len(), 16);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn export_without_follow_returns_past_entries_and_ends() {
    let cluster = Cluster::of(1).await;
    let mut jobs = cluster.jobs(0).await;
    let first = submit(&mut jobs, "t1").await;
    let mut old = export(&cluster, 0, first, false).await;
    let record = wait::within("the export", old.message())
        .await
        .expect("the stream is open")
        .expect("the log has the entry");
    assert_eq!((record.index, record.digest.as_str()), (first, ""));
    let submit = &record.commands[0];
    assert_eq!(
        (json(&submit.command_json)["submit"]["jobs"][0]["task_id"].as_str(), &*submit.reply_json),
        (Some("t1"), "")
    );
    while wait::within("the export", old.message()).await.expect("the stream is open").is_some() {}
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn digests_match_at_the_same_index_and_a_rejection_has_a_log_index() {
    let cluster = Cluster::of(3).await;
    let mut jobs = cluster.jobs(0).await;
    submit(&mut jobs, "t1").await;
    let named = pb::Idempotency { request_id: "r-t1".into(), ..Default::default() };
    let target = Some(pb::cancel_request::Target::JobId("1.0".into()));
    let rejected =
        jobs.cancel(pb::CancelRequest { target, idempotency: Some(named), reason: String::new() }).await;
    let rejected = rejected.expect_err("a submit has used the request id");
    let log_index = rejected
        .metadata()
        .get(raftsman::protocol::LOG_INDEX_TRAILER)
        .expect("the state machine rejected the command");
    let at_least_index: u64 = log_index.to_str().expect("a number").parse().expect("a number");
    // The nodes write statistics at every full minute, so an entry may change the tables between two calls.
    let seen = wait::until_async("all nodes to report the same index", async || {
        let (mut indexes, mut seen) = (Vec::new(), Vec::new());
        for node in 0..3 {
            let mut client = ClusterServiceClient::new(cluster.channel(node).await);
            let response =
                client.digest(pb::DigestRequest { at_least_index }).await.expect("the entry is applied");
            let response = response.into_inner();
            assert!(response.index >= at_least_index);
            indexes.push(response.index);
            seen.push(response.digest);
        }
        indexes.iter().all(|index| *index == indexes[0]).then_some(seen)
    })
    .await;
    assert_eq!(seen, vec![seen[0].clone(); 3]);
    cluster.stop().await;
}
