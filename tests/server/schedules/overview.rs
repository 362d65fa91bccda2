//! Tests the overview of periodic jobs, the search for jobs, and triggers with overrides.

use raftsman_test_kit::wait;
use serde_json::{Value, json};

use super::fixture::{column, job, start, task};
use crate::support::dynamic_client::DynamicClient;

/// Triggers a job, runs it on a new TaskTracker, and returns the job as that TaskTracker received it.
async fn run(api: &DynamicClient, trigger: Value, action: &str) -> Value {
    let identity = api.ok("Trigger", trigger).await["committed"]["log_index"].to_string();
    let tasktracker = |field: &str, value: Value| json!({ "node_group": "trade", "identity": identity, "start_number": "7", field: value });
    let push = api.ok("Poll", tasktracker("kinds", json!(["k"]))).await["jobs"][0].take();
    let result = json!({ "execution": push["execution"], "action": action, "error": "disk full" });
    api.ok("Complete", tasktracker("results", json!([result]))).await;
    api.ok("Poll", tasktracker("leave", json!(true))).await;
    push
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn overrides_reach_the_tasktracker_for_one_run() {
    let (cluster, api) = start().await;
    let params = json!({ "day": "today", "region": "eu" });
    api.submit(job("a", json!({ "payload": "usual", "params": params }))).await;
    let overrides = json!({ "payload": "special", "params": { "day": "monday" } });
    let push = run(&api, json!({ "task": task("a"), "overrides": overrides }), "EXECUTE_SUCCESS").await;
    assert_eq!(push["payload"], "special");
    assert_eq!(push["params"], json!({ "day": "monday", "region": "eu" }));
    let push = run(&api, json!({ "task": task("a") }), "EXECUTE_SUCCESS").await;
    assert_eq!(json!([push["payload"], push["params"]]), json!(["usual", params]));
    let runs = api.ok("ListRuns", json!({ "task": task("a") })).await;
    assert_eq!(column(&runs["runs"], "/overrides"), json!([overrides, null]));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_payload_above_the_requested_size_is_omitted() {
    let (cluster, api) = start().await;
    let id = api.submit(job("a", json!({ "payload": "hello" }))).await;
    for (max, payload) in [(5, json!("hello")), (4, Value::Null)] {
        let stored = api.ok("GetJob", json!({ "job_id": id, "payload_bytes_max": max })).await["job"].take();
        assert_eq!(json!([stored["spec"]["payload"], stored["payload_bytes"]]), json!([payload, 5]));
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn search_owner_and_tags_filter_every_listing() {
    let (cluster, api) = start().await;
    api.submit(job("Nightly-Report", json!({ "owner": "finance", "tags": ["daily", "sox"] }))).await;
    api.submit(job("backup", json!({ "owner": "ops", "tags": ["daily"], "description": "Copies reports" })))
        .await;
    api.submit(job("cleanup", json!({}))).await;
    for (mut filter, expected) in [
        (json!({ "search": "REPORT" }), json!(["Nightly-Report", "backup"])),
        (json!({ "owner": "ops" }), json!(["backup"])),
        (json!({ "tags": ["sox", "daily"] }), json!(["Nightly-Report"])),
    ] {
        let schedules = api.ok("ListSchedules", filter.clone()).await;
        assert_eq!(column(&schedules["schedules"], "/job/spec/task_id"), expected, "{filter}");
        let selected = api.ok("SelectJobs", json!({ "filter": filter })).await;
        for queue in ["REPEAT", "WAITING"] {
            filter["queue"] = queue.into();
            let listed = api.ok("ListJobs", filter.clone()).await;
            assert_eq!(column(&listed["jobs"], "/spec/task_id"), expected, "{filter}");
            assert_eq!(column(&listed["jobs"], "/job_id"), selected["ids"], "{filter}");
        }
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failing_and_overdue_schedules_come_first_on_stable_pages() {
    let (cluster, api) = start().await;
    for name in ["b", "a", "suspended"] {
        api.submit(job(name, json!({}))).await;
    }
    api.submit(job("stale", json!({ "notify": { "no_success_for": "1ms" } }))).await;
    api.submit(job("zero", json!({ "payload": "large" }))).await;
    api.ok("Suspend", json!({ "task": task("suspended") })).await;
    run(&api, json!({ "task": task("zero") }), "EXECUTE_FAILED").await;
    let expected = json!(["FAILING", "OVERDUE", "SUSPENDED", "HEALTHY", "HEALTHY"]);
    wait::until_async("the stale job to be overdue", async || {
        column(&api.ok("ListSchedules", json!({})).await["schedules"], "/health") == expected
    })
    .await;

    let first = api.ok("ListSchedules", json!({ "page_size": 2 })).await;
    assert_eq!(column(&first["schedules"], "/job/spec/task_id"), json!(["zero", "stale"]));
    let failing = &first["schedules"][0]["job"];
    assert_eq!(
        json!([failing["summary"]["last_error"], failing["spec"]["payload"]]),
        json!(["disk full", null])
    );
    api.ok("Delete", json!({ "task": task("stale") })).await;
    let rest = api.ok("ListSchedules", json!({ "page_token": first["next_page_token"] })).await;
    assert_eq!(column(&rest["schedules"], "/job/spec/task_id"), json!(["suspended", "a", "b"]));
    assert!(rest["next_page_token"].is_null(), "{rest}");

    api.ok("Suspend", json!({ "task": task("zero") })).await;
    for (request, expected) in [
        (json!({ "health": ["SUSPENDED"] }), json!(["zero", "suspended"])),
        (json!({ "health": ["HEALTHY"] }), json!(["a", "b"])),
        (json!({ "only_problems": true }), json!(["zero"])),
        (json!({ "order": "NAME" }), json!(["a", "b", "suspended", "zero"])),
        (json!({ "order": "LAST_RESULT" }), json!(["zero", "a", "b", "suspended"])),
    ] {
        let listed = api.ok("ListSchedules", request.clone()).await;
        assert_eq!(column(&listed["schedules"], "/job/spec/task_id"), expected, "{request}");
    }

    for (since, expected) in [("2020-01-01T00:00:00Z", json!(["zero"])), ("2199-01-01T00:00:00Z", json!([]))]
    {
        let failed = api.ok("ListSchedules", json!({ "failed_since_time": since })).await;
        assert_eq!(column(&failed["schedules"], "/job/spec/task_id"), expected);
    }
    cluster.stop().await;
}
