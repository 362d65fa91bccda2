//! Tests that secret parameters reach the TaskTracker on every execution and appear in no other response.

use raftsman::protocol::pb;
use raftsman::protocol::pb::cluster_service_client::ClusterServiceClient;
use reqwest::{Method, StatusCode};
use serde_json::{Value, json};
use tonic::Request;

use crate::access_control::{closed, token};
use crate::audit::ask;
use crate::support::cluster::Cluster;

const SECRET: &str = "hunter2-9f1c";

async fn post(cluster: &Cluster, path: &str, token: &str, body: Value) -> Value {
    let (status, told) = ask(cluster, 0, (Method::POST, path), token, body).await;
    assert_eq!(status, StatusCode::OK, "{path}: {told}");
    assert!(!told.to_string().contains(SECRET) || path == "/v1/poll", "{path}: {told}");
    told
}

/// A TaskTracker that polls.
struct Worker<'a> {
    cluster: &'a Cluster,
    token: String,
    polls: u64,
}

impl Worker<'_> {
    fn is(&self) -> Value {
        json!({ "node_group": "trade", "identity": "w1", "start_number": "7" })
    }

    /// The next job, which ends as `action` says.
    async fn run(&mut self, action: &str) -> Value {
        loop {
            self.polls += 1;
            let mut poll = self.is();
            (poll["capacity"], poll["poll_number"]) = (1.into(), self.polls.into());
            let mut answer = post(self.cluster, "/v1/poll", &self.token, poll).await;
            let Some(job) = answer["jobs"].as_array_mut().and_then(Vec::pop) else { continue };
            let mut done = self.is();
            done["results"] = json!([{ "execution": job["execution"], "action": action }]);
            post(self.cluster, "/v1/complete", &self.token, done).await;
            return job;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_whoever_runs_a_job_is_told_its_secrets() {
    let (cluster, admin) = closed(1).await;
    let worker = json!({ "name": "w1", "role": "TASKTRACKER", "node_groups": ["trade"] });
    let token = token(&cluster, &admin, worker).await;
    let mut worker = Worker { cluster: &cluster, token, polls: 0 };
    let job = json!({
        "task_id": "t1", "node_group": "trade", "kind": "k", "params": { "user": "ann" },
        "secret_params": { "password": SECRET }, "need_feedback": true, "submit_node_group": "shop",
        "repeat": { "interval": "20ms" }, "retry": { "retries_max": 3, "fixed": "1ms" },
    });
    let id = post(&cluster, "/v1/jobs", &admin, job).await["job_id"].as_str().expect("it has one").to_owned();
    let told = |job: &Value| job["params"].clone();
    let wanted = json!({ "user": "ann", "password": SECRET });
    assert_eq!(told(&worker.run("EXECUTE_LATER").await), wanted);
    assert_eq!(told(&worker.run("EXECUTE_SUCCESS").await), wanted, "a retry, or the next run");
    let update = json!({ "job": { "priority": 5 }, "reason": "sooner" });
    post(&cluster, &format!("/v1/jobs/{id}/update"), &admin, update).await;
    for _ in 0..3 {
        assert_eq!(told(&worker.run("EXECUTE_SUCCESS").await), wanted, "after an update");
    }

    // What has ended has its result.
    post(&cluster, &format!("/v1/jobs/{id}/cancel"), &admin, json!({})).await;
    let (_, described) = ask(&cluster, 0, (Method::GET, "/openapi.json"), &admin, Value::Null).await;
    let mut read = 0;
    for (path, calls) in described["paths"].as_object().expect("it has some") {
        // What goes on without an end is the log of jobs, which is read as a page too, and that of the cluster: see below.
        if calls["get"]["responses"]["200"]["content"]["application/json"].is_null() {
            continue;
        }
        let path = path.replace("{job_id}", &id).replace("{number}", "0").replace("{task_id}", "t1");
        let path = path.replace("{node_group}", if path.contains("feedback") { "shop" } else { "trade" });
        let (status, told) = ask(&cluster, 0, (Method::GET, &path), &admin, Value::Null).await;
        assert!(!told.to_string().contains(SECRET), "{path}: {told}");
        read += usize::from(status.is_success());
    }
    assert!(read > 20, "only {read} answers were read");
    let mut client = ClusterServiceClient::new(cluster.channel(0).await);
    let mut request = Request::new(pb::ExportLogRequest::default());
    let bearer = format!("Bearer {admin}").parse().expect("it is ASCII");
    request.metadata_mut().insert("authorization", bearer);
    let mut log = client.export_log(request).await.expect("an admin may").into_inner();
    while let Some(record) = log.message().await.expect("it ends well") {
        assert!(!format!("{record:?}").contains(SECRET), "{record:?}");
    }
    let row = cluster.nodes[0].with_state(|machine| {
        let id = id.parse().expect("it is one");
        format!("{:?}", machine.tables().job_row(id).expect("the disk works"))
    });
    assert!(row.contains("password") && !row.contains(SECRET), "{row}");
    cluster.stop().await;
}
