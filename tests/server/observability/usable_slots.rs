//! Tests the route and the metric for autoscalers.

use raftsman_test_kit::wait;
use reqwest::{Method, StatusCode};
use serde_json::{Value, json};

use crate::support::auth::{cluster_with_auth, create_token};
use crate::support::cluster::Cluster;
use crate::support::http_client::{json_body, send_json};
use crate::support::raw_http::get_text;

const ROUTE: &str = "/v1/groups/trade/usable-slots";

/// Submits three jobs behind one permit.
async fn submit_gated_jobs(cluster: &Cluster, token: Option<&str>) {
    for task_id in ["a", "b", "c"] {
        let gate = json!({ "name": "db", "limits": { "concurrency": 1 } });
        let job = json!({ "task_id": task_id, "node_group": "trade", "kind": "k", "gate": gate });
        assert_eq!(send_json(cluster, Method::POST, "/v1/jobs", token, job).await.status(), StatusCode::OK);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn scoped_token_reads_the_usable_slots_of_its_group() {
    let (cluster, admin) = cluster_with_auth(1).await;
    let scope = json!({ "name": "keda", "role": "VIEWER", "node_groups": ["trade"] });
    let token = create_token(&cluster, &admin, scope).await;
    let get = async || send_json(&cluster, Method::GET, ROUTE, Some(&token), Value::Null).await;
    assert_eq!(get().await.status(), StatusCode::NOT_FOUND);
    submit_gated_jobs(&cluster, Some(&admin)).await;
    assert_eq!(json_body(get().await).await["usable_slots"], 1);
    send_json(&cluster, Method::POST, "/v1/groups/trade/pause", Some(&admin), json!({})).await;
    assert_eq!(json_body(get().await).await["usable_slots"], 0);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn usable_slots_are_not_reported_without_a_leader() {
    let mut cluster = Cluster::of(2).await;
    submit_gated_jobs(&cluster, None).await;
    let leader = wait::until_async("a leader to report the metric", async || {
        let leader = cluster.leader().await;
        let metrics = get_text(cluster.nodes[leader].client_addr(), "/metrics").await.1;
        metrics.contains("raftsman_usable_slots{node_group=\"trade\"} 1\n").then_some(leader)
    })
    .await;
    let address = cluster.nodes[leader].client_addr();
    cluster.nodes.remove(1 - leader).shutdown().await;
    wait::until_async("the metric to be omitted", async || {
        let metrics = get_text(address, "/metrics").await.1;
        (metrics.contains("raftsman_raft_is_leader 0") && !metrics.contains("raftsman_usable_slots{"))
            .then_some(())
    })
    .await;
    let (status, body) = get_text(address, ROUTE).await;
    assert!(status.starts_with("HTTP/1.1 503"), "{status}: {body}");
    cluster.stop().await;
}
