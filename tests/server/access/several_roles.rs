//! Tests tokens that combine several roles.

use raftsman::protocol::Reason;
use raftsman_test_kit::wait;
use serde_json::json;

use crate::support::auth::cluster_with_auth_and;
use crate::support::child_process::run_cli;
use crate::support::dynamic_client::{DynamicClient, long_sessions};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_token_submits_and_runs_jobs_within_its_scope_until_it_is_revoked() {
    let (cluster, admin) = cluster_with_auth_and(3, long_sessions).await;
    let admin = DynamicClient::new(&cluster, (cluster.leader().await + 1) % 3, &admin);
    wait::until_async("the follower to apply the token", async || {
        admin.call("ListTokens", json!({})).await.ok()
    })
    .await;
    let roles = ["TASKTRACKER", "SUBMITTER", "TASKTRACKER"];
    let app = admin.with_new_token(json!({ "name": "app", "roles": roles, "node_groups": ["trade"] })).await;

    let (caller, listed) = (app.ok("GetCaller", json!({})).await, admin.ok("ListTokens", json!({})).await);
    assert_eq!(caller["rights"], json!(["SEE", "SUBMIT", "WORK"]));
    let listed = listed["tokens"].as_array().unwrap().iter().find(|token| token["name"] == "app").unwrap();
    for shown in [&caller, listed] {
        assert_eq!(
            (&shown["role"], &shown["roles"]),
            (&json!("SUBMITTER"), &json!(["SUBMITTER", "TASKTRACKER"]))
        );
    }
    let audit = admin.ok("ListAudit", json!({ "what": "auth create" })).await;
    assert_eq!(audit["records"][0]["outcome"], "app, submitter and tasktracker, node groups trade");

    let job = |group: &str| json!({ "task_id": "t", "node_group": group, "kind": "k" });
    let worker = |group: &str, name: &str| json!({ "node_group": group, "identity": name, "start_number": "1", "capacity": 1 });
    let id = app.submit(job("trade")).await;
    wait::until_async("the job to arrive", async || {
        app.ok("Poll", worker("trade", "a")).await["jobs"][0]["job_id"] == id
    })
    .await;
    for (call, request, text) in [
        ("Poll", worker("payroll", "a"), "payroll"),
        ("SubmitJob", json!({ "job": job("payroll") }), "payroll"),
        ("PauseGroup", json!({ "node_group": "trade" }), "has the roles submitter and tasktracker"),
    ] {
        let error = app.call(call, request).await.expect_err(call);
        assert!(error.reason == Reason::PermissionDenied && error.to_string().contains(text), "{error}");
    }

    let mut session = app.open("Session", json!({ "hello": worker("trade", "b") })).await.unwrap();
    session.next().await.expect("the welcome comes first");
    admin.ok("RevokeToken", json!({ "token_id": app.token_id() })).await;
    let error = wait::until_async("the session to end", async || session.next().await.err()).await;
    assert_eq!(error.reason, Reason::Unauthenticated);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_requested_role_is_silently_dropped() {
    let (cluster, admin) = cluster_with_auth_and(1, long_sessions).await;
    let admin = DynamicClient::new(&cluster, 0, &admin);
    for (role, roles, expected) in [
        (None, &["VIEWER"][..], None),
        (Some("VIEWER"), &["VIEWER"], None),
        (None, &["VIEWER", "TASKTRACKER"], None),
        (Some("VIEWER"), &["TASKTRACKER"], Some(Reason::InvalidArgument)),
        (None, &[], Some(Reason::InvalidArgument)),
    ] {
        let result = admin.call("CreateToken", json!({ "name": "app", "role": role, "roles": roles })).await;
        assert_eq!(result.err().map(|error| error.reason), expected, "{role:?} {roles:?}");
    }
    let create = ["auth", "create", "app", "--role", "tasktracker", "--role", "submitter", "-o", "id"];
    let secret = String::from_utf8(run_cli(&admin, &create).await.stdout).unwrap();
    let app = DynamicClient::new(&cluster, 0, secret.trim());
    for output in [run_cli(&app, &["auth", "whoami"]).await, run_cli(&admin, &["auth", "list"]).await] {
        assert!(String::from_utf8_lossy(&output.stdout).contains("submitter,tasktracker"), "{output:?}");
    }
    cluster.stop().await;
}
