//! Tests the HTTP API the way curl, scripts and browsers use it.

use std::net::SocketAddr;

use raftsman_test_kit::wait;
use serde_json::{Value, json};

use crate::support::cluster::Cluster;
use crate::support::raw_grpc::RawTracker;
use crate::support::raw_http::{HttpResponse, JSON, get, job, post, send};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn job_lifecycle_works_over_http_at_any_node() {
    let cluster = Cluster::of(3).await;
    let leader = cluster.leader().await;
    let at = |node: usize| cluster.nodes[(leader + node) % 3].client_addr();
    let mut tracker = RawTracker::attach(cluster.channel(leader).await, "trade", 4).await;

    let hint = format!("x-raftsman-leader: {}\r\n", at(0));
    assert!(format!("{}\r\n", get(at(1), "/v1/jobs").await.head).contains(&hint));
    for (node, path) in [(0, "/v1/jobs"), (1, "/v1/unknown")] {
        assert!(!get(at(node), path).await.head.contains("x-raftsman-leader"), "{path}");
    }

    let text = r#"{"task_id": "a/b 订单", "node_group": "trade", "kind": "echo", "payload": {"order": 4200001234202312251234567890}}"#;
    let key = format!("{JSON}idempotency-key: k1\r\n");
    let submitted = send(at(1), "POST /v1/jobs", &key, text.as_bytes()).await;
    assert_eq!(
        (submitted.status, &submitted.json()["outcome"]),
        (200, &json!("ACCEPTED")),
        "{}",
        submitted.body
    );
    let again = send(at(2), "POST /v1/jobs", &key, text.as_bytes()).await.json();
    assert_eq!(
        (&again["job_id"], &again["committed"]["replayed"]),
        (&submitted.json()["job_id"], &json!(true))
    );
    let other = send(at(2), "POST /v1/jobs", &key, job("t2").to_string().as_bytes()).await;
    assert_eq!(other.reason(), (409, "IDEMPOTENCY_MISMATCH".into()));

    let pushed = tracker.next_push().await.remove(0);
    assert_eq!(&pushed.payload[..], br#"{"order": 4200001234202312251234567890}"#);
    let waits =
        tokio::spawn(get_owned(at(2), "/v1/groups/trade/tasks/a%2Fb%20%E8%AE%A2%E5%8D%95?wait=30s".into()));
    tracker.complete(pushed.execution, b"<script>alert(1)</script>").await;
    let ended = waits.await.expect("the job ends");
    assert!(
        ended.head.contains("content-type: application/json") && ended.head.contains("nosniff"),
        "{}",
        ended.head
    );
    let ended = ended.json();
    let job = &ended["job"];
    assert_eq!((&job["state"], &job["job_type"]), (&json!("SUCCEEDED"), &json!("REAL_TIME")));
    assert_eq!(job["run"]["result"], "<script>alert(1)</script>");
    assert_eq!(job["run"]["attempts"][0]["execution"], pushed.execution.to_string());
    let id = job["job_id"].as_str().expect("an id");
    let run = get(at(1), &format!("/v1/jobs/{id}/runs/0")).await.json();
    assert_eq!(
        (&run["run"]["run_id"], &run["run"]["state"]),
        (&json!(format!("{id}/0")), &json!("SUCCEEDED"))
    );
    assert_eq!(get(at(0), &format!("/v1/jobs/{id}/runs/9")).await.reason(), (404, "RUN_NOT_FOUND".into()));
    cluster.stop().await;
}

async fn get_owned(address: SocketAddr, path: String) -> HttpResponse {
    get(address, &path).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn jobs_are_paginated_and_managed_over_http() {
    let cluster = Cluster::of(1).await;
    let address = cluster.nodes[0].client_addr();
    let jobs: Vec<Value> = (0..5).map(|number| job(&format!("t{number}"))).collect();
    let batch = post(address, "/v1/jobs/batch", &json!({ "jobs": jobs })).await.json();
    assert_eq!(batch["results"].as_array().map(Vec::len), Some(5), "{batch}");
    let (mut seen, mut token) = (Vec::new(), String::new());
    loop {
        let path =
            format!("/v1/jobs?node_group=trade&states=READY&states=WAITING&page_size=2&page_token={token}");
        let page = get(address, &path).await.json();
        let jobs = page["jobs"].as_array().expect("a page has jobs");
        seen.extend(jobs.iter().map(|job| job["spec"]["task_id"].as_str().expect("a name").to_owned()));
        token = page["next_page_token"].as_str().unwrap_or_default().to_owned();
        if token.is_empty() {
            break;
        }
    }
    assert_eq!(seen, ["t0", "t1", "t2", "t3", "t4"]);
    let id = batch["results"][0]["job_id"].as_str().expect("an id");
    let update = json!({ "job": { "priority": 3 }, "update_mask": "priority", "expected_revision": 1 });
    let updated =
        send(address, &format!("PATCH /v1/jobs/{id}"), JSON, update.to_string().as_bytes()).await.json();
    assert_eq!((&updated["outcome"], &updated["revision"]), (&json!("UPDATED"), &json!(2)));
    let path = |action: &str| format!("/v1/jobs/{id}/{action}");
    assert_eq!(
        post(address, &path("suspend"), &json!({ "reason": "lunch" })).await.json()["outcome"],
        "SUSPENDED"
    );
    assert_eq!(
        send(address, &format!("POST {}", path("resume")), "", b"").await.json()["outcome"],
        "RESUMED"
    );
    assert_eq!(
        post(address, "/v1/groups/trade/tasks/t0/cancel", &json!({})).await.json()["outcome"],
        "CANCELLED"
    );
    let deleted = send(address, &format!("DELETE /v1/jobs/{id}?reason=done"), "", b"").await.json();
    assert_eq!(deleted["outcome"], "DELETED");
    assert_eq!(get(address, &format!("/v1/jobs/{id}")).await.reason(), (404, "JOB_NOT_FOUND".into()));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_requests_get_json_errors() {
    let cluster = Cluster::of(1).await;
    let address = cluster.nodes[0].client_addr();
    assert_eq!(get(address, "/v1/job").await.reason(), (404, "PATH_UNKNOWN".into()));
    let method = send(address, "PUT /v1/jobs", JSON, b"{}").await;
    assert_eq!(method.reason(), (405, "METHOD_NOT_ALLOWED".into()));
    assert!(method.head.contains("allow: get, post"), "{}", method.head);
    for kind in ["", "content-type: text/plain\r\n", "content-type: application/x-www-form-urlencoded\r\n"] {
        let rejected = send(address, "POST /v1/jobs", kind, job("t1").to_string().as_bytes()).await;
        assert_eq!(rejected.reason(), (415, "MEDIA_TYPE_UNSUPPORTED".into()));
    }
    let large = send(address, "POST /v1/jobs", JSON, &vec![b' '; 13 << 20]).await;
    assert_eq!(large.reason(), (413, "REQUEST_TOO_LARGE".into()));
    let invalid =
        post(address, "/v1/jobs", &json!({ "task_id": "t1", "priorty": 5, "run_timeout": "10" })).await;
    let violations = &invalid.json()["error"]["details"][1]["field_violations"];
    assert_eq!(
        (&violations[0]["field"], &violations[1]["field"]),
        (&json!("priorty"), &json!("run_timeout"))
    );
    let invalid = post(address, "/v1/jobs", &json!({ "task_id": "t1", "node_group": "trade" })).await;
    assert_eq!(invalid.reason(), (400, "INVALID_ARGUMENT".into()));
    assert!(invalid.head.contains("x-raftsman-outcome: not-applied"), "{}", invalid.head);
    assert_eq!(get(address, "/v1/jobs?pages=5").await.reason(), (400, "INVALID_ARGUMENT".into()));
    let foreign = format!("{JSON}origin: https://evil.example\r\naccept-language: en\r\n");
    assert_eq!(send(address, "POST /v1/jobs", &foreign, job("t1").to_string().as_bytes()).await.status, 403);
    assert_eq!(get(address, "/v1/jobs").await.json()["jobs"], json!([]));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn update_without_a_mask_changes_the_fields_that_are_present() {
    let cluster = Cluster::of(1).await;
    let address = cluster.nodes[0].client_addr();
    let cron = json!({ "expression": "0 0 2 * * ?", "time_zone": "Asia/Shanghai" });
    let retry = json!({ "retries_max": 5, "fixed": "7s" });
    let mut job = job("nightly");
    job.as_object_mut().expect("the value is an object").extend([
        ("cron".to_owned(), cron),
        ("retry".to_owned(), retry),
        ("run_timeout".to_owned(), json!("1m")),
    ]);
    post(address, "/v1/jobs", &job).await;
    let path = "/v1/groups/trade/tasks/nightly";
    let changes = json!({ "job": {
        "priority": 3, "cron": { "expression": "0 0 3 * * ?" }, "retry": { "retries_max": 2 }, "run_timeout": null,
        "payload_base64": "aGk=",
    } });
    let updated = send(address, &format!("PATCH {path}"), JSON, changes.to_string().as_bytes()).await;
    assert_eq!(updated.json()["outcome"], "UPDATED", "{}", updated.body);
    let spec = &get(address, path).await.json()["job"]["spec"];
    assert_eq!(
        (&spec["priority"], &spec["payload"], &spec["run_timeout"]),
        (&json!(3), &json!("hi"), &Value::Null)
    );
    assert_eq!(
        (&spec["cron"]["expression"], &spec["cron"]["time_zone"]),
        (&json!("0 0 3 * * ?"), &json!("Asia/Shanghai"))
    );
    assert_eq!((&spec["retry"]["retries_max"], &spec["retry"]["fixed"]), (&json!(2), &json!("7s")));
    let nothing = send(address, &format!("PATCH {path}"), JSON, br#"{"job":{}}"#).await;
    assert_eq!(nothing.reason(), (400, "INVALID_ARGUMENT".into()));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_tasktracker_and_a_jobclient_need_nothing_but_json() {
    let cluster = Cluster::of(1).await;
    let address = cluster.nodes[0].client_addr();
    let mut reporting = job("t1");
    (reporting["need_feedback"], reporting["submit_node_group"]) = (json!(true), json!("shop"));
    post(address, "/v1/jobs", &reporting).await;
    let mut poll = json!({ "node_group": "trade", "identity": "w1", "start_number": "7" });
    let pushed = wait::until_async("a job", async || {
        post(address, "/v1/poll", &poll).await.json()["jobs"].get(0).cloned()
    })
    .await;
    assert_eq!((&pushed["task_id"], &pushed["payload"]), (&json!("t1"), &json!({ "order": 7 })));
    let result = json!({ "tracking": 17 });
    let done = json!({ "execution": pushed["execution"], "action": "EXECUTE_SUCCESS", "result": result });
    poll["results"] = json!([done]);
    let completed = post(address, "/v1/complete", &poll).await.json();
    assert_eq!(completed["answers"][0]["outcome"], "ACCEPTED", "{completed}");
    let ended = get(address, "/v1/groups/trade/tasks/t1").await.json();
    assert_eq!((&ended["job"]["state"], &ended["job"]["run"]["result"]), (&json!("SUCCEEDED"), &result));
    let mut feedback_poll = json!({ "node_group": "shop", "identity": "c1", "start_number": "8" });
    let feedback = wait::until_async("feedback", async || {
        post(address, "/v1/poll-feedback", &feedback_poll).await.json()["feedback"].get(0).cloned()
    })
    .await;
    let expected = (&pushed["run_id"], &json!(true), &result, &json!(1));
    assert_eq!(
        (&feedback["run_id"], &feedback["success"], &feedback["result"], &feedback["attempt"]),
        expected
    );
    feedback_poll["heard"] = json!([feedback["run_id"]]);
    assert_eq!(post(address, "/v1/poll-feedback", &feedback_poll).await.json()["feedback"], json!([]));
    cluster.stop().await;
}
