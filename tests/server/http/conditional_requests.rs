//! Tests read-modify-write over HTTP: `ETag`, `If-Match`, `Prefer: handling=strict`, and suggestions for
//! unknown fields.

use std::net::SocketAddr;

use serde_json::{Value, json};

use crate::support::cluster::Cluster;
use crate::support::raw_http::{HttpResponse, JSON, get, job, post, send};

const STRICT: &str = "prefer: wait=5, handling=strict\r\n";
const TASK: &str = "/v1/groups/trade/tasks/t1";

async fn patch(address: SocketAddr, path: &str, headers: &str, body: &Value) -> HttpResponse {
    send(address, &format!("PATCH {path}"), &format!("{JSON}{headers}"), body.to_string().as_bytes()).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_missing_job_is_404_only_on_request() {
    let cluster = Cluster::of(1).await;
    let address = cluster.nodes[0].client_addr();
    for (line, body, reason) in [
        ("POST /v1/jobs/99.0/cancel", "", "JOB_NOT_FOUND"),
        ("POST /v1/jobs/99.0/suspend", "", "JOB_NOT_FOUND"),
        ("POST /v1/jobs/99.0/resume", "", "JOB_NOT_FOUND"),
        ("POST /v1/jobs/99.0/trigger", "", "JOB_NOT_FOUND"),
        ("DELETE /v1/jobs/99.0", "", "JOB_NOT_FOUND"),
        ("PATCH /v1/jobs/99.0", r#"{"job":{"priority":1}}"#, "JOB_NOT_FOUND"),
        ("POST /v1/jobs/99.0/runs/0/terminate", "", "RUN_NOT_FOUND"),
        ("POST /v1/jobs/99.0/runs/0/retry", "", "RUN_NOT_FOUND"),
    ] {
        let released = send(address, line, JSON, body.as_bytes()).await;
        assert_eq!((released.status, &released.json()["outcome"]), (200, &json!("NOT_FOUND")), "{line}");
        let strict = send(address, line, &format!("{JSON}{STRICT}"), body.as_bytes()).await;
        assert_eq!(strict.reason(), (404, reason.into()), "{line}");
        assert_eq!(strict.json()["outcome"], "NOT_FOUND");
        assert!(strict.head.contains("preference-applied: handling=strict"), "{}", strict.head);
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stale_revision_is_412_with_if_match_and_409_with_prefer() {
    let cluster = Cluster::of(1).await;
    let address = cluster.nodes[0].client_addr();
    post(address, "/v1/jobs", &job("t1")).await;
    assert!(get(address, TASK).await.head.contains("etag: \"1\""));
    let (first, change) = ("if-match: \"1\"\r\n", json!({ "job": { "priority": 1 } }));
    let updated = patch(address, TASK, first, &change).await;
    assert!(updated.status == 200 && updated.head.contains("etag: \"2\""), "{}", updated.head);
    assert_eq!(patch(address, TASK, first, &change).await.reason(), (412, "REVISION_CONFLICT".into()));
    for line in [format!("POST {TASK}/suspend"), format!("DELETE {TASK}")] {
        assert_eq!(
            send(address, &line, first, b"").await.reason(),
            (412, "REVISION_CONFLICT".into()),
            "{line}"
        );
    }
    let stale = json!({ "job": { "priority": 2 }, "expected_revision": 1 });
    assert_eq!(patch(address, TASK, "", &stale).await.status, 200);
    assert_eq!(patch(address, TASK, STRICT, &stale).await.reason(), (409, "REVISION_CONFLICT".into()));
    for invalid in ["\"0\"", "\"1\", \"2\"", "latest"] {
        assert_eq!(patch(address, TASK, &format!("if-match: {invalid}\r\n"), &change).await.status, 400);
    }
    let cancel = format!("POST {TASK}/cancel");
    assert_eq!(send(address, &cancel, first, b"").await.status, 400, "a condition is never ignored");
    assert_eq!(get(address, TASK).await.json()["job"]["revision"], 2);
    for _repeated in 0..2 {
        assert_eq!(send(address, &cancel, STRICT, b"").await.status, 200);
    }
    assert_eq!(patch(address, TASK, STRICT, &change).await.reason(), (409, "ALREADY_FINISHED".into()));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_job_that_was_read_can_be_sent_back() {
    let cluster = Cluster::of(1).await;
    let address = cluster.nodes[0].client_addr();
    let trace = json!({ "traceparent": "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01" });
    for (name, value) in [
        ("trace", trace),
        ("trigger_delay", json!("1h")),
        ("cron", json!({ "expression": "0 0 2 * * ?", "time_zone": "Asia/Shanghai" })),
        ("repeat", json!({ "interval": "1h", "count": 3 })),
        ("payload", json!("17\n")),
    ] {
        let mut submitted = job(name);
        submitted[name] = value;
        post(address, "/v1/jobs", &submitted).await;
        let path = format!("/v1/groups/trade/tasks/{name}");
        let mut read = get(address, &path).await.json();
        for (priority, sends_all) in [(1, false), (2, true)] {
            read["job"]["spec"]["priority"] = priority.into();
            let body = if sends_all { read.clone() } else { json!({ "job": read["job"]["spec"] }) };
            let updated = patch(address, &path, "", &body).await;
            assert_eq!(updated.json()["outcome"], "UPDATED", "{name}: {}", updated.body);
            assert_eq!(get(address, &path).await.json()["job"]["spec"], read["job"]["spec"]);
        }
        read["job"]["spec"]["task_id"] = "another".into();
        assert_eq!(patch(address, &path, "", &read).await.reason(), (400, "INVALID_ARGUMENT".into()));
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unknown_field_gets_the_nearest_one_suggested() {
    let cluster = Cluster::of(1).await;
    let address = cluster.nodes[0].client_addr();
    let body = json!({ "nodeGroup": "trade", "cron": { "timezone": "UTC" }, "colour": 1 });
    assert_eq!(
        post(address, "/v1/jobs", &body).await.json()["error"]["message"],
        "colour: is unknown; remove it or check its spelling; cron.timezone: is unknown; did you mean time_zone?; nodeGroup: is unknown; did you mean node_group?"
    );
    let query = get(address, "/v1/jobs?state=DEAD").await.json();
    assert_eq!(query["error"]["message"], "state: is unknown; did you mean states?");
    cluster.stop().await;
}
