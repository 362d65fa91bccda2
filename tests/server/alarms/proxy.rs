//! Tests notifications through an HTTP proxy on loopback.

use axum::http::{HeaderMap, StatusCode, Uri};
use raftsman::jobtracker::alarm::{ProxyOptions, WebhookOptions};
use raftsman::protocol::pb;
use raftsman::state_machine::schema::target::WriteOnly;
use tokio::net::TcpListener;

use super::webhook::alarms;
use crate::support::cluster::Cluster;
use crate::support::receivers::http_receiver;

/// Starts a proxy that rejects each request and quotes it. Returns its URL, which has credentials.
async fn rejecting_proxy() -> String {
    let reject = async |uri: Uri, headers: HeaderMap| {
        let credentials = headers["proxy-authorization"].to_str().expect("the value is text");
        (StatusCode::BAD_REQUEST, format!("{credentials} may not reach {uri}\n"))
    };
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port is free");
    let url = format!("http://ann:s3cret@{}", listener.local_addr().expect("the listener is bound"));
    tokio::spawn(async move { axum::serve(listener, axum::Router::new().fallback(reject)).await });
    url
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn proxy_is_used_unless_the_host_is_an_exception_and_its_error_is_shown_without_secrets() {
    let (url, inbox) = http_receiver(|_| StatusCode::OK).await;
    let proxy = WriteOnly::new(rejecting_proxy().await);
    let (origin, _) = url.rsplit_once('/').expect("the URL has a path");
    let rejected =
        format!("the webhook responded with 400 Bad Request: Basic *** may not reach {origin}/***");
    for (exception, error) in [("corp.example", rejected.as_str()), ("127.0.0.0/8", "")] {
        let cluster = Cluster::with(1, |options| {
            let name = "ops".parse().expect("the name is valid");
            options.alarms.webhooks =
                vec![WebhookOptions { name, url: url.clone(), secret_file: None, bot: None }];
            options.alarms.proxy =
                Some(ProxyOptions { url: proxy.clone(), exceptions: vec![exception.into()] });
        })
        .await;
        let request = pb::TestTargetRequest { target: "ops".into(), idempotency: None };
        let response = alarms(&cluster, 0).await.test_target(request).await.expect("the target exists");
        assert_eq!(response.into_inner().error, error);
        assert_eq!(inbox.all().iter().any(|post| post.body["state"] == "test"), error.is_empty());
        cluster.stop().await;
    }
}
