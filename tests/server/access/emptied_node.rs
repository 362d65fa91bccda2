//! Tests a JobTracker with an empty data directory, which cannot tell whether a token is valid.

use raftsman_test_kit::process;
use reqwest::{Method, StatusCode};
use serde_json::json;

use crate::support::auth::cluster_with_auth;
use crate::support::child_process::{Server, raftsman};
use crate::support::cluster::Cluster;
use crate::support::http_client::{json_body, send_json};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_without_a_cluster_is_unavailable_to_a_token_that_it_cannot_verify() {
    let (cluster, token) = cluster_with_auth(1).await;
    let emptied = Cluster::uninitialised_with(1, |_, mut options| {
        options.tokens = true;
        options
    })
    .await;
    for path in ["/v1/leadership", "/v1/jobs", "/v1/cluster", "/v1/alarms", "/v1/access/tokens"] {
        let response = send_json(&emptied, Method::GET, path, Some(&token), json!({})).await;
        assert_eq!(response.status(), StatusCode::SERVICE_UNAVAILABLE, "{path}");
        let body = json_body(response).await.to_string();
        assert!(body.contains("NOT_INITIALIZED"), "{path}: {body}");
        for invalid in [None, Some("not-a-token")] {
            let response = send_json(&emptied, Method::GET, path, invalid, json!({})).await;
            assert_eq!(response.status(), StatusCode::UNAUTHORIZED, "{path} with {invalid:?}");
        }
    }
    emptied.stop().await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn init_works_with_the_token_of_an_earlier_cluster_in_the_environment() {
    let (earlier, token) = cluster_with_auth(1).await;
    earlier.stop().await;
    let server = Server::without_cluster(&[("RAFTSMAN_AUTH__MODE", "token")]);
    let mut init = raftsman();
    init.args(["cluster", "init", "--request-timeout", "2s", "--addr", &server.address.to_string()]);
    let output = process::output(init.env("RAFTSMAN_TOKEN", token));
    assert!(String::from_utf8_lossy(&output.stdout).contains("rft_"), "{output:?}");
}
