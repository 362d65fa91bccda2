//! Tests applying, pruning and listing job sets through the API.

use raftsman::protocol::Reason;
use serde_json::{Value, json};

use super::fixture::{column, job, start, task};
use crate::support::auth::cluster_with_auth_and;
use crate::support::child_process::run_cli;
use crate::support::dynamic_client::{DynamicClient, long_sessions};

const SECRET: &str = "hunter2-9f1c";

fn request(set: &str, jobs: &[Value]) -> Value {
    let jobs: Vec<Value> = jobs.iter().map(|job| json!({ "job": job })).collect();
    json!({ "job_set": set, "jobs": jobs })
}

fn dry_run(mut request: Value) -> Value {
    request["dry_run"] = true.into();
    request
}

fn outcomes(response: &Value) -> Value {
    column(&response["results"], "/outcome")
}

async fn apply(api: &DynamicClient, set: &str, jobs: &[Value]) -> Value {
    api.ok("ApplyJobs", request(set, jobs)).await
}

async fn members(api: &DynamicClient, set: &str) -> Value {
    column(&api.ok("ListJobSet", json!({ "job_set": set })).await["members"], "/task/task_id")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn applying_twice_changes_nothing_and_a_retry_gets_the_first_response() {
    let (cluster, admin) = cluster_with_auth_and(3, long_sessions).await;
    let api = DynamicClient::new(&cluster, (cluster.leader().await + 1) % 3, &admin);
    let jobs = [job("a", json!({})), job("b", json!({}))];
    let preview = api.ok("ApplyJobs", dry_run(request("team", &jobs))).await;
    assert_eq!(outcomes(&preview), json!(["CREATED", "CREATED"]));
    assert_eq!(members(&api, "team").await, json!([]));
    assert_eq!(outcomes(&apply(&api, "team", &jobs).await), json!(["CREATED", "CREATED"]));
    assert_eq!(outcomes(&apply(&api, "team", &jobs).await), json!(["UNCHANGED", "UNCHANGED"]));
    assert_eq!(api.ok("GetJob", json!({ "task": task("a") })).await["job"]["job_set"], "team");

    let mut keyed = request("team", &[job("a", json!({})), job("b", json!({ "priority": 1 }))]);
    keyed["idempotency"] = json!({ "request_id": "r1" });
    let first = api.ok("ApplyJobs", keyed.clone()).await;
    assert_eq!(outcomes(&first), json!(["UNCHANGED", "UPDATED"]));
    let retry = api.ok("ApplyJobs", keyed).await;
    assert_eq!(retry["results"], first["results"]);
    assert_eq!(retry["committed"]["replayed"], true);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn five_thousand_unchanged_jobs_write_no_log_entry() {
    let (cluster, api) = start().await;
    let jobs: Vec<Value> = (0..5000).map(|number| job(&format!("t{number}"), json!({}))).collect();
    for batch in jobs.chunks(1000) {
        assert_ne!(apply(&api, "team", batch).await["committed"]["log_index"], 0);
    }
    for batch in jobs.chunks(1000) {
        let response = apply(&api, "team", batch).await;
        assert_eq!(outcomes(&response), json!(vec!["UNCHANGED"; 1000]));
        assert_eq!(response["committed"]["log_index"], 0);
    }
    let mut log = api.open("ExportLog", json!({})).await.expect("an admin may export the log");
    let mut entries_of_the_set = 0;
    while let Some(entry) = log.next().await.expect("the log is read") {
        entries_of_the_set += usize::from(entry.to_string().contains("team"));
    }
    assert!((1..=5).contains(&entries_of_the_set), "{entries_of_the_set} entries name the set");
    let too_many = api.call("ApplyJobs", request("team", &jobs[..1001])).await;
    assert_eq!(too_many.err().map(|error| error.reason), Some(Reason::InvalidArgument));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_dry_run_shows_a_manual_change_and_an_apply_reverts_it() {
    let (cluster, api) = start().await;
    let jobs = [job("a", json!({ "priority": 1 }))];
    apply(&api, "team", &jobs).await;
    let ann = api.with_new_token(json!({ "name": "ann", "role": "SUBMITTER" })).await;
    ann.ok("Update", json!({ "task": task("a"), "job": { "priority": 9 }, "update_mask": "priority" })).await;
    ann.ok("Suspend", json!({ "task": task("a") })).await;
    let preview = api.ok("ApplyJobs", dry_run(request("team", &jobs))).await;
    let result = &preview["results"][0];
    assert_eq!(result["changes"], json!([{ "field": "priority", "before": "9", "after": "1" }]));
    assert_eq!(column(&result["manual_revisions"], "/by"), json!(["ann"]));
    assert_eq!(outcomes(&apply(&api, "team", &jobs).await), json!(["UPDATED"]));
    let stored = api.ok("GetJob", json!({ "task": task("a") })).await;
    assert_eq!(stored["job"]["spec"]["priority"], 1);
    assert_eq!(stored["job"]["state"], "SUSPENDED");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_rejected_job_prevents_all_changes() {
    let (cluster, api) = start().await;
    apply(&api, "other", &[job("taken", json!({}))]).await;
    let named = json!({ "task_id": "bad", "node_group": "trade", "kind": "k" });
    let with = |field: &str, value: Value| {
        let mut job = named.clone();
        job[field] = value;
        job
    };
    for (rejected, cause) in [
        (with("cron", json!({ "expression": "0 0 0 31 2 ?" })), "never fires"),
        (with("trigger_delay", json!("1h")), "trigger_delay"),
        (job("good", json!({})), "more than once"),
        (job("taken", json!({})), "job set other"),
    ] {
        let response = apply(&api, "team", &[job("good", json!({})), rejected]).await;
        assert_eq!(outcomes(&response), json!(["CREATED", "REFUSED"]), "{response}");
        assert!(response["results"][1]["refusal"]["message"].to_string().contains(cause), "{response}");
    }
    assert_eq!(column(&api.ok("ListJobs", json!({})).await["jobs"], "/spec/task_id"), json!(["taken"]));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pruning_ends_only_members_of_the_set() {
    let (cluster, api) = start().await;
    apply(&api, "team", &[job("a", json!({})), job("b", json!({}))]).await;
    apply(&api, "other", &[job("c", json!({}))]).await;
    api.submit(job("d", json!({}))).await;
    let tasks = ["a", "c", "d"].map(task);
    let pruned = api.ok("PruneJobs", json!({ "job_set": "team", "tasks": tasks })).await;
    assert_eq!(pruned["pruned"], json!([task("a")]));
    assert_eq!(members(&api, "team").await, json!(["b"]));
    let active = api.ok("ListSchedules", json!({})).await;
    assert_eq!(column(&active["schedules"], "/job/spec/task_id"), json!(["b", "c", "d"]));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn listings_page_through_the_jobs_within_the_scope() {
    let (cluster, api) = start().await;
    let outside = [job("b", json!({ "kind": "other" })), job("e", json!({ "node_group": "payroll" }))];
    apply(&api, "team", &outside).await;
    apply(&api, "team", &[job("a", json!({})), job("c", json!({}))]).await;
    let scope = json!({ "name": "ci", "role": "SUBMITTER", "node_groups": ["trade"], "kinds": ["k"] });
    let scoped = api.with_new_token(scope).await;
    let first = scoped.ok("ListJobSet", json!({ "job_set": "team", "page_size": 1 })).await;
    let rest =
        scoped.ok("ListJobSet", json!({ "job_set": "team", "page_token": first["next_page_token"] })).await;
    assert_eq!(
        [first, rest].map(|page| column(&page["members"], "/task/task_id")),
        [json!(["a"]), json!(["c"])]
    );
    let schedules = scoped.ok("ListSchedules", json!({})).await;
    assert_eq!(column(&schedules["schedules"], "/job/spec/task_id"), json!(["a", "c"]));
    let prune = scoped.call("PruneJobs", json!({ "job_set": "team", "tasks": [task("b")] })).await;
    assert_eq!(prune.err().map(|error| error.reason), Some(Reason::PermissionDenied));
    assert_eq!(members(&api, "team").await, json!(["e", "a", "b", "c"]));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn secrets_are_kept_and_a_viewer_cannot_test_a_guess() {
    let (cluster, api) = start().await;
    let with_secret = |value: &str| [job("a", json!({ "priority": 1, "secret_params": { "key": value } }))];
    apply(&api, "team", &[job("a", json!({ "secret_params": { "key": SECRET } }))]).await;
    let by_name = json!({ "job": job("a", json!({ "priority": 1 })), "stored_secret_params": ["key"] });
    let updated = api.ok("ApplyJobs", json!({ "job_set": "team", "jobs": [by_name] })).await;
    assert_eq!(outcomes(&updated), json!(["UPDATED"]));

    let (right, wrong) = (request("team", &with_secret(SECRET)), request("team", &with_secret("guess")));
    assert_eq!(outcomes(&api.ok("ApplyJobs", dry_run(right.clone())).await), json!(["UNCHANGED"]));
    let rotation = api.ok("ApplyJobs", dry_run(wrong.clone())).await;
    let change = json!({ "field": "secret_params.key", "before": "(secret)", "after": "(secret)" });
    assert_eq!(rotation["results"][0]["changes"], json!([change]));

    let viewer = api.with_new_token(json!({ "name": "viewer", "role": "VIEWER" })).await;
    let with_right_guess = viewer.ok("ApplyJobs", dry_run(right)).await;
    assert_eq!(viewer.ok("ApplyJobs", dry_run(wrong.clone())).await, with_right_guess);
    let denied = viewer.call("ApplyJobs", wrong).await;
    assert_eq!(denied.err().map(|error| error.reason), Some(Reason::PermissionDenied));

    let stored = api.ok("GetJob", json!({ "task": task("a") })).await;
    assert_eq!(stored["job"]["secret_param_names"], json!(["key"]));
    let revisions = api.ok("ListRevisions", json!({ "task": task("a") })).await;
    for response in [updated, rotation, stored, revisions] {
        assert!(!response.to_string().contains(SECRET), "{response}");
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_ended_job_is_created_again_only_for_a_confirmed_change() {
    let (cluster, api) = start().await;
    let jobs = [job("a", json!({}))];
    apply(&api, "team", &jobs).await;
    api.ok("Cancel", json!({ "task": task("a") })).await;
    assert_eq!(outcomes(&apply(&api, "team", &jobs).await), json!(["ENDED"]));
    let listed = api.ok("ListJobSet", json!({ "job_set": "team" })).await;
    assert_eq!(column(&listed["members"], "/active"), json!([false]));
    let changed = [job("a", json!({ "payload": "new" }))];
    assert_eq!(outcomes(&apply(&api, "team", &changed).await), json!(["REFUSED"]));
    let mut confirmed = request("team", &changed);
    confirmed["jobs"][0]["allow_repeat"] = true.into();
    assert_eq!(outcomes(&api.ok("ApplyJobs", confirmed).await), json!(["CREATED"]));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn apply_with_a_viewers_token_is_denied_even_if_only_a_secret_differs() {
    let (cluster, api) = start().await;
    let directory = tempfile::tempdir().expect("a temporary directory");
    let (file, secret) = (directory.path().join("jobs.json"), directory.path().join("key"));
    let jobs = json!({ "jobs": [job("a", json!({ "secret_params": { "key": { "file": "key" } } }))] });
    std::fs::write(&file, jobs.to_string()).expect("the directory is writable");
    let arguments = ["apply", "-f", file.to_str().expect("the path is UTF-8")];
    let viewer = api.with_new_token(json!({ "name": "viewer", "role": "VIEWER" })).await;
    for (caller, value, code) in [(&api, SECRET, 0), (&api, SECRET, 0), (&viewer, "rotated", 5)] {
        std::fs::write(&secret, value).expect("the directory is writable");
        let output = run_cli(caller, &arguments).await;
        assert_eq!(output.status.code(), Some(code), "{output:?}");
    }
    cluster.stop().await;
}
