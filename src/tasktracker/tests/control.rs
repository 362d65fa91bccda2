//! Tests the control of a running TaskTracker: concurrency changes, resource thresholds and the HTTP
//! endpoint.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use raftsman_connection::Token;
use raftsman_net::http_client::{self, ProxyPolicy, Trust};
use raftsman_net::tls::testing::TestCa;
use raftsman_platform::MachineInfo;
use raftsman_test_kit::wait;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use super::*;

/// Starts a TaskTracker, completes its handshake, and returns it with its session and handle.
async fn attached(
    node: &mut FakeNode,
    configure: impl FnOnce(TaskTrackerBuilder) -> TaskTrackerBuilder,
) -> (Tracker, FakeSession, TaskTrackerHandle) {
    node.leadership.announce(node.server.address, 1);
    let mut handle = None;
    let tracker = Tracker::start(&[node], |builder| {
        handle = Some(builder.handle());
        configure(builder)
    });
    let mut session = node.session().await;
    session.hello().await;
    session.welcome(1).await;
    assert_eq!(session.next().await, Some(pull(2)));
    (tracker, session, handle.expect("it was built"))
}

fn pull(free_slots: u32) -> ToCluster {
    ToCluster::Pull(pb::Pull { free_slots })
}

#[tokio::test]
async fn concurrency_change_is_reported_and_interrupts_nothing() {
    let mut node = FakeNode::start().await;
    let (tracker, mut session, handle) = attached(&mut node, |builder| builder).await;
    session.push(1, 1, "one").await;
    session.push(2, 1, "two").await;
    wait::until_async("two running jobs", async || handle.state().await.expect("it runs").running.len() >= 2)
        .await;
    handle.set_concurrency(1).await.expect("it runs");
    let response = async |session: &mut FakeSession| loop {
        match session.next().await.expect("the stream is open") {
            ToCluster::BizLogs(_) => {}
            other => return other,
        }
    };
    assert_eq!(response(&mut session).await, ToCluster::Resize(pb::Resize { slots: 1 }));
    assert_eq!(response(&mut session).await, pull(0));
    let state = handle.state().await.expect("it runs");
    assert_eq!((state.slots, state.free_slots, state.running.len()), (1, 0, 2));
    tracker.release.add_permits(2);
    session.result().await;
    let invalid = handle.set_concurrency(0).await.expect_err("it is out of bounds").to_string();
    assert_eq!(invalid, "slots: is 0; must be between 1 and 4096");
    tracker.running.abort();
}

/// LTS compared memory in the wrong unit and never paused.
#[tokio::test]
async fn busy_host_pauses_new_jobs_while_running_jobs_continue() {
    let busy = Arc::new(AtomicBool::new(false));
    let is_busy = Arc::clone(&busy);
    let machine = move || MachineInfo {
        memory_bytes: 100,
        memory_available_bytes: if is_busy.load(Ordering::Relaxed) { 5 } else { 50 },
        ..MachineInfo::default()
    };
    let mut node = FakeNode::start().await;
    let thresholds = Thresholds { memory_percent: Some(90.0), ..Thresholds::default() };
    let configure = |builder: TaskTrackerBuilder| TaskTrackerBuilder {
        host_sampler: Some(Box::new(machine)),
        ..builder.thresholds(thresholds)
    };
    let (tracker, mut session, handle) = attached(&mut node, configure).await;
    session.push(1, 1, "one").await;
    wait::until_async("a running job", async || !handle.state().await.expect("it runs").running.is_empty())
        .await;
    busy.store(true, Ordering::Relaxed);
    let no_lines = async |session: &mut FakeSession| loop {
        match session.next().await.expect("the stream is open") {
            ToCluster::BizLogs(_) => {}
            other => return other,
        }
    };
    assert_eq!(no_lines(&mut session).await, pull(0));
    let state = handle.state().await.expect("it runs");
    assert_eq!(state.paused.as_deref(), Some("memory is 95.0%, over 90%"));
    assert_eq!(state.running.len(), 1, "running jobs continue");
    session.push(2, 1, "two").await;
    let returned = no_lines(&mut session).await;
    let expected = pb::Returned { executions: vec![2 << 20], reason: pb::ReturnReason::NoSlot.into() };
    assert_eq!(returned, ToCluster::Returned(expected), "a job that was already pushed is returned");
    busy.store(false, Ordering::Relaxed);
    assert_eq!(no_lines(&mut session).await, pull(1));
    assert_eq!(handle.state().await.expect("it runs").paused, None);
    tracker.release.add_permits(1);
    assert_eq!(session.result().await.action(), pb::Action::ExecuteSuccess);
    tracker.running.abort();
}

/// Sends an HTTP request and returns the status line and the body.
async fn request(address: SocketAddr, method: &str, path: &str, form: &str) -> (String, String) {
    request_with_headers(address, method, path, form, "host: w1").await
}

/// Like [`request`], but with custom headers.
async fn request_with_headers(
    address: SocketAddr,
    method: &str,
    path: &str,
    form: &str,
    headers: &str,
) -> (String, String) {
    let mut socket = TcpStream::connect(address).await.expect("it listens");
    let length = form.len();
    let head =
        format!("{method} {path} HTTP/1.1\r\n{headers}\r\nconnection: close\r\ncontent-length: {length}");
    let kind = "content-type: application/x-www-form-urlencoded";
    socket
        .write_all(format!("{head}\r\n{kind}\r\n\r\n{form}").as_bytes())
        .await
        .expect("the request is written");
    let mut response = String::new();
    socket.read_to_string(&mut response).await.expect("the endpoint responds");
    let (head, body) = response.split_once("\r\n\r\n").expect("a head and a body");
    let status = head.lines().next().unwrap_or_default().trim_start_matches("HTTP/1.1 ");
    (status.to_owned(), body.trim_end().to_owned())
}

/// Starts a TaskTracker with one running job and an HTTP endpoint.
async fn serving(node: &mut FakeNode) -> (Tracker, FakeSession, SocketAddr, CancellationToken) {
    serving_at(node, Port::plain()).await
}

async fn serving_at(
    node: &mut FakeNode,
    port: Port,
) -> (Tracker, FakeSession, SocketAddr, CancellationToken) {
    serving_with(node, port, Token::None).await
}

async fn serving_with(
    node: &mut FakeNode,
    port: Port,
    token: Token,
) -> (Tracker, FakeSession, SocketAddr, CancellationToken) {
    let (tracker, session, handle) = attached(node, |builder| builder).await;
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("loopback has a free port");
    let address = listener.local_addr().expect("it is bound");
    let probe = Arc::new(Probe::new(Arc::new(SystemClock)));
    let shutdown = CancellationToken::new();
    let names = endpoint::EndpointIdentity { identity: "w1".into(), hosts: Vec::new(), token };
    let listening = endpoint::EndpointListener { listener, port };
    tokio::spawn(endpoint::serve(listening, handle.clone(), probe, names, shutdown.clone()));
    session.push(1, 1, "one").await;
    wait::until_async("a running job", async || !handle.state().await.expect("it runs").running.is_empty())
        .await;
    (tracker, session, address, shutdown)
}

#[tokio::test]
async fn http_endpoint_lists_and_terminates_running_jobs() {
    let mut node = FakeNode::start().await;
    let (tracker, mut session, address, shutdown) = serving(&mut node).await;
    let get = async |path: &str| request(address, "GET", path, "").await;
    assert_eq!(get("/healthz").await, ("200 OK".into(), "ok".into()));
    let (_, status) = get("/status").await;
    assert!(status.contains(r#""attached":true"#) && status.contains(r#""running":1"#), "{status}");
    let (_, info) = get("/info").await;
    assert!(info.contains(&format!("\"pid\":{}", std::process::id())), "{info}");
    let (_, jobs) = get("/jobs").await;
    assert!(jobs.contains(r#""execution_id":"1.0""#) && jobs.contains(r#""kind":"note""#), "{jobs}");
    let (_, metrics) = get("/metrics").await;
    assert!(metrics.contains("\nraftsman_tasktracker_running 1\n"), "{metrics}");
    assert_eq!(get("/jobs/1.0/terminate").await.0, "405 Method Not Allowed");
    let (gone, why) = request(address, "POST", "/jobs/9.0/terminate", "").await;
    assert_eq!(gone, "404 Not Found");
    assert_eq!(why, r#"{"message":"9.0 is not running on this tasktracker","reason":"RUN_NOT_FOUND"}"#);
    let response = request(address, "POST", "/jobs/1.0/terminate", "reason=by+ann").await;
    assert_eq!(response, ("202 Accepted".into(), r#"{"told_to_stop":1}"#.into()));
    let result = session.result().await;
    assert_eq!(result.action(), pb::Action::ExecuteException);
    assert!(result.error.contains("terminated: by ann"), "{}", result.error);
    shutdown.cancel();
    tracker.running.abort();
}

#[tokio::test]
async fn lts_commands_use_the_lts_response_format() {
    let mut node = FakeNode::start().await;
    let (tracker, mut session, address, shutdown) = serving(&mut node).await;
    let get = async |path: &str| request(address, "GET", path, "").await;
    let ok = r#"{"success":true,"msg":"ok","code":null,"obj":null}"#;
    assert_eq!(get("/w1/status_check_cmd").await, ("200 OK".into(), ok.into()));
    assert_eq!(request(address, "POST", "/w1/status_check_cmd", "").await.1, ok);
    let (_, info) = get("/w1/jvm_info_get_cmd").await;
    assert!(info.contains(r#""success":true"#) && info.contains(r#""memory_bytes":"#), "{info}");
    let missing = get("/w1/job_terminate_cmd").await;
    assert_eq!(missing.0, "400 Bad Request");
    assert!(missing.1.contains(r#""msg":"jobId is missing""#), "{}", missing.1);
    let absent = get("/w1/job_terminate_cmd?jobId=77.0").await;
    assert_eq!(absent.0, "200 OK");
    assert!(absent.1.contains(r#""code":"RUN_NOT_FOUND""#), "{}", absent.1);
    assert_eq!(get("/w1/job_add_cmd").await.0, "400 Bad Request", "only a JobTracker has this command");
    assert!(get("/w2/status_check_cmd").await.1.contains("not \\\"w2\\\""));
    // The body is one byte too large. The server still reads all of it, so the response is not lost to a
    // connection reset.
    let large = "x".repeat((64 << 10) + 1);
    assert_eq!(request(address, "POST", "/w1/job_terminate_cmd", &large).await.0, "413 Payload Too Large");
    let response = request(address, "POST", "/w1/job_terminate_cmd", "jobId=1.0").await;
    assert!(response.1.contains(r#""success":true"#), "{}", response.1);
    assert!(session.result().await.error.contains("job_terminate_cmd"));
    shutdown.cancel();
    tracker.running.abort();
}

#[tokio::test]
async fn a_forwarded_request_needs_the_token_to_stop_a_job() {
    let mut node = FakeNode::start().await;
    let token = Token::Value("rft_a_b".into());
    let (tracker, _session, address, shutdown) = serving_with(&mut node, Port::plain(), token).await;
    for path in ["/jobs/1.0/terminate", "/w1/job_terminate_cmd"] {
        let forwarded = request_with_headers(
            address,
            "POST",
            path,
            "jobId=1.0",
            "host: w1\r\nx-forwarded-for: 192.0.2.1",
        )
        .await;
        assert_eq!(forwarded.0, "401 Unauthorized", "{path}");
    }
    assert_eq!(request(address, "POST", "/jobs/1.0/terminate", "").await.0, "202 Accepted");
    shutdown.cancel();
    tracker.running.abort();
}

#[tokio::test]
async fn endpoint_serves_tls_to_clients_that_trust_its_certificate() {
    let mut node = FakeNode::start().await;
    let issuer = TestCa::new();
    let ca = issuer.trusted().ca.expect("the CA file exists");
    let port = Port::of_http_1(Mode::Allow, &issuer.files(&["127.0.0.1"]), Arc::default());
    let (tracker, _session, address, shutdown) = serving_at(&mut node, port.expect("the files fit")).await;
    let url: reqwest::Url = format!("https://{address}/healthz").parse().expect("the URL is valid");
    let get = async |trust: Trust| {
        let client = http_client::client(&url, &trust, ProxyPolicy::Never).expect("it can be read").build();
        client.expect("the client settings are valid").get(url.clone()).send().await?.text().await
    };
    assert_eq!(get(Trust::File(ca)).await.expect("the endpoint responds"), "ok\n");
    assert!(
        get(Trust::File(http_client::testing::ca_file())).await.is_err(),
        "a different CA is not trusted"
    );
    assert_eq!(request(address, "GET", "/healthz", "").await.0, "200 OK", "plain text is accepted too");
    shutdown.cancel();
    tracker.running.abort();
}

#[tokio::test]
async fn cross_site_browser_requests_are_rejected() {
    let mut node = FakeNode::start().await;
    let (tracker, _session, address, shutdown) = serving(&mut node).await;
    let browser = "accept-language: en-US,en;q=0.9";
    let image =
        format!("host: {address}\r\nsec-fetch-site: cross-site\r\nsec-fetch-mode: no-cors\r\n{browser}");
    let form = format!("host: {address}\r\norigin: https://evil.example\r\n{browser}");
    let rebound = format!("host: evil.example\r\n{browser}");
    let plain = format!("host: {address}\r\n{browser}");
    for (method, path, headers) in [
        ("GET", "/-/job_terminate_cmd?jobId=1.0", &image),
        ("GET", "/-/job%5Fterminate_cmd?jobId=1.0", &plain),
        ("POST", "/jobs/1.0/terminate", &form),
        ("POST", "/jobs/1.0/terminate", &rebound),
        ("GET", "/status", &rebound),
        ("GET", "/metrics", &image),
        ("GET", "/nothing", &rebound),
    ] {
        let (status, why) = request_with_headers(address, method, path, "", headers).await;
        assert_eq!(status, "403 Forbidden", "{method} {path} {headers}");
        assert!(why.starts_with("rejected: "), "{why}");
    }
    // A user who opens the URL directly in a browser is allowed.
    assert_eq!(request_with_headers(address, "GET", "/healthz", "", &plain).await.0, "200 OK");
    assert!(request(address, "GET", "/jobs", "").await.1.contains(r#""execution_id":"1.0""#), "it runs on");
    for path in ["/", "/nothing", "/v1/status", "/jobs/1.0/x"] {
        let (status, body) = request(address, "GET", path, "").await;
        assert_eq!(status, "404 Not Found", "{path}");
        assert!(body.contains("/status"), "{body}");
    }
    shutdown.cancel();
    tracker.running.abort();
}

#[tokio::test]
async fn invalid_endpoint_configuration_fails_at_start() {
    let taken = TcpListener::bind("127.0.0.1:0").await.expect("loopback has a free port");
    let address = taken.local_addr().expect("it is bound");
    let note = async |_: JobContext, _: Note| Ok(());
    let builder = || TaskTracker::builder("trade").register::<Note, _>(note);
    let error = builder().http(address.to_string()).run_until(std::future::pending()).await;
    let error = error.expect_err("it is taken").to_string();
    assert!(error.starts_with(&format!("cannot serve http at {address}")), "{error}");
    let invalid = builder().http("somewhere").run_until(std::future::pending()).await;
    assert!(invalid.expect_err("the address is invalid").to_string().starts_with("http: \"somewhere\""));
    let without_files = builder().http("0").http_tls(Mode::Require, "no.pem", "no.key");
    let invalid = without_files.run_until(std::future::pending()).await;
    assert!(invalid.expect_err("the files are missing").to_string().starts_with("http_tls: no.pem: "));
    let thresholds = Thresholds { memory_percent: Some(0.9), ..Thresholds::default() };
    let invalid = builder().thresholds(thresholds).run_until(std::future::pending()).await;
    assert_eq!(
        invalid.expect_err("the threshold is invalid").to_string(),
        "memory_percent: is 0.9; must be between 1 and 100"
    );
}
