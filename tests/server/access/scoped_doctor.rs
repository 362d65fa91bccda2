//! Tests `raftsman doctor` with a token that is limited to one node group.

use serde_json::json;

use crate::support::auth::cluster_with_auth;
use crate::support::child_process::run_cli;
use crate::support::dynamic_client::DynamicClient;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn doctor_checks_what_a_scoped_token_may_read() {
    let (cluster, admin) = cluster_with_auth(1).await;
    let admin = DynamicClient::new(&cluster, 0, &admin);
    let team =
        admin.with_new_token(json!({ "name": "team", "role": "VIEWER", "node_groups": ["trade"] })).await;
    for (group, code, text) in
        [("payroll", 0, "were not checked"), ("trade", 8, "-g trade --kind k --runner")]
    {
        admin.submit(json!({ "task_id": "t", "node_group": group, "kind": "k" })).await;
        let output = run_cli(&team, &["doctor", "-o", "json"]).await;
        let report = String::from_utf8_lossy(&output.stdout);
        assert_eq!(output.status.code(), Some(code), "{output:?}");
        assert!(report.contains(text) && !report.contains("payroll"), "{report}");
    }
    cluster.stop().await;
}
