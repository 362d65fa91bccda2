//! Tests that an invalid workflow gets a clear error and creates nothing.

use raftsman::protocol::Reason;
use serde_json::{Value, json};

use crate::support::auth::cluster_with_auth;
use crate::support::dynamic_client::DynamicClient;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_graphs_and_steps_outside_the_scope_create_nothing() {
    let (cluster, token) = cluster_with_auth(1).await;
    let admin = DynamicClient::new(&cluster, 0, &token);
    let after = |name: &str, other: &str| json!({ "name": name, "kind": "own", "after": [other] });
    let too_many: Vec<Value> = (0..257).map(|number| step(&format!("s{number}"))).collect();
    let too_deep = (0..9).fold(step("leaf"), |inner, _| json!({ "name": "nested", "steps": [inner] }));
    for (steps, problem) in [
        (json!([after("a", "b"), after("b", "a")]), "forms a cycle"),
        (json!([step("load"), after("report", "lod")]), "unknown step lod"),
        (json!(too_many), "more than 256 steps"),
        (json!([too_deep]), "nested more than 8"),
        (json!([{ "name": "a", "kind": "own", "shards": 1_000_001 }]), "between 1 and 1000000"),
        (json!([{ "name": "a", "kind": "own", "shards": 2, "parallel": 4_097 }]), "between 1 and 4096"),
    ] {
        assert_rejected(&admin, steps, Reason::InvalidArgument, problem).await;
    }

    let scope = json!({ "name": "user", "role": "SUBMITTER", "node_groups": ["trade"], "kinds": ["own"] });
    let user = admin.with_new_token(scope).await;
    let other_group = json!({ "name": "b", "kind": "own", "node_group": "payroll" });
    for (outside, problem) in [
        (other_group.clone(), "payroll"),
        (json!({ "name": "b", "kind": "wire" }), "wire"),
        (json!({ "name": "nested", "steps": [other_group] }), "payroll"),
    ] {
        assert_rejected(&user, json!([step("a"), outside]), Reason::PermissionDenied, problem).await;
    }
    assert_eq!(job_count(&admin).await, 0);

    user.submit(workflow(json!([step("a")]))).await;
    assert!(job_count(&admin).await > 0);
    cluster.stop().await;
}

fn step(name: &str) -> Value {
    json!({ "name": name, "kind": "own" })
}

fn workflow(steps: Value) -> Value {
    json!({ "task_id": "close", "node_group": "trade", "kind": "own", "steps": steps })
}

async fn assert_rejected(api: &DynamicClient, steps: Value, reason: Reason, problem: &str) {
    let error = api.call("SubmitJob", json!({ "job": workflow(steps) })).await.expect_err(problem);
    assert_eq!(error.reason, reason, "{error}");
    assert!(error.to_string().contains(problem), "{error}");
}

async fn job_count(api: &DynamicClient) -> usize {
    api.ok("ListJobs", json!({})).await["jobs"].as_array().map_or(0, Vec::len)
}
