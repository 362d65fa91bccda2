//! Tests declaring and pruning the schedules of an application through the API. The rules about time are tested on a virtual
//! clock in `src/api/services/schedule/leases.rs`.

use raftsman::protocol::Reason;
use raftsman_test_kit::wait;
use serde_json::{Value, json};

use super::fixture::{column, job, start, task};
use crate::support::auth::cluster_with_auth;
use crate::support::dynamic_client::DynamicClient;

async fn declare(api: &DynamicClient, set: &str, prune_after: &str, tasks: &[&str]) -> Value {
    let tasks: Vec<Value> = tasks.iter().copied().map(task).collect();
    api.ok("DeclareSchedules", json!({ "job_set": set, "tasks": tasks, "prune_after": prune_after })).await
}

/// Declares the tasks for the set `shop` until something is pruned, and returns its task ids.
async fn declare_until_pruned(api: &DynamicClient, tasks: &[&str]) -> Value {
    wait::until_async("a schedule to be pruned", async || {
        let response = declare(api, "shop", "2s", tasks).await;
        response["pruned"].get(0).map(|_| column(&response["pruned"], "/task_id"))
    })
    .await
}

async fn set_of(api: &DynamicClient, name: &str) -> Value {
    api.ok("GetJob", json!({ "task": task(name) })).await["job"]["schedule_set"].take()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removed_schedule_is_pruned_through_a_follower_and_returns_after_a_rollback() {
    let (cluster, admin) = cluster_with_auth(3).await;
    let admin = DynamicClient::new(&cluster, (cluster.leader().await + 1) % 3, &admin);
    wait::until_async("the follower to apply the token", async || {
        admin.call("ListTokens", json!({})).await.ok()
    })
    .await;
    let token = json!({ "name": "app", "roles": ["TASKTRACKER", "SUBMITTER"], "node_groups": ["trade"] });
    let app = admin.with_new_token(token).await;
    let old = app.submit(job("old", json!({}))).await;
    for name in ["kept", "manual"] {
        app.submit(job(name, json!({}))).await;
    }
    declare(&app, "shop", "2s", &["old", "kept", "kept", "unknown"]).await;
    assert_eq!(declare_until_pruned(&app, &["kept"]).await, json!(["old"]));

    let log = app.ok("GetLogs", json!({ "job_id": old })).await.to_string();
    assert!(log.contains("pruned from schedule set shop: no process has declared it for 2s"), "{log}");
    let audit = admin.ok("ListAudit", json!({ "what": "schedule" })).await;
    assert_eq!(column(&audit["records"], "/by"), json!(["app", "app"]));
    assert_eq!(
        column(&audit["records"], "/outcome"),
        json!(["removed trade/old, undeclared for 2s", "declared trade/kept, trade/old with prune_after 2s"])
    );
    let (mut entries, mut exported) = (admin.open("ExportLog", json!({})).await.unwrap(), String::new());
    while let Some(entry) = entries.next().await.unwrap() {
        exported += &entry.to_string();
    }
    assert_eq!(exported.matches("change_schedule_set").count(), 2, "renewals must not be written to the log");

    assert_eq!(declare(&app, "shop", "2s", &["old", "kept"]).await["missing"], json!([task("old")]));
    app.submit(job("old", json!({ "on_conflict": "REPLACE" }))).await;
    assert_eq!(declare(&app, "shop", "2s", &["old", "kept"]).await["missing"].get(0), None);
    assert_eq!(set_of(&app, "old").await, "shop");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pruning_spares_job_files_other_sets_and_jobs_outside_the_scope() {
    let (cluster, admin) = start().await;
    let app = admin.with_new_token(json!({ "name": "app", "role": "SUBMITTER", "kinds": ["k"] })).await;
    admin.ok("ApplyJobs", json!({ "job_set": "shop", "jobs": [{ "job": job("file", json!({})) }] })).await;
    for (name, kind) in [("old", "k"), ("moving", "k"), ("theirs", "k"), ("hidden", "x"), ("unowned", "x")] {
        admin.submit(job(name, json!({ "kind": kind }))).await;
    }
    declare(&admin, "billing", "1h", &["theirs"]).await;
    declare(&admin, "shop", "2s", &["hidden"]).await;
    declare(&app, "shop", "2s", &["file", "old", "moving", "theirs", "unowned"]).await;
    declare(&admin, "billing", "1h", &["theirs", "moving"]).await;
    assert_eq!(declare_until_pruned(&app, &[]).await, json!(["old"]));
    let listed = admin.ok("ListSchedules", json!({})).await;
    assert_eq!(
        column(&listed["schedules"], "/job/spec/task_id"),
        json!(["file", "hidden", "moving", "theirs", "unowned"])
    );
    assert_eq!(
        column(&listed["schedules"], "/job/schedule_set"),
        json!([null, "shop", "billing", "billing", null])
    );
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn declaring_needs_a_valid_request() {
    let (cluster, api) = start().await;
    assert_eq!(api.ok("DeclareSchedules", json!({ "job_set": "shop" })).await["renew_after"], "30s");
    for (field, value) in [
        ("job_set", json!("")),
        ("prune_after", json!("999ms")),
        ("prune_after", json!("31d")),
        ("tasks", json!([task("")])),
        ("tasks", json!(vec![task("t"); 10_001])),
    ] {
        let mut request = json!({ "job_set": "shop" });
        request[field] = value;
        let error = api.call("DeclareSchedules", request).await.unwrap_err();
        assert!(error.reason == Reason::InvalidArgument && error.to_string().contains(field), "{error}");
    }
    cluster.stop().await;
}

/// The SDKs recognise such a schedule by these fields and phrases, because released servers offer nothing else.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn schedule_without_an_occurrence_is_rejected_with_the_released_phrases() {
    let (cluster, api) = start().await;
    let cron = |year: &str| json!({ "expression": format!("0 0 9 1 1 ? {year}") });
    let (past, future) = ("2020-01-01T00:00:00Z", "2095-01-01T00:00:00Z");
    for (mut fields, field, phrase) in [
        (json!({ "repeat": { "interval": "1h" }, "end_time": past }), "end_time", "leaves no occurrence"),
        (json!({ "cron": cron("*"), "end_time": past }), "end_time", "leaves no occurrence"),
        (json!({ "cron": cron("2090"), "start_time": future }), "start_time", "leaves no occurrence"),
        (json!({ "cron": cron("2020") }), "cron.expression", "never fires after"),
    ] {
        fields.as_object_mut().unwrap().entry("repeat").or_insert(Value::Null);
        let error = api.call("SubmitJob", json!({ "job": job("t", fields) })).await.unwrap_err();
        let [violation] = &error.violations[..] else { panic!("{error}") };
        assert!(violation.field.ends_with(field) && violation.problem.contains(phrase), "{error}");
    }
    cluster.stop().await;
}
