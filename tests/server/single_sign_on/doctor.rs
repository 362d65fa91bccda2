//! Tests that `raftsman doctor` finds each wrong setting, and only that one.

use axum::Router;
use axum::routing::get;
use serde_json::{Value, json};

use super::Setup;
use crate::support::child_process::run_cli;

/// Returns the failed checks of single sign-on, each with its fix.
async fn failures(setup: &Setup) -> Vec<String> {
    let output = run_cli(&setup.admin, &["doctor", "-o", "jsonl"]).await;
    let rows = serde_json::Deserializer::from_slice(&output.stdout).into_iter::<Value>().map(Result::unwrap);
    let rows: Vec<Value> = rows.filter(|row| row["check"] == "single sign-on").collect();
    assert!(!rows.is_empty(), "{output:?}");
    let failed = rows.iter().filter(|row| row["state"] != "ok");
    let failed: Vec<String> = failed.map(|row| format!("{} {}", row["found"], row["cure"])).collect();
    assert!(failed.is_empty() || output.status.code() == Some(8), "{output:?}");
    failed
}

async fn assert_only_failure(setup: &Setup, expected: &[&str]) {
    let failed = failures(setup).await;
    assert!(
        failed.len() == 1 && expected.iter().all(|part| failed[0].contains(part)),
        "{expected:?}: {failed:?}"
    );
}

/// Starts a cluster whose redirect URL is at `path` on a server that has a console only below `/tools`.
async fn with_console_at(path: &str) -> Setup {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port is free");
    let origin = format!("http://{}", listener.local_addr().expect("the listener is bound"));
    let options =
        json!({ "consoles": [{ "redirect_url": format!("{origin}/tools/sso/callback") }] }).to_string();
    let router = Router::new().route("/tools/sso/options", get(async move || options));
    tokio::spawn(async move { axum::serve(listener, router).await });
    let redirect_url = format!("{origin}{path}");
    let setup = Setup::start(1, &[("redirect_urls", &redirect_url)]).await;
    setup.provider.behaviour().redirect_urls = vec![redirect_url];
    setup
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn doctor_diagnoses_a_wrong_issuer_redirect_url_clock_or_secret() {
    let setup = with_console_at("/tools/sso/callback").await;
    assert_eq!(failures(&setup).await, [""; 0]);
    let correct = setup.provider.behaviour().clone();
    let with_slash = format!("{}/", setup.provider.issuer());
    for (discovery, expected) in [
        (json!({ "issuer": with_slash }), ["issuer: ", "final slash"]),
        (json!({ "issuer": "https://login.example/{tenantid}/v2.0" }), ["issuer: ", "the id of your tenant"]),
        (json!({ "token_endpoint": "ftp://login.example/token" }), ["issuer: ", "not an https URL"]),
        (json!({ "jwks_uri": null }), ["issuer: ", "missing field `jwks_uri`"]),
        (json!({ "code_challenge_methods_supported": ["plain"] }), ["issuer: ", "PKCE"]),
        (json!({ "padding": "x".repeat(2 << 20) }), ["issuer: ", "larger than"]),
    ] {
        setup.provider.behaviour().discovery = discovery;
        assert_only_failure(&setup, &expected).await;
    }
    for (seconds, direction) in [(600, "behind"), (-600, "ahead of")] {
        *setup.provider.behaviour() = correct.clone();
        setup.provider.behaviour().clock_ahead_seconds = seconds;
        assert_only_failure(&setup, &["clock: ", direction, "NTP"]).await;
    }
    *setup.provider.behaviour() = correct.clone();
    setup.provider.behaviour().redirect_urls.clear();
    assert_only_failure(&setup, &["redirect URL: ", "register exactly this URL"]).await;
    *setup.provider.behaviour() = correct;
    std::fs::write(&setup.secret_file, "outdated").unwrap();
    assert_only_failure(&setup, &["client: ", "invalid_client"]).await;
    std::fs::remove_file(&setup.secret_file).unwrap();
    assert_only_failure(&setup, &["client: ", "cannot read sso.client_secret_file"]).await;
    setup.cluster.stop().await;

    let without_prefix = with_console_at("/sso/callback").await;
    assert_only_failure(&without_prefix, &["redirect URL: ", "path prefix"]).await;
    without_prefix.cluster.stop().await;
}
