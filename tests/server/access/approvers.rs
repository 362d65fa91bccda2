//! Tests that the API lets only the named approvers decide a step, and reports who did.

use raftsman::protocol::Reason;
use raftsman_test_kit::wait;
use serde_json::json;

use crate::support::auth::cluster_with_auth_and;
use crate::support::dynamic_client::{DynamicClient, long_sessions};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_an_approver_decides_and_the_decision_is_reported() {
    let (cluster, token) = cluster_with_auth_and(1, long_sessions).await;
    let admin = DynamicClient::new(&cluster, 0, &token);
    let ann = admin.with_new_token(json!({ "name": "ann", "role": "SUBMITTER", "node_groups": ["g"] })).await;
    let mut job =
        json!({ "task_id": "t", "node_group": "g", "steps": [{ "name": "review", "approvers": ["ann"] }] });
    let invalid = admin.call("SubmitJob", json!({ "job": job })).await.expect_err("approval is missing");
    assert!(invalid.message.contains("steps[0].approvers"), "{invalid}");
    job["steps"][0]["approval"] = true.into();
    let id = admin.submit(job).await;
    let child = admin.ok("GetSteps", json!({ "job_id": id })).await["steps"][0]["child"]["job_id"].clone();

    for call in ["Resume", "Trigger", "Cancel", "Delete"] {
        let error = admin.call(call, json!({ "job_id": child })).await.expect_err(call);
        assert!(
            error.reason == Reason::PermissionDenied && error.message.contains("review (ann)"),
            "{error}"
        );
    }
    let bulk = admin.ok("ActOnJobs", json!({ "act": "CANCEL", "ids": [child] })).await;
    assert_eq!(bulk["refused"][0]["outcome"], "PERMISSION_DENIED", "{bulk}");

    ann.ok("Resume", json!({ "job_id": child, "reason": "the totals match" })).await;
    let steps = wait::until_async("the workflow to succeed", async || {
        Some(admin.ok("GetSteps", json!({ "job_id": id })).await)
            .filter(|it| it["run"]["state"] == "SUCCEEDED")
    })
    .await;
    let (step, decision) = (&steps["steps"][0], &steps["steps"][0]["decision"]);
    assert_eq!(
        json!([decision["approved"], decision["by"], decision["reason"]]),
        json!([true, "ann", "the totals match"])
    );
    assert_eq!(step["child"]["decision"], *decision);
    let times = [&decision["time"], &step["start_time"], &step["end_time"], &steps["run"]["start_time"]];
    assert!(times.iter().all(|time| time.is_string()), "{steps}");
    let explained = admin.ok("Explain", json!({ "job_id": id })).await;
    assert!(explained["causes"].to_string().contains("it was approved by ann at "), "{explained}");
    cluster.stop().await;
}
