//! Tests the revision history of a job and the rollback to an earlier revision.

use serde_json::json;

use super::fixture::{column, job, start, task};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn revisions_name_the_token_and_a_rollback_restores_one() {
    let (cluster, admin) = start().await;
    let ann = admin.with_new_token(json!({ "name": "ann", "role": "SUBMITTER" })).await;
    let bob = admin.with_new_token(json!({ "name": "bob", "role": "SUBMITTER" })).await;
    let id = ann.submit(job("a", json!({ "payload": "echo one" }))).await;
    bob.ok("Update", json!({ "job_id": id, "job": { "payload": "echo two" }, "update_mask": "payload" }))
        .await;
    let stale = ann.ok("RollbackJob", json!({ "job_id": id, "revision": 1, "expected_revision": 1 })).await;
    assert_eq!(stale["update"]["outcome"], "REVISION_CONFLICT");
    let rollback =
        json!({ "job_id": id, "revision": 1, "reason": "typo", "idempotency": { "request_id": "r" } });
    for is_replayed in [false, true] {
        let update = ann.ok("RollbackJob", rollback.clone()).await["update"].take();
        assert_eq!(
            json!([update["outcome"], update["revision"], update["committed"]["replayed"]]),
            json!(["UPDATED", 3, is_replayed])
        );
    }
    assert_eq!(ann.ok("GetJob", json!({ "job_id": id })).await["job"]["spec"]["payload"], "echo one");

    let revisions = ann.ok("ListRevisions", json!({ "task": task("a") })).await["revisions"].take();
    assert_eq!(column(&revisions, "/by"), json!(["ann", "bob", "ann"]));
    assert_eq!(revisions[0]["reason"], "rollback to revision 1: typo");
    assert_eq!(
        revisions[1]["changes"],
        json!([{ "field": "payload", "before": "echo one", "after": "echo two" }])
    );
    let second = ann.ok("ListRevisions", json!({ "job_id": id, "revision": 2 })).await;
    assert_eq!(column(&second["revisions"], "/spec/payload"), json!(["echo two"]));
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rollback_explains_why_it_cannot_restore_a_revision() {
    let (cluster, api) = start().await;
    let id = api.submit(job("a", json!({}))).await;
    let cron = json!({
        "task_id": "a", "node_group": "trade", "kind": "k", "on_conflict": "REPLACE",
        "cron": { "expression": "0 0 2 1 1 ? 2099" },
    });
    assert_eq!(api.submit(cron).await, id);
    let error_of = async |revision: u32| {
        let result = api.call("RollbackJob", json!({ "job_id": id, "revision": revision })).await;
        result.expect_err("the revision cannot be restored").message
    };
    let other_type = error_of(1).await;
    assert!(other_type.contains("to change a job's type"), "{other_type}");
    for priority in 1..=21 {
        api.ok("Update", json!({ "job_id": id, "job": { "priority": priority }, "update_mask": "priority" }))
            .await;
    }
    let expired = error_of(2).await;
    assert!(expired.contains("does not retain; give a revision from 3 to 23"), "{expired}");
    cluster.stop().await;
}
