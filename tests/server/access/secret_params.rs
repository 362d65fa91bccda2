//! Tests that secret parameters reach the TaskTracker on every execution and appear in no other response.

use raftsman::protocol::pb;
use raftsman::protocol::pb::cluster_service_client::ClusterServiceClient;
use raftsman::state_machine::ReadRows;
use raftsman_test_kit::wait;
use reqwest::{Method, StatusCode};
use serde_json::{Value, json};
use tonic::Request;

use crate::support::auth::{cluster_with_auth, create_token};
use crate::support::cluster::Cluster;
use crate::support::http_client::send_from_client_ip;

const SECRET: &str = "hunter2-9f1c";

async fn post(cluster: &Cluster, path: &str, token: &str, body: Value) -> Value {
    let (status, response) = send_from_client_ip(cluster, 0, (Method::POST, path), token, body).await;
    assert_eq!(status, StatusCode::OK, "{path}: {response}");
    assert!(!response.to_string().contains(SECRET) || path == "/v1/poll", "{path}: {response}");
    response
}

/// A TaskTracker that polls.
struct Worker<'a> {
    cluster: &'a Cluster,
    token: String,
    polls: u64,
}

impl Worker<'_> {
    fn identity(&self) -> Value {
        json!({ "node_group": "trade", "identity": "w1", "start_number": "7" })
    }

    async fn next_job(&mut self) -> Value {
        wait::until_async("a job", async || {
            self.polls += 1;
            let mut poll = self.identity();
            (poll["capacity"], poll["poll_number"]) = (1.into(), self.polls.into());
            let mut response = post(self.cluster, "/v1/poll", &self.token, poll).await;
            response["jobs"].as_array_mut().and_then(Vec::pop)
        })
        .await
    }

    /// Polls for the next job, completes it with `action`, and returns it.
    async fn run(&mut self, action: &str) -> Value {
        let job = self.next_job().await;
        let mut done = self.identity();
        done["results"] = json!([{ "execution": job["execution"], "action": action }]);
        post(self.cluster, "/v1/complete", &self.token, done).await;
        job
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn only_the_tasktracker_that_runs_a_job_receives_its_secrets() {
    let (cluster, admin) = cluster_with_auth(1).await;
    let worker = json!({ "name": "w1", "role": "TASKTRACKER", "node_groups": ["trade"] });
    let token = create_token(&cluster, &admin, worker).await;
    let mut worker = Worker { cluster: &cluster, token, polls: 0 };
    let job = json!({
        "task_id": "t1", "node_group": "trade", "kind": "k", "params": { "user": "ann" },
        "secret_params": { "password": SECRET }, "need_feedback": true, "submit_node_group": "shop",
        "repeat": { "interval": "20ms" }, "retry": { "retries_max": 3, "fixed": "1ms" },
    });
    let id = post(&cluster, "/v1/jobs", &admin, job).await["job_id"]
        .as_str()
        .expect("the response has a job id")
        .to_owned();
    let params = |job: &Value| job["params"].clone();
    let expected = json!({ "user": "ann", "password": SECRET });
    assert_eq!(params(&worker.run("EXECUTE_LATER").await), expected);
    assert_eq!(params(&worker.run("EXECUTE_SUCCESS").await), expected, "a retry, or the next run");
    let update = json!({ "job": { "priority": 5 }, "reason": "sooner" });
    post(&cluster, &format!("/v1/jobs/{id}/update"), &admin, update).await;
    for _ in 0..3 {
        assert_eq!(params(&worker.run("EXECUTE_SUCCESS").await), expected, "after an update");
    }

    // The job is cancelled, so that the request for its result does not wait.
    post(&cluster, &format!("/v1/jobs/{id}/cancel"), &admin, json!({})).await;
    let (_, described) =
        send_from_client_ip(&cluster, 0, (Method::GET, "/openapi.json"), &admin, Value::Null).await;
    let mut read = 0;
    for (path, calls) in described["paths"].as_object().expect("the document has paths") {
        // Streams are skipped. The job log is also read as a page, and the Raft log is checked below.
        if calls["get"]["responses"]["200"]["content"]["application/json"].is_null() {
            continue;
        }
        let path = path.replace("{job_id}", &id).replace("{number}", "0").replace("{task_id}", "t1");
        let path = path.replace("{node_group}", if path.contains("feedback") { "shop" } else { "trade" });
        let (status, response) =
            send_from_client_ip(&cluster, 0, (Method::GET, &path), &admin, Value::Null).await;
        assert!(!response.to_string().contains(SECRET), "{path}: {response}");
        read += usize::from(status.is_success());
    }
    assert!(read > 20, "only {read} responses were read");
    let mut client = ClusterServiceClient::new(cluster.channel(0).await);
    let mut request = Request::new(pb::ExportLogRequest::default());
    let bearer = format!("Bearer {admin}").parse().expect("the header is ASCII");
    request.metadata_mut().insert("authorization", bearer);
    let mut log = client.export_log(request).await.expect("an admin may export the log").into_inner();
    while let Some(record) =
        wait::within("the export", log.message()).await.expect("the stream ends without an error")
    {
        assert!(!format!("{record:?}").contains(SECRET), "{record:?}");
    }
    let row = cluster.nodes[0].with_state(|machine| {
        let id = id.parse().expect("the job id is valid");
        format!("{:?}", machine.tables().job(id).expect("the disk works"))
    });
    assert!(row.contains("password") && !row.contains(SECRET), "{row}");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn printed_secret_is_masked_with_and_without_a_session_and_after_a_rotation() {
    let (cluster, admin) = cluster_with_auth(1).await;
    let mut worker = Worker { cluster: &cluster, token: admin.clone(), polls: 0 };
    // Only the first start number has a session.
    for start in ["7", "8"] {
        let job = json!({ "task_id": start, "node_group": "trade", "kind": "k", "secret_params": { "key": SECRET } });
        post(&cluster, "/v1/jobs", &admin, job).await;
        let job = worker.next_job().await;
        let (execution, path) = (&job["execution"], format!("/v1/jobs/{}", job["job_id"].as_str().unwrap()));
        let rotation = json!({ "job": { "secret_params": { "key": "rotated" } } });
        post(&cluster, &format!("{path}/update"), &admin, rotation).await;
        let lines = json!({ "execution": execution, "lines": [{ "number": "1", "text": format!("+ login {SECRET}") }] });
        let mut result = json!({ "execution": execution, "action": "EXECUTE_FAILED", "error": format!("bad key {SECRET}") });
        result["lines"] = json!([{ "number": "2", "text": format!("+ logout {SECRET}") }]);
        for (call, field, value) in [("/v1/report", "logs", lines), ("/v1/complete", "results", result)] {
            let mut body = worker.identity();
            (body["start_number"], body[field]) = (start.into(), json!([value]));
            post(&cluster, call, &admin, body).await;
        }
        let (_, log) =
            send_from_client_ip(&cluster, 0, (Method::GET, &format!("{path}/logs")), &admin, Value::Null)
                .await;
        let log = log.to_string();
        assert!(log.contains("+ login ***") && log.contains("bad key ***") && !log.contains(SECRET), "{log}");
        assert!(log.contains("+ logout ***"), "{log}");
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn masked_input_reaches_only_a_worker_that_recognizes_it() {
    let (cluster, admin) = cluster_with_auth(1).await;
    let mut worker = Worker { cluster: &cluster, token: admin.clone(), polls: 0 };
    let steps = json!([{ "name": "login", "kind": "k" }, { "name": "use", "kind": "k", "after": ["login"] }]);
    let job =
        json!({ "task_id": "t1", "node_group": "trade", "secret_params": { "key": SECRET }, "steps": steps });
    post(&cluster, "/v1/jobs", &admin, job).await;
    let mut done = worker.identity();
    let execution = worker.next_job().await["execution"].take();
    done["results"] = json!([{ "execution": execution, "action": "EXECUTE_SUCCESS", "result": format!("app:{SECRET}@db") }]);
    post(&cluster, "/v1/complete", &admin, done).await;

    let execution = worker.next_job().await["execution"].take();
    let mut read = json!({ "node_group": "trade", "identity": "w1", "execution": execution });
    let (status, response) =
        send_from_client_ip(&cluster, 0, (Method::POST, "/v1/inputs"), &admin, read.clone()).await;
    assert_eq!(status, StatusCode::BAD_REQUEST, "{response}");
    assert!(response.to_string().contains("masked in the result of child 0 of step login"), "{response}");

    read["allow_masked"] = true.into();
    let response = post(&cluster, "/v1/inputs", &admin, read).await;
    assert_eq!(response["inputs"][0]["result"], "app:************@db\n[... secret masked ...]");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn viewers_see_no_secret_in_checkpoints_items_or_steps() {
    let (cluster, admin) = cluster_with_auth(1).await;
    let mut worker = Worker { cluster: &cluster, token: admin.clone(), polls: 0 };
    let steps =
        json!([{ "name": "list", "kind": "k" }, { "name": "copy", "kind": "k", "items_from": "list" }]);
    let job =
        json!({ "task_id": "t1", "node_group": "trade", "secret_params": { "key": SECRET }, "steps": steps });
    post(&cluster, "/v1/jobs", &admin, job).await;
    let job = worker.next_job().await;
    let call = async |path: &str, mut body: Value| {
        (body["node_group"], body["identity"]) = ("trade".into(), "w1".into());
        body["execution"] = job["execution"].clone();
        let (status, response) = send_from_client_ip(&cluster, 0, (Method::POST, path), &admin, body).await;
        (status, response.to_string())
    };

    // The preview of the long value ends inside the secret.
    let long = format!("{}{SECRET}{}", "x".repeat(1016), "x".repeat(5000));
    for (name, value) in [("login", SECRET), ("token", admin.as_str()), ("long", &long), ("plain", "page 7")]
    {
        let (status, response) =
            call("/v1/checkpoints/write", json!({ "name": name, "result": { "value": value } })).await;
        assert_eq!(status, StatusCode::OK, "{response}");
    }
    let (_, read) = call("/v1/checkpoints/read", json!({})).await;
    assert!(read.contains(SECRET) && read.contains(&admin), "the job gets its values unchanged: {read}");
    for query in ["", "?name=login", "?name=token", "?name=long"] {
        let path = format!("/v1/jobs/{}/checkpoints{query}", job["job_id"].as_str().unwrap());
        let (_, listed) = send_from_client_ip(&cluster, 0, (Method::GET, &path), &admin, Value::Null).await;
        let listed = listed.to_string();
        assert!(
            listed.contains("secret masked") && listed.contains("page 7") == query.is_empty(),
            "{listed}"
        );
        assert!(!listed.contains("hunter2") && !listed.contains(&admin), "{listed}");
    }

    for body in [
        json!({ "items": [{ "payload": "a" }, { "payload": { "key": SECRET } }] }),
        json!({ "items": [{ "payload": "a", "key": SECRET }] }),
        json!({ "items": [{ "payload": admin }] }),
        json!({ "steps": [{ "name": "next", "kind": "k", "payload": SECRET }] }),
        json!({ "steps": [{ "name": "next", "kind": "k", "params": { "copy": SECRET } }] }),
    ] {
        let (status, response) = call("/v1/emit", body).await;
        assert_eq!(status, StatusCode::BAD_REQUEST, "{response}");
        assert!(response.contains("contains a secret param") && !response.contains(SECRET), "{response}");
    }
    let (status, response) = call("/v1/emit", json!({ "items": [{ "payload": "a" }] })).await;
    assert_eq!(status, StatusCode::OK, "{response}");
    cluster.stop().await;
}
