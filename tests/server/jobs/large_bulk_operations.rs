//! Tests selections of several pages, and bulk requests that cancel in batches and share a summary in the audit log.

use raftsman::protocol::Reason;
use serde_json::{Value, json};

use crate::support::auth::{cluster_with_auth, cluster_with_auth_and};
use crate::support::dynamic_client::{DynamicClient, long_sessions, text};

/// The number of matches after which a page ends.
const PAGE: usize = 20_000;

async fn submit(api: &DynamicClient, kind: &str, count: usize) -> Vec<String> {
    let mut ids = Vec::new();
    for first in (0..count).step_by(5_000) {
        let job =
            |number| json!({ "task_id": format!("{kind}{number}"), "node_group": "mail", "kind": kind });
        let jobs = Vec::from_iter((first..count.min(first + 5_000)).map(job));
        ids.extend(field_of_each(&api.ok("Submit", json!({ "jobs": jobs })).await["results"], "job_id"));
    }
    ids
}

fn field_of_each(list: &Value, name: &str) -> Vec<String> {
    list.as_array().into_iter().flatten().map(|item| text(&item[name])).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pages_reach_the_last_job_that_existed_at_the_first_page() {
    let (cluster, admin) = cluster_with_auth(1).await;
    let api = DynamicClient::new(&cluster, 0, &admin);
    let jobs = submit(&api, "old", PAGE + 2).await;
    api.ok("Cancel", json!({ "job_id": jobs[PAGE] })).await;
    let select = |act: &str, token: &Value| json!({ "filter": { "node_group": "mail" }, "act": act, "page_token": token });
    let first = api.ok("SelectJobs", select("CANCEL", &json!(""))).await;
    assert_eq!((&first["ids"], &first["more"]), (&json!(jobs[..PAGE]), &json!(true)));

    submit(&api, "new", 1).await;
    let token = &first["next_page_token"];
    let last = api.ok("SelectJobs", select("CANCEL", token)).await;
    assert_eq!(last["ids"], json!(jobs[PAGE + 1..]));
    assert_eq!(field_of_each(&last["refused"], "id"), [jobs[PAGE].clone()]);
    assert_eq!(field_of_each(&last["refused"], "outcome"), ["ALREADY_FINISHED"]);
    assert_eq!(last["next_page_token"].as_str().unwrap_or_default(), "");
    let other_action = api.call("SelectJobs", select("DELETE", token)).await;
    assert_eq!(other_action.expect_err("the token is for a cancel").reason, Reason::PageTokenInvalid);

    for mut request in [json!({}), json!({ "act": "DELETE" })] {
        request["filter"] = json!({ "job_ids": [jobs[PAGE]] });
        assert_eq!(
            api.ok("SelectJobs", request).await["ids"],
            json!([jobs[PAGE]]),
            "an ended job is selected"
        );
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn large_cancel_has_the_same_response_when_retried() {
    let (cluster, admin) = cluster_with_auth_and(2, long_sessions).await;
    let admin = DynamicClient::new(&cluster, 1 - cluster.leader().await, &admin);
    let user = admin.with_new_token(json!({ "name": "ann", "role": "OPERATOR", "kinds": ["own"] })).await;
    let count = 520;
    let (own, foreign) = (submit(&admin, "own", count).await, submit(&admin, "foreign", 1).await);
    let cron =
        json!({ "task_id": "c", "node_group": "mail", "kind": "own", "cron": { "expression": "@yearly" } });
    let schedule = admin.submit(cron).await;
    admin.ok("Cancel", json!({ "job_id": own[5] })).await;

    let ids = [&own[..], &foreign, &[schedule]].concat();
    let request = |act: &str| json!({ "act": act, "ids": ids, "reason": "flood", "idempotency": { "request_id": "r" } });
    let response = user.ok("ActOnJobs", request("CANCEL")).await;
    assert_eq!(field_of_each(&response["refused"], "id"), [own[5].clone(), foreign[0].clone()]);
    assert_eq!(field_of_each(&response["refused"], "outcome"), ["ALREADY_FINISHED", "NOT_FOUND"]);
    assert_eq!(response["done"], count);
    assert_eq!(user.ok("ActOnJobs", request("CANCEL")).await, response);
    let reused = user.call("ActOnJobs", request("SUSPEND")).await;
    assert_eq!(reused.expect_err("the id was used for a cancel").reason, Reason::IdempotencyMismatch);
    let ready = admin.ok("ListJobs", json!({ "queue": "READY" })).await;
    assert_eq!(field_of_each(&ready["jobs"], "job_id"), foreign);

    let audit = admin.ok("ListAudit", json!({ "by": "ann", "page_size": 1000 })).await;
    let mut records = audit["records"].as_array().expect("there are records").clone();
    assert!(records.iter().all(|record| record["what"] == "job cancel" && record["reason"] == "flood"));
    let summary = records.pop().expect("the summary is the oldest record");
    assert_eq!(summary["outcome"], format!("a bulk request changed {count} jobs or runs"));
    assert_eq!(records.len(), count);
    cluster.stop().await;
}
