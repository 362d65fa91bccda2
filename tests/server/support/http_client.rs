//! Sends JSON requests with an ordinary HTTP client.

use raftsman_test_kit::wait;
use reqwest::{Client, ClientBuilder, Method, Response, StatusCode};
use serde_json::Value;

use crate::support::cluster::Cluster;

/// Returns an ordinary HTTP client.
pub(crate) fn http() -> Client {
    http_builder().build().expect("the client settings are valid")
}

/// Returns the settings that all HTTP clients of these tests start from. hyper may never complete a request
/// that is being queued while its connection closes, and the timeout turns such a hang into a failure.
pub(crate) fn http_builder() -> ClientBuilder {
    let _already_installed = std::sync::Arc::unwrap_or_clone(raftsman_net::tls::provider()).install_default();
    Client::builder().timeout(wait::TIMEOUT)
}

pub(crate) fn url(cluster: &Cluster, path: &str) -> String {
    format!("http://{}{path}", cluster.nodes[0].client_addr())
}

pub(crate) async fn send_json(
    cluster: &Cluster,
    method: Method,
    path: &str,
    token: Option<&str>,
    body: Value,
) -> Response {
    let mut request = http().request(method.clone(), url(cluster, path));
    if method != Method::GET {
        request = request.header("content-type", "application/json").body(body.to_string());
    }
    if let Some(token) = token {
        request = request.bearer_auth(token);
    }
    request.send().await.expect("the node responds")
}

pub(crate) async fn json_body(response: Response) -> Value {
    serde_json::from_str(&response.text().await.expect("the body is readable")).expect("the JSON is valid")
}

/// A client address that differs from 127.0.0.1, from which JobTrackers call each other.
pub(crate) const CLIENT_IP: &str = "127.0.0.2";

fn client_with_own_ip() -> Client {
    let ip = CLIENT_IP.parse::<std::net::IpAddr>().expect("an address");
    http_builder().local_address(ip).build().expect("the client settings are valid")
}

/// Sends a request from [`CLIENT_IP`], and returns the status and the JSON body of the response.
pub(crate) async fn send_from_client_ip(
    cluster: &Cluster,
    node: usize,
    (method, path): (Method, &str),
    token: &str,
    body: Value,
) -> (StatusCode, Value) {
    let url = format!("http://{}{path}", cluster.nodes[node].client_addr());
    let mut request = client_with_own_ip().request(method.clone(), url).bearer_auth(token);
    if method != Method::GET {
        request = request.header("content-type", "application/json").body(body.to_string());
    }
    // The node must not trust a client's own claim that a JobTracker relayed the request.
    let response = request.header("x-raftsman-relayed", "7").send().await.expect("the node responds");
    let (status, text) = (response.status(), response.text().await.expect("the body is readable"));
    (status, serde_json::from_str(&text).unwrap_or(Value::Null))
}
