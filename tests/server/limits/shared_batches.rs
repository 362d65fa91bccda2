//! Tests that a batch which an SDK has formed from single submits cannot exceed a rate limit by more than a second.

use raftsman::protocol::SHARED_HEADER;
use reqwest::{Method, StatusCode};
use serde_json::json;

use crate::support::auth::cluster_with_auth;
use crate::support::http_client::{http, send_json, url};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn shared_batch_above_a_rate_limit_is_rejected() {
    let (cluster, admin) = cluster_with_auth(1).await;
    let is_too_large = async |jobs: usize, is_shared: bool| {
        let job = |n| json!({ "task_id": format!("t{n}"), "node_group": "g", "kind": "echo" });
        let body = json!({ "jobs": (0..jobs).map(job).collect::<Vec<_>>() }).to_string();
        let request = http().post(url(&cluster, "/v1/jobs/batch")).bearer_auth(&admin);
        let request = if is_shared { request.header(SHARED_HEADER, "1") } else { request };
        let response = request.header("content-type", "application/json").body(body).send().await;
        response.unwrap().status() == StatusCode::PAYLOAD_TOO_LARGE
    };
    for limit in ["group_submits_max", "token_submits_max"] {
        for rate in [5, 0] {
            let changes = json!({ "changes": [{ "name": limit, "value": rate }] });
            let set = send_json(&cluster, Method::POST, "/v1/limits", Some(&admin), changes).await;
            assert_eq!(set.status(), StatusCode::OK);
            let rejected =
                [is_too_large(5, true).await, is_too_large(6, true).await, is_too_large(6, false).await];
            assert_eq!(rejected, [false, rate == 5, false], "{limit} = {rate}");
        }
    }
    cluster.stop().await;
}
