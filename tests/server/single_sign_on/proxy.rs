//! Tests the identity headers of an authenticating proxy.

use futures_util::future::join_all;
use raftsman_test_kit::wait;
use reqwest::Method;
use serde_json::{Value, json};

use super::{Browser, cluster_with, describe_caller, sessions_of};
use crate::support::cluster::Cluster;
use crate::support::dynamic_client::DynamicClient;

async fn behind_proxy(count: usize, address: &str) -> (Cluster, DynamicClient) {
    let settings =
        [("proxy_user_header", "X-User"), ("proxy_groups_header", "X-Groups"), ("proxy_addresses", address)];
    cluster_with(count, &settings).await
}

/// Describes the caller of a request with these headers, or its rejection.
async fn caller(mut browser: Browser, headers: &[(&str, &str)]) -> String {
    let add = |get| {
        headers
            .iter()
            .fold(get, |get: reqwest::RequestBuilder, (name, value)| get.header(*name, value.as_bytes()))
    };
    let page = browser.send(Method::GET, "/v1/access/caller", add).await;
    let body: Value = serde_json::from_str(&page.text).expect("the JSON is valid");
    body["error"]["message"]
        .as_str()
        .map_or_else(|| describe_caller(&body), |error| format!("{} {error}", page.status))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn identity_header_is_ignored_from_an_unlisted_address() {
    let (cluster, admin) = behind_proxy(1, "192.0.2.7").await;
    // The connection comes from a trusted proxy for `X-Forwarded-For`, which names the listed address.
    let browser = Browser { address: "192.0.2.7".into(), ..Browser::new(&cluster, 0) };
    let result = caller(browser, &[("x-user", "ops-user"), ("x-groups", "admins")]).await;
    assert!(
        result.starts_with("401 a token is missing") && result.contains("127.0.0.1 is not in"),
        "{result}"
    );
    assert!(sessions_of(&admin).await.is_empty());
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn identity_headers_are_evaluated_for_each_request() {
    let (cluster, admin) = behind_proxy(1, "127.0.0.0/8").await;
    let (user, admins) = (("x-user", "ops-user"), ("x-groups", "other, admins"));
    let page = join_all((0..8).map(async |_| caller(Browser::new(&cluster, 0), &[user, admins]).await)).await;
    assert_eq!((page, sessions_of(&admin).await.len()), (vec!["ops-user ADMIN".to_owned(); 8], 1));

    let (valid, revoked) = (format!("Bearer {}", admin.token), format!("rft_aaaaaaaa_{}", "0".repeat(64)));
    let revoked_bearer = format!("Bearer {revoked}");
    for (headers, expected) in [
        (vec![user, ("x-groups", "trade")], "ops-user OPERATOR trade"),
        (vec![("x-user", "值班"), ("x-groups", "staff")], "值班 VIEWER"),
        (vec![("x-user", "Lead@example.com")], "Lead@example.com OPERATOR"),
        (
            vec![user],
            "401 ops-user has no access to this cluster: the login reported no groups. Ask the platform team",
        ),
        (vec![admins], "401 a token is missing"),
        (vec![("x-user", ""), admins], "401 a token is missing"),
        (vec![user, ("x-user", "other"), admins], "401 the proxy's header x-user occurs more than once"),
        (vec![user, admins, ("authorization", "Bearer the.proxys.jwt")], "ops-user ADMIN"),
        (vec![user, admins, ("authorization", &valid)], "first ADMIN"),
        (vec![user, admins, ("authorization", &revoked_bearer)], "401 unknown token"),
        (vec![user, admins, ("cookie", &format!("raftsman-token={revoked}"))], "ops-user ADMIN"),
    ] {
        let result = caller(Browser::new(&cluster, 0), &headers).await;
        assert!(result.starts_with(expected), "{headers:?}: {result}");
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn proxy_identity_reaches_the_leader_and_revocation_ends_its_streams() {
    let (cluster, admin) = behind_proxy(3, "127.0.0.1").await;
    let mut browser = Browser::new(&cluster, (cluster.leader().await + 1) % 3);
    let identify =
        |request: reqwest::RequestBuilder| request.header("x-user", "ops-user").header("x-groups", "admins");
    // A follower relays this call to the leader's client port, which checks the caller again.
    let relayed = |post| identify(post).header("content-type", "application/json").body("{}");
    let page = browser.send(Method::POST, "/v1/cluster/finish-upgrade", relayed).await;
    assert_eq!(page.status, 200, "{page:?}");

    let tail = crate::support::http_client::http().get(format!("{}/v1/leadership", browser.node_url));
    let stream = identify(tail).send().await.unwrap();
    let [first] = sessions_of(&admin).await.try_into().unwrap();
    assert_eq!((&first["name"], &first["method"]), (&json!("ops-user"), &json!("proxy")));
    admin.ok("RevokeToken", json!({ "token_id": first["session_id"] })).await;
    let rest = wait::within("the stream to end", stream.text()).await.unwrap();
    assert!(rest.contains("UNAUTHENTICATED"), "{rest}");

    assert_eq!(caller(browser, &[("x-user", "ops-user"), ("x-groups", "admins")]).await, "ops-user ADMIN");
    let [second] = sessions_of(&admin).await.try_into().unwrap();
    assert_ne!(second["session_id"], first["session_id"]);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn follower_shows_live_progress_to_a_proxy_identity() {
    let (cluster, admin) = behind_proxy(3, "127.0.0.1").await;
    let id = admin.submit(json!({ "task_id": "t", "node_group": "trade", "kind": "k" })).await;
    let as_worker = |field: &str, value: Value| json!({ "node_group": "trade", "identity": "w", "start_number": "1", field: value });
    let started = async || admin.ok("Poll", as_worker("capacity", 1.into())).await["jobs"].get(0).cloned();
    let execution = wait::until_async("an execution", started).await["execution"].take();
    let follower = (cluster.leader().await + 1) % 3;
    wait::until_async("the progress", async || {
        admin
            .ok("Report", as_worker("progress", json!([{ "execution": execution, "done": 7, "total": 9 }])))
            .await;
        let identify = |get: reqwest::RequestBuilder| get.header("x-user", "ann").header("x-groups", "staff");
        let page =
            Browser::new(&cluster, follower).send(Method::GET, &format!("/v1/jobs/{id}"), identify).await;
        serde_json::from_str::<Value>(&page.text).unwrap()["job"]["run"]["progress"]["done"] == 7
    })
    .await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn follower_keeps_one_session_for_each_person_and_serves_them_without_a_quorum() {
    let (cluster, admin) = behind_proxy(3, "127.0.0.1").await;
    let follower = (cluster.leader().await + 1) % 3;
    let visit = async |number: usize| {
        caller(Browser::new(&cluster, follower), &[("x-user", &format!("u{number}")), ("x-groups", "staff")])
            .await
    };
    let in_turn = async |first: usize| {
        for number in (first..40).step_by(4) {
            assert_eq!(visit(number).await, format!("u{number} VIEWER"));
        }
    };
    for _ in 0..2 {
        join_all((0..4).map(&in_turn)).await;
    }
    assert_eq!(sessions_of(&admin).await.len(), 40);

    for other in [follower + 1, follower + 2] {
        cluster.nodes[other % 3].shutdown().await;
    }
    let is_unavailable = async || visit(99).await.starts_with("503 cannot start a login session");
    wait::until_async("a retryable error for a new user", is_unavailable).await;
    assert_eq!(visit(0).await, "u0 VIEWER");
    cluster.nodes[follower].shutdown().await;
}
