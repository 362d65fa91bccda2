//! Starts clusters that require tokens, and creates tokens in them.

use raftsman::jobtracker::NodeOptions;
use raftsman::protocol::pb;
use reqwest::{Method, StatusCode};
use serde_json::Value;

use crate::support::cluster::Cluster;
use crate::support::http_client::{json_body, send_json};

/// Starts a cluster that requires tokens, and returns it with its first admin token.
pub(crate) async fn cluster_with_auth(count: usize) -> (Cluster, String) {
    cluster_with_auth_and(count, |_| {}).await
}

pub(crate) async fn cluster_with_auth_and(count: usize, set: impl Fn(&mut NodeOptions)) -> (Cluster, String) {
    let tune = |_, mut options: NodeOptions| {
        options.tokens = true;
        set(&mut options);
        options
    };
    let cluster = Cluster::uninitialised_with(count, tune).await;
    // Only the founding node accepts the request, and the test does not know which node that is.
    for node in 0..count {
        let mut client = pb::cluster_service_client::ClusterServiceClient::new(cluster.channel(node).await);
        if let Ok(created) = client.init(cluster.init_request()).await {
            return (cluster, created.into_inner().token);
        }
    }
    panic!("no node created the cluster");
}

/// Creates a token and returns its secret.
pub(crate) async fn create_token(cluster: &Cluster, admin: &str, request: Value) -> String {
    let created = send_json(cluster, Method::POST, "/v1/access/tokens", Some(admin), request).await;
    assert_eq!(created.status(), StatusCode::OK);
    json_body(created).await["secret"].as_str().expect("the response has the secret").to_owned()
}
