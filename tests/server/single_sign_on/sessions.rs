//! Tests the lifetime of login sessions, and how they appear in lists and records.

use raftsman::protocol::{Reason, RpcError};
use raftsman_test_kit::wait;
use reqwest::Method;
use serde_json::{Value, json};

use super::{Setup, whoami};
use crate::support::child_process::run_cli;
use crate::support::dynamic_client::{DynamicClient, Responses, text};

/// Reads a stream until it fails.
pub(super) async fn end_of(mut stream: Responses) -> RpcError {
    let end = async {
        loop {
            if let Err(error) =
                stream.next().await.map(|message| message.expect("the stream ends only with an error"))
            {
                return error;
            }
        }
    };
    wait::within("the stream to end", end).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn session_works_on_every_node_survives_a_leader_change_and_ends_when_revoked() {
    let setup = Setup::start(3, &[]).await;
    let (cluster, leader) = (&setup.cluster, setup.cluster.leader().await);
    let (one, two) = ((leader + 1) % 3, (leader + 2) % 3);
    let mut token = String::new();
    // Followers learn of a commit later than the leader, so the immediate use races with replication.
    for (begin, finish) in [(one, leader), (leader, one), (one, two)].repeat(3) {
        let mut browser = setup.browser(begin);
        let callback = browser.authorize("").await.unwrap();
        browser.node_url = setup.browser(finish).node_url;
        browser.get(&callback).await;
        token = browser.cookies["raftsman-token"].clone();
        for node in [two, one, leader] {
            assert_eq!(whoami(&DynamicClient::new(cluster, node, &token)).await, "ops-user ADMIN");
        }
    }
    cluster.nodes[leader].shutdown().await;
    cluster.leader_among(&[0, 1, 2].map(|node| node != leader)).await;
    let person = [one, two].map(|node| DynamicClient::new(cluster, node, &token));
    let mut streams = Vec::new();
    for (number, client) in person.iter().enumerate() {
        client.submit(json!({ "task_id": format!("t{number}"), "node_group": "trade", "kind": "k" })).await;
        streams.push(client.open("TailLogs", json!({})).await.unwrap());
    }
    let admin = DynamicClient::new(cluster, one, &setup.admin.token);
    admin.ok("RevokeToken", json!({ "token_id": person[0].token_id() })).await;
    for (stream, client) in streams.into_iter().zip(&person) {
        let error = end_of(stream).await;
        assert!(error.reason == Reason::Unauthenticated && error.message.contains("has ended"), "{error}");
        assert!(client.is_rejected().await);
    }
    for node in [one, two] {
        cluster.nodes[node].shutdown().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn audit_log_and_job_history_show_the_person() {
    let setup = Setup::start(1, &[]).await;
    setup.provider.behaviour().claims = json!({ "groups": ["trade", "staff"] });
    let mut browser = setup.browser(0);
    browser.login("").await;
    let person = DynamicClient::new(&setup.cluster, 0, &browser.cookies["raftsman-token"]);
    let job = |group| json!({ "task_id": "t", "node_group": group, "kind": "k", "trigger_delay": "1h" });
    let denied = person.call("SubmitJob", json!({ "job": job("billing") })).await.unwrap_err();
    assert!(denied.message.starts_with("user \"ops-user\" is not authorized"), "{denied}");
    let id = person.submit(job("trade")).await;
    let patch = |patch: reqwest::RequestBuilder| {
        patch
            .header("content-type", "application/json")
            .body(r#"{"job":{"priority":7},"update_mask":"priority"}"#)
    };
    assert_eq!(browser.send(Method::PATCH, &format!("/v1/jobs/{id}"), patch).await.status, 200);
    for call in ["GetJob", "ListRevisions"] {
        let response = person.ok(call, json!({ "job_id": id })).await.to_string();
        assert!(response.contains("\"ops-user\""), "{call}: {response}");
    }

    assert_eq!(browser.send(Method::POST, "/logout", |post| post).await.status, 204);
    assert!(!browser.cookies.contains_key("raftsman-token"));
    assert!(person.is_rejected().await, "a copy of the cookie is useless");
    assert!(
        browser.get("/sso/login").await.location.ends_with("&prompt=login"),
        "the next person must log in"
    );
    let records = setup.admin.ok("ListAudit", json!({ "by": "ops-user" })).await["records"].clone();
    let describe = |record: &Value| ["what", "token_id", "address"].map(|field| text(&record[field]));
    let expected = ["auth logout", "job update", "auth login"]
        .map(|action| [action, person.token_id(), &browser.address].map(str::to_owned));
    assert_eq!(records.as_array().unwrap().iter().map(describe).collect::<Vec<_>>(), expected);
    setup.cluster.stop().await;
}

fn stored_sessions(setup: &Setup) -> usize {
    let node = &setup.cluster.nodes[0];
    node.with_state(|machine| {
        machine.tables().indexes().tokens().filter(|(id, _)| id.is_login_session()).count()
    })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn expired_session_ends_its_streams_and_a_later_login_deletes_it() {
    let setup = Setup::start(1, &[("session_lifetime", "3s")]).await;
    let open = async || {
        let person = setup.login(Value::Null).await.unwrap();
        Some((person.open("Subscribe", json!({})).await.ok()?, person))
    };
    let (stream, person) = wait::until_async("a stream to open before its session expires", open).await;
    assert!(end_of(stream).await.message.contains("has expired; log in again"));
    assert!(person.is_rejected().await && setup.sessions().await.is_empty());
    setup.login(Value::Null).await.unwrap();
    wait::until_async("the expired session to be deleted", async || stored_sessions(&setup) <= 1).await;
    assert_eq!(setup.admin.ok("ListAudit", json!({ "what": "auth logout" })).await["records"].get(0), None);
    setup.cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_persons_sessions_are_bounded_listed_apart_from_tokens_and_ended_together() {
    let setup = Setup::start(1, &[]).await;
    let colleague = setup.login(json!({ "sub": "id-2", "preferred_username": "colleague", "email": "c@example.com", "email_verified": true })).await.unwrap();
    let mut own = Vec::new();
    for _ in 0..22 {
        own.push(setup.login(Value::Null).await.unwrap());
    }
    wait::until_async("the surplus sessions to be deleted", async || stored_sessions(&setup) == 21).await;
    assert!(own[0].is_rejected().await && !own[21].is_rejected().await);
    own[21].ok("CreateToken", json!({ "name": "deploy", "role": "VIEWER" })).await;

    let cli = async |arguments: &[&str]| {
        let output = run_cli(&setup.admin, arguments).await;
        assert!(output.status.success(), "{output:?}");
        [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap())
    };
    assert_eq!(cli(&["auth", "list", "-o", "id"]).await[0].lines().count(), 2);
    for name in ["id-2", "C@example.com"] {
        assert_eq!(cli(&["auth", "sessions", name, "-o", "id"]).await[0].trim(), colleague.token_id());
    }
    let [_, notes] = cli(&["auth", "logout", "OPS-USER"]).await;
    assert!(notes.contains("ended 20 sessions") && notes.contains("the token \"deploy\""), "{notes}");
    assert!(own[21].is_rejected().await && !colleague.is_rejected().await);
    assert_eq!(run_cli(&setup.admin, &["auth", "logout", "ops-user"]).await.status.code(), Some(3));
    setup.cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn logout_ends_the_sessions_from_before_a_rename() {
    let setup = Setup::start(1, &[]).await;
    let earlier = setup.login(json!({ "preferred_username": "former-name" })).await.unwrap();
    setup.login(Value::Null).await.unwrap();
    assert!(run_cli(&setup.admin, &["auth", "logout", "ops-user"]).await.status.success());
    assert!(earlier.is_rejected().await);
    setup.cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_login_ends_the_browsers_previous_session_but_never_another_persons() {
    let setup = Setup::start(1, &[]).await;
    let colleague = setup.login(json!({ "sub": "id-2" })).await.unwrap();
    setup.provider.behaviour().claims = Value::Null;
    let mut browser = setup.browser(0);
    browser.login("").await;
    let first = DynamicClient::new(&setup.cluster, 0, &browser.cookies["raftsman-token"]);
    let callback = browser.authorize("").await.unwrap();
    assert!(!first.is_rejected().await, "the new login can still fail");
    browser.get(&callback).await;
    assert!(first.is_rejected().await);
    assert_eq!(
        setup.admin.ok("ListAudit", json!({ "what": "auth logout" })).await["records"][0]["by"],
        "ops-user"
    );

    for other in [&colleague, &setup.admin] {
        let mut forger = setup.browser(0);
        let callback = forger.authorize("").await.unwrap();
        let forged = format!(".{}.", other.token_id());
        forger.cookies.values_mut().for_each(|value| *value = value.replace("..", &forged));
        assert_eq!(forger.get(&callback).await.status, 303);
        assert!(!other.is_rejected().await);
    }
    setup.cluster.stop().await;
}
