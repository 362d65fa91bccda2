//! Tests stored notification targets and the isolation of delivery failures, with receivers on loopback.

use std::sync::Arc;
use std::time::Duration;

use axum::http::StatusCode;
use raftsman::jobtracker::alarm::{AlarmOptions, MailOptions, MailSecurity, WebhookOptions};
use raftsman::protocol::pb::alarm_service_client::AlarmServiceClient;
use raftsman::protocol::{RpcError, pb};
use raftsman_test_kit::wait;
use tokio::net::TcpListener;
use tokio::sync::Semaphore;
use tonic::transport::Channel;

use crate::support::cluster::Cluster;
use crate::support::raw_grpc::{RawTracker, job};
use crate::support::raw_http::get_text;
use crate::support::receivers::{
    Inbox, Post, URL_TOKEN, http_receiver, smtp_server_with_login, unreliable_smtp_server,
};

/// Options under which a job without a TaskTracker raises `no_tasktracker` at once.
fn quick_alarms() -> AlarmOptions {
    let mut alarms = AlarmOptions {
        evaluate_every: Duration::from_millis(50),
        recover_after: Duration::from_millis(200),
        ..AlarmOptions::default()
    };
    alarms.thresholds.no_tasktracker_after = Duration::ZERO;
    alarms
}

async fn start(nodes: usize, alarms: AlarmOptions) -> Cluster {
    let cluster = Cluster::with(nodes, |options| options.alarms = alarms.clone()).await;
    cluster.leader().await;
    cluster
}

async fn client(cluster: &Cluster, node: usize) -> AlarmServiceClient<Channel> {
    AlarmServiceClient::new(cluster.channel(node).await)
}

/// A target for the `no_tasktracker` alarms of these node groups, or of all if there are none.
fn target(name: &str, format: pb::TargetFormat, url: &str, groups: &[&str]) -> pb::SetTargetRequest {
    let node_groups = groups.iter().map(|group| (*group).to_owned()).collect();
    pb::SetTargetRequest {
        target: name.into(),
        format: format.into(),
        url: url.into(),
        route: Some(pb::TargetRoute {
            node_groups,
            rules: vec!["no_tasktracker".into()],
            ..Default::default()
        }),
        ..Default::default()
    }
}

/// Returns whether the target is new.
async fn set(cluster: &Cluster, node: usize, request: pb::SetTargetRequest) -> bool {
    client(cluster, node).await.set_target(request).await.expect("the target is valid").into_inner().created
}

/// Stores a webhook with a receiver that accepts everything.
async fn add_webhook(cluster: &Cluster, name: &str, groups: &[&str]) -> Inbox<Post> {
    let (url, inbox) = http_receiver(|_| StatusCode::OK).await;
    set(cluster, 0, target(name, pb::TargetFormat::Webhook, &url, groups)).await;
    inbox
}

async fn raise(cluster: &Cluster, node: usize, groups: &[&str]) {
    let jobs = groups.iter().map(|group| pb::Job { node_group: (*group).into(), ..job("t1") }).collect();
    let request = pb::SubmitRequest { jobs, idempotency: None };
    cluster.jobs(node).await.submit(request).await.expect("the jobs are accepted");
}

async fn list(cluster: &Cluster, node: usize) -> pb::ListAlarmsResponse {
    let request = pb::ListAlarmsRequest { rule: "no_tasktracker".into(), ..Default::default() };
    client(cluster, node).await.list_alarms(request).await.expect("alarms can be listed").into_inner()
}

async fn wait_for_alarm(inbox: &Inbox<Post>, subject: &str, state: &str) -> Post {
    let description = format!("the alarm of {subject} to be reported as {state}");
    inbox.wait_for(&description, |post| post.body["subject"] == subject && post.body["state"] == state).await
}

fn subjects(inbox: &Inbox<Post>) -> Vec<String> {
    inbox.all().iter().map(|post| post.body["subject"].as_str().unwrap_or_default().to_owned()).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn targets_are_routed_changed_and_deleted_at_run_time() {
    let cluster = start(1, quick_alarms()).await;
    let all = add_webhook(&cluster, "all", &[]).await;
    let first = add_webhook(&cluster, "team", &["b"]).await;
    raise(&cluster, 0, &["a", "b"]).await;
    wait_for_alarm(&all, "a", "raised").await;
    wait_for_alarm(&first, "b", "raised").await;

    let second = add_webhook(&cluster, "team", &["c", "d"]).await;
    raise(&cluster, 0, &["c"]).await;
    wait_for_alarm(&second, "c", "raised").await;

    for existed in [true, false] {
        let request = pb::DeleteTargetRequest { target: "team".into(), idempotency: None };
        let response = client(&cluster, 0).await.delete_target(request).await.expect("the name is valid");
        assert_eq!(response.into_inner().deleted, existed);
    }
    for group in ["d", "e"] {
        raise(&cluster, 0, &[group]).await;
        wait_for_alarm(&all, group, "raised").await;
    }
    assert_eq!(subjects(&first), ["b"]);
    assert_eq!(subjects(&second), ["c"]);
    assert_eq!(list(&cluster, 0).await.targets.len(), 1);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn target_that_is_deleted_during_a_delivery_gets_nothing_more() {
    let cluster = start(1, quick_alarms()).await;
    let witness = add_webhook(&cluster, "witness", &[]).await;
    raise(&cluster, 0, &["a", "b", "c"]).await;
    wait_for_alarm(&witness, "c", "raised").await;
    let (requests, responses) = (Inbox::new(), Arc::new(Semaphore::new(0)));
    let (received, allowed) = (requests.clone(), Arc::clone(&responses));
    let app = axum::Router::new().fallback(move || async move {
        received.add(());
        drop(allowed.acquire().await);
    });
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port is free");
    let url = format!("http://{}/", listener.local_addr().expect("the listener is bound"));
    tokio::spawn(async move { axum::serve(listener, app).await });
    set(&cluster, 0, target("slow", pb::TargetFormat::Webhook, &url, &[])).await;
    requests.wait_for("the first notification", |()| true).await;

    let request = pb::DeleteTargetRequest { target: "slow".into(), idempotency: None };
    client(&cluster, 0).await.delete_target(request).await.expect("the name is valid");
    responses.add_permits(1);
    raise(&cluster, 0, &["d"]).await;
    wait_for_alarm(&witness, "d", "raised").await;
    assert_eq!(requests.all().len(), 1);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_target_gets_no_earlier_recoveries() {
    let cluster = start(1, quick_alarms()).await;
    let old = add_webhook(&cluster, "old", &[]).await;
    raise(&cluster, 0, &["a"]).await;
    wait_for_alarm(&old, "a", "raised").await;
    let _tracker = RawTracker::attach(cluster.channel(0).await, "a", 4).await;
    wait_for_alarm(&old, "a", "recovered").await;
    // A target's age is known to within one scan. This notification proves that a scan began after the recovery.
    raise(&cluster, 0, &["b"]).await;
    wait_for_alarm(&old, "b", "raised").await;
    let new = add_webhook(&cluster, "new", &[]).await;
    wait_for_alarm(&new, "b", "raised").await;
    assert_eq!(subjects(&new), ["b"]);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn url_and_secret_are_used_but_never_returned() {
    let cluster = start(1, quick_alarms()).await;
    let (url, inbox) = http_receiver(|_| StatusCode::FOUND).await;
    let mut request = target("ops", pb::TargetFormat::Webhook, &url, &[]);
    request.secret = Some("signing-key".into());
    request.idempotency = Some(pb::Idempotency { request_id: "r1".into(), ..Default::default() });
    assert!(set(&cluster, 0, request.clone()).await);
    assert!(set(&cluster, 0, request).await, "a retry returns the original response");
    assert!(!set(&cluster, 0, target("ops", pb::TargetFormat::Webhook, "", &["a"])).await);
    raise(&cluster, 0, &["a"]).await;
    assert!(wait_for_alarm(&inbox, "a", "raised").await.is_signed);

    let listed = wait::until_async("the failure to be listed", async || {
        Some(list(&cluster, 0).await).filter(|listed| !listed.targets[0].error.is_empty())
    })
    .await;
    assert_eq!((listed.targets[0].host.as_str(), listed.targets[0].has_secret), ("127.0.0.1", true));
    let request = pb::TestTargetRequest { target: "ops".into(), idempotency: None };
    let tested =
        client(&cluster, 0).await.test_target(request).await.expect("the target exists").into_inner();
    assert!(tested.error.contains("redirects are not followed"), "{tested:?}");
    let (_, metrics) = get_text(cluster.nodes[0].client_addr(), "/metrics").await;
    let output = format!("{listed:?} {tested:?} {metrics}");
    assert!(!output.contains(URL_TOKEN) && !output.contains("signing-key"), "{output}");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn next_leader_resolves_a_pagerduty_incident_and_last_node_reports_itself() {
    let mut alarms = quick_alarms();
    alarms.thresholds.no_leader_after = raftsman::domain::Millis::from_secs(2);
    let cluster = start(3, alarms).await;
    let first = cluster.leader().await;
    let (url, inbox) = http_receiver(|_| StatusCode::ACCEPTED).await;
    let mut request = target("pager", pb::TargetFormat::Pagerduty, &url, &[]);
    (request.secret, request.route) = (Some("integration-key".into()), None);
    set(&cluster, (first + 1) % 3, request).await;
    raise(&cluster, first, &["a"]).await;
    let trigger = inbox
        .wait_for("the incident to be triggered", |post| post.body["payload"]["class"] == "no_tasktracker")
        .await;
    assert_eq!(trigger.body["routing_key"], "integration-key");

    cluster.nodes[first].shutdown().await;
    let second = cluster.leader_among(&[0, 1, 2].map(|node| node != first)).await;
    let tracker = RawTracker::attach(cluster.channel(second).await, "a", 4).await;
    let resolves = |post: &Post| {
        post.body["event_action"] == "resolve" && post.body["dedup_key"] == trigger.body["dedup_key"]
    };
    inbox.wait_for("the incident to be resolved", resolves).await;
    drop(tracker);

    cluster.nodes[second].shutdown().await;
    inbox.wait_for("the last node's alarm", |post| post.body["payload"]["class"] == "no_leader").await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unreachable_target_is_reported_to_the_others_and_shown_by_every_node() {
    let cluster = start(3, quick_alarms()).await;
    let leader = cluster.leader().await;
    let (broken, _inbox) = http_receiver(|_| StatusCode::SERVICE_UNAVAILABLE).await;
    set(&cluster, leader, target("broken", pb::TargetFormat::Webhook, &broken, &[])).await;
    let (url, inbox) = http_receiver(|_| StatusCode::OK).await;
    let ops = target("ops", pb::TargetFormat::Webhook, &url, &[]);
    set(&cluster, leader, pb::SetTargetRequest { incidents: true, route: None, ..ops }).await;
    raise(&cluster, leader, &["a"]).await;
    assert_eq!(wait_for_alarm(&inbox, "a", "raised").await.body["incident"]["jobs"][0]["task_id"], "t1");
    assert_eq!(wait_for_alarm(&inbox, "broken", "raised").await.body["rule"], "target_failing");
    for node in 0..3 {
        wait::until_async("the error", async || list(&cluster, node).await.targets[0].error.contains("503"))
            .await;
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failing_notification_is_retried_and_does_not_block_others() {
    let cluster = start(1, quick_alarms()).await;
    let (url, inbox) = http_receiver(|body| match body["subject"].as_str() {
        Some("a") => StatusCode::BAD_REQUEST,
        Some("b") => StatusCode::INTERNAL_SERVER_ERROR,
        _ => StatusCode::OK,
    })
    .await;
    set(&cluster, 0, target("ops", pb::TargetFormat::Webhook, &url, &[])).await;
    raise(&cluster, 0, &["a", "b", "c"]).await;
    wait_for_alarm(&inbox, "c", "raised").await;
    let is_retried = async || subjects(&inbox).iter().filter(|subject| *subject == "a").count() > 1;
    wait::until_async("a retry of the rejected notification", is_retried).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn alarm_storm_becomes_few_chat_messages() {
    let cluster = start(1, quick_alarms()).await;
    let groups: Vec<String> = (0..30).map(|n| format!("<!group{n}>")).collect();
    raise(&cluster, 0, &groups.iter().map(String::as_str).collect::<Vec<_>>()).await;
    wait::until_async("all alarms to be raised", async || list(&cluster, 0).await.alarms.len() == 30).await;
    let (url, inbox) = http_receiver(|_| StatusCode::OK).await;
    set(&cluster, 0, target("chat", pb::TargetFormat::Slack, &url, &[])).await;
    wait::until_async("all alarms to be sent", async || list(&cluster, 0).await.targets[0].sent >= 30).await;
    let texts: Vec<String> = inbox.all().iter().map(|post| post.body["text"].to_string()).collect();
    // The last ten incidents may get a message each.
    assert!(texts.len() <= 13, "{texts:#?}");
    let text = texts.concat();
    assert!((0..30).all(|n| text.contains(&format!("&lt;!group{n}&gt;"))) && !text.contains('<'), "{text}");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn email_survives_a_stalled_connection_and_rejected_recipients() {
    let (port, inbox) = unreliable_smtp_server().await;
    let mail = MailOptions {
        host: "127.0.0.1".into(),
        port,
        security: MailSecurity::Plain,
        user: String::new(),
        password_file: "".into(),
        from: "raftsman@example.com".into(),
        to: Vec::new(),
        batch: Duration::ZERO,
        timeout: Duration::from_secs(2),
    };
    let cluster = start(1, AlarmOptions { mail: Some(mail), ..quick_alarms() }).await;
    let mut request = target("team", pb::TargetFormat::Mail, "", &[]);
    request.recipients = ["gone", "grey", "ops"].map(|name| format!("{name}@example.com")).to_vec();
    set(&cluster, 0, request).await;
    raise(&cluster, 0, &["a"]).await;
    inbox
        .wait_for("the email to the deferred recipient", |recipients| *recipients == ["grey@example.com"])
        .await;
    assert_eq!(inbox.all()[0], ["ops@example.com"]);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn configured_name_and_email_without_smtp_are_rejected() {
    let (url, _inbox) = http_receiver(|_| StatusCode::OK).await;
    let name = "ops".parse().expect("the name is valid");
    let webhooks = vec![WebhookOptions { name, url: url.clone(), secret_file: None, bot: None }];
    let cluster = start(1, AlarmOptions { webhooks, ..quick_alarms() }).await;
    let mut client = client(&cluster, 0).await;
    let mut mail = target("team", pb::TargetFormat::Mail, "", &[]);
    mail.recipients = vec!["ops@example.com".into()];
    let delete = pb::DeleteTargetRequest { target: "ops".into(), idempotency: None };
    for (status, expected) in [
        (
            client.set_target(target("ops", pb::TargetFormat::Slack, &url, &[])).await.err(),
            "in the configuration",
        ),
        (client.delete_target(delete).await.err(), "in the configuration"),
        (client.set_target(mail).await.err(), "set smtp.host"),
    ] {
        let error = RpcError::from(status.expect("the call is rejected"));
        assert!(error.violations[0].problem.contains(expected), "{error}");
    }
    assert!(list(&cluster, 0).await.targets[0].configured);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn email_logs_in_and_never_sends_the_password_without_the_required_tls() {
    for (security, password, problem, expected) in [
        (MailSecurity::Plain, "right\n", None, &["EHLO", "AUTH", "MAIL", "RCPT", "DATA"][..]),
        (MailSecurity::Plain, "wrong\n", Some("bad credentials"), &["EHLO", "AUTH"][..]),
        (MailSecurity::StartTls, "right\n", Some("smtp.security"), &["EHLO"][..]),
    ] {
        let (port, inbox) = smtp_server_with_login().await;
        let file = tempfile::NamedTempFile::new().expect("a temporary file");
        std::fs::write(file.path(), password).expect("the password is written");
        let mail = MailOptions {
            host: "127.0.0.1".into(),
            port,
            security,
            user: "ann".into(),
            password_file: file.path().into(),
            from: "raftsman@example.com".into(),
            to: Vec::new(),
            batch: Duration::ZERO,
            timeout: wait::TIMEOUT,
        };
        let cluster = start(1, AlarmOptions { mail: Some(mail), ..quick_alarms() }).await;
        let mut request = target("team", pb::TargetFormat::Mail, "", &[]);
        request.recipients = vec!["ops@example.com".into()];
        set(&cluster, 0, request).await;
        let request = pb::TestTargetRequest { target: "team".into(), idempotency: None };
        let tested = client(&cluster, 0).await.test_target(request).await.expect("the target exists");
        let error = tested.into_inner().error;
        assert!(problem.map_or(error.is_empty(), |problem| error.matches(problem).count() == 1), "{error}");
        let commands = inbox.all();
        let verbs: Vec<&str> =
            commands.iter().map(|line| &line[..4]).filter(|verb| *verb != "QUIT").collect();
        assert_eq!(verbs, expected);
        cluster.stop().await;
    }
}
