//! Tests failure handlers against a real node, with a polling worker and with the Rust SDK.

use raftsman::{JobContext, JobError, JobResult, Payload, RunFailure, RunFailureCause, TaskTracker};
use raftsman_test_kit::wait;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::support::child_process::Server;
use crate::support::cluster::Cluster;
use crate::support::raw_http::{get, post};
use crate::support::receivers::Inbox;
use crate::support::sdk::{addresses, client};

#[derive(Serialize, Deserialize)]
struct Upload {
    row: u64,
}

impl Payload for Upload {
    const KIND: &'static str = "upload";
    const SECRET_PAYLOAD: bool = true;
    const HAS_FAILURE_HANDLER: bool = true;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn typed_handler_gets_the_secret_payload_and_the_failure() {
    let cluster = Cluster::of(1).await;
    let (client, handled) = (client(&cluster).await, Inbox::<(u64, RunFailure)>::new());
    let (inbox, (stop, stopped)) = (handled.clone(), tokio::sync::oneshot::channel::<()>());
    let tracker = TaskTracker::builder("media")
        .addresses(addresses(&cluster))
        .register(async |_: JobContext, _: Upload| -> JobResult { Err(JobError::fail("no codec")) })
        .register_failure_handler(move |_, upload: Upload, failure| {
            inbox.add((upload.row, failure));
            async { Ok(()) }
        });
    let tracker = tokio::spawn(tracker.run_until(async move { _ = stopped.await }));
    let job = client.submit(Upload { row: 17 }).node_group("media").await.expect("the job is accepted");
    let (row, failure) = handled.wait_for("the handler", |_| true).await;
    assert_eq!((row, failure.cause(), failure.error.as_str()), (17, RunFailureCause::Failed, "no codec"));
    let run = client.get(job.id()).await.expect("the job is retained").run.expect("the job has a run");
    let handler = client.get(run.failure_handler_job_id.as_str()).await.expect("the handler exists");
    assert_eq!((handler.failure, handler.spec.map(|spec| spec.payload.len())), (Some(failure), Some(0)));

    let direct = client.submit_raw("upload.failed", r#"{"row":18}"#).content_type("application/json");
    let direct = direct.node_group("media").await.expect("the job is accepted");
    let error = wait::within("the result", direct.result::<()>()).await.expect_err("it is no handler");
    assert!(error.to_string().contains("submitted directly"), "{error}");
    drop(stop);
    tracker.await.expect("the task does not panic").expect("the TaskTracker stops");
    cluster.stop().await;
}

#[tokio::test]
async fn polling_worker_that_names_the_kind_gets_the_handler_of_a_missed_deadline() {
    let server = Server::start(&[]).await;
    let job = json!({
        "task_id": "upload-17", "node_group": "media", "kind": "upload", "payload": {"row": 17},
        "start_deadline": "0.05s", "failure_handler": "upload.failed",
    });
    post(server.address, "/v1/jobs", &job).await;
    let poll = |identity: &str, kinds: Value| {
        json!({
            "node_group": "media", "identity": identity, "start_number": "7", "failure_handler_kinds": kinds,
        })
    };
    let handler = wait::until_async("the handler", async || {
        let jobs = get(server.address, "/v1/jobs?kind=upload.failed").await.json();
        jobs["jobs"].get(0).cloned()
    })
    .await;
    let path = format!("/v1/jobs/{}", handler["job_id"].as_str().expect("an id"));
    wait::until_async("the explanation", async || {
        let response = post(server.address, "/v1/poll", &poll("any", json!([]))).await.json();
        assert!(response["jobs"].get(0).is_none(), "{response}");
        get(server.address, &path).await.json().to_string().contains("names kind upload.failed")
    })
    .await;
    let push = wait::until_async("the push", async || {
        post(server.address, "/v1/poll", &poll("own", json!(["upload.failed"]))).await.json()["jobs"]
            .get(0)
            .cloned()
    })
    .await;
    let failure = &push["failure"];
    assert_eq!(
        (&failure["cause"], &failure["task_id"]),
        (&json!("START_DEADLINE"), &json!("upload-17")),
        "{push}"
    );
    assert_eq!((&push["retries_left"], failure), (&json!(20), &handler["failure"]));
}
