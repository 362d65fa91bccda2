//! Tests that the API denies the detours through a workflow, both before and after an upgrade is finished.

use raftsman::protocol::Reason;
use raftsman_test_kit::wait;
use serde_json::{Value, json};

use crate::support::auth::cluster_with_auth_and;
use crate::support::dynamic_client::{DynamicClient, long_sessions};

async fn assert_denied(client: &DynamicClient, call: &str, request: Value) {
    let error = client.call(call, request.clone()).await.expect_err(call);
    assert_eq!(error.reason, Reason::PermissionDenied, "{call} {request}: {error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn token_decides_only_its_own_steps_and_changes_no_input() {
    let (cluster, token) = cluster_with_auth_and(1, long_sessions).await;
    let admin = DynamicClient::new(&cluster, 0, &token);
    let team =
        admin.with_new_token(json!({ "name": "team", "role": "SUBMITTER", "node_groups": ["own"] })).await;
    let steps = json!([{ "name": "build", "kind": "k" }, { "name": "review", "approval": true, "node_group": "prod" }]);
    let job = admin.submit(json!({ "task_id": "t", "node_group": "own", "kind": "k", "steps": steps })).await;
    let [build, review] = wait::until_async("both children", async || {
        let steps = team.ok("GetSteps", json!({ "job_id": job })).await;
        let children = [0, 1].map(|step| steps["steps"][step]["child"]["job_id"].clone());
        children.iter().all(Value::is_string).then_some(children)
    })
    .await;

    for call in ["GetJob", "GetLogs", "Resume", "Trigger", "Cancel"] {
        assert_eq!(
            team.call(call, json!({ "job_id": review })).await.expect_err(call).reason,
            Reason::JobNotFound
        );
    }
    let update = json!({ "job_id": build, "job": { "params": { "a": "b" } }, "update_mask": "params" });
    assert_denied(&team, "Update", update).await;
    let mut own = json!({ "task_id": "t", "node_group": "own", "kind": "k" });
    let diff = json!({ "job_set": "s", "jobs": [{ "job": own }], "dry_run": true });
    assert_denied(&team, "ApplyJobs", diff).await;
    own["on_conflict"] = "REPLACE".into();
    assert_denied(&team, "Submit", json!({ "jobs": [own] })).await;

    team.ok("Cancel", json!({ "job_id": build })).await;
    admin.ok("Cancel", json!({ "job_id": review })).await;
    wait::until_async("the workflow to end", async || {
        (team.ok("GetSteps", json!({ "job_id": job })).await["run"]["state"] == "DEAD").then_some(())
    })
    .await;
    assert_denied(&team, "Retry", json!({ "job_id": job, "skip_steps": ["review"] })).await;
    assert_denied(&team, "Retry", json!({ "job_id": job, "rerun_steps": ["build"] })).await;
    team.ok("Retry", json!({ "job_id": job, "skip_steps": ["build"] })).await;
    cluster.stop().await;
}
