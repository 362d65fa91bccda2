//! Tests the HTTP runner against a service that closes idle connections, redirects, fails, reports that it is
//! busy, hangs and sends oversized responses. Every outcome must match docs/guides/tasktracker.md, and no
//! request may be sent twice.
//!
//! The test runs only a few jobs by default. Set `RAFTSMAN_HTTP_JOBS` to change the number.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use raftsman::Retry;
use raftsman::client::JobClient;
use raftsman::protocol::pb;
use raftsman::tasktracker::{HttpRunner, TaskTracker};
use raftsman_test_kit::wait;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio_util::sync::CancellationToken;

use crate::support::cluster::Cluster;
use crate::support::sdk::addresses;

/// How long the service keeps an idle connection. Each wave of jobs becomes due just as the service closes
/// the connections of the previous wave.
const IDLE: Duration = Duration::from_secs(2);
/// The number of jobs that become due together.
const WAVE: usize = 100;
const LARGE_BYTES: usize = 10 << 20;

/// The behaviours of the service. The prefix of the task id selects one.
const BEHAVIOURS: [&str; 7] = ["plain", "moved", "broken", "wrong", "busy", "hangs", "large"];

/// The number of requests that the service received for each job and attempt.
type RequestCounts = Arc<Mutex<BTreeMap<(String, String), u32>>>;

async fn service() -> (String, RequestCounts) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let url = format!("http://{}/jobs", listener.local_addr().expect("the listener is bound"));
    let calls = RequestCounts::default();
    let all = calls.clone();
    tokio::spawn(async move {
        while let Ok((socket, _)) = listener.accept().await {
            tokio::spawn(serve(BufReader::new(socket), all.clone()));
        }
    });
    (url, calls)
}

/// Serves requests until the connection has been idle for [`IDLE`].
async fn serve(mut socket: BufReader<TcpStream>, calls: RequestCounts) {
    while let Ok(Some(headers)) = tokio::time::timeout(IDLE, headers(&mut socket)).await {
        let mut body = vec![0; headers["content-length"].parse().expect("a number")];
        socket.read_exact(&mut body).await.expect("the body follows");
        let (task, attempt) = (headers["x-raftsman-task-id"].clone(), headers["x-raftsman-attempt"].clone());
        *calls
            .lock()
            .expect("the lock is not poisoned")
            .entry((task.clone(), attempt.clone()))
            .or_default() += 1;
        let (status, more, text) = match task.split('-').next().expect("the task id has a prefix") {
            "moved" => ("302 Found", "location: /login\r\n", String::new()),
            "broken" => ("500 Internal Server Error", "", "it broke".to_owned()),
            "wrong" => ("422 Unprocessable Content", "", "no such order".to_owned()),
            "busy" if attempt == "1" => ("503 Service Unavailable", "retry-after: 0\r\n", String::new()),
            "hangs" => return std::future::pending().await,
            "large" => ("200 OK", "", format!("begun{}done", "成".repeat(LARGE_BYTES / 3))),
            _ => ("200 OK", "", "ok".to_owned()),
        };
        let head = format!("HTTP/1.1 {status}\r\n{more}content-length: {}\r\n\r\n", text.len());
        // The client may have disconnected.
        if socket.write_all(&[head.as_bytes(), text.as_bytes()].concat()).await.is_err() {
            return;
        }
    }
}

/// Reads the headers of the next request, with lowercase names. Returns `None` when the connection closes.
async fn headers(socket: &mut BufReader<TcpStream>) -> Option<BTreeMap<String, String>> {
    let mut headers = BTreeMap::new();
    loop {
        let mut line = String::new();
        socket.read_line(&mut line).await.ok().filter(|read| *read > 0)?;
        if line == "\r\n" {
            return Some(headers);
        }
        if let Some((name, value)) = line.split_once(':') {
            headers.insert(name.to_lowercase(), value.trim().to_owned());
        }
    }
}

/// Asserts the outcome that docs/guides/tasktracker.md specifies.
fn check(behaviour: &str, ended: &pb::WaitResponse) {
    let run = ended.run.as_ref().expect("the job has a run");
    let result = String::from_utf8(run.result.to_vec()).expect("no character is cut");
    let (state, error) = match behaviour {
        "moved" => (pb::JobState::Dead, "status 302 Found: the redirect to /login is not followed"),
        "broken" => (pb::JobState::Dead, "status 500 Internal Server Error: it broke"),
        "wrong" => (pb::JobState::Failed, "status 422 Unprocessable Entity: no such order"),
        "hangs" => (pb::JobState::Dead, "ran longer than its run timeout: cancelled"),
        _ => (pb::JobState::Succeeded, ""),
    };
    assert_eq!((ended.state(), run.error.as_str()), (state, error), "{behaviour}");
    assert_eq!(run.retries, u32::from(behaviour == "busy"), "{behaviour}");
    match behaviour {
        "large" => {
            assert!(result.len() <= 64 << 10 && result.contains(" bytes cut "), "{} bytes", result.len());
            assert!(result.starts_with("begun成") && result.ends_with("成done"));
        }
        "plain" | "busy" => assert_eq!(result, "ok"),
        _ => assert_eq!(result, ""),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_service_behaviour_has_its_documented_outcome_with_one_request_per_attempt() {
    let count = std::env::var("RAFTSMAN_HTTP_JOBS")
        .map_or(BEHAVIOURS.len(), |count| count.parse().expect("a number"));
    let cluster = Cluster::of(1).await;
    let (url, calls) = service().await;
    let stop = CancellationToken::new();
    let tracker = TaskTracker::builder("hooks")
        .addresses(addresses(&cluster))
        .concurrency(64)
        .register_any(HttpRunner::new(&url).expect("the URL is valid"));
    let tracker = tokio::spawn(tracker.run_until(stop.clone().cancelled_owned()));
    let client = JobClient::builder().addresses(addresses(&cluster)).node_group("hooks").connect();
    let client = client.await.expect("the client connects");
    let numbers: Vec<usize> = (0..count).collect();
    for wave in numbers.chunks(WAVE) {
        let mut jobs = Vec::new();
        for number in wave {
            let behaviour = BEHAVIOURS[number % BEHAVIOURS.len()];
            let retries = u32::from(behaviour == "busy");
            let submit = client
                .submit_raw("order.ship", "{}")
                .task_id(format!("{behaviour}-{number}"))
                .retry(Retry::fixed(retries, Duration::from_millis(10)))
                .run_in(IDLE);
            // Only the hanging job has a timeout, because the others may be slow on a busy machine.
            let submit = if behaviour == "hangs" { submit.run_timeout(IDLE) } else { submit };
            jobs.push((behaviour, submit.await.expect("the job is accepted")));
        }
        for (behaviour, job) in jobs {
            check(behaviour, &wait::within("the job to finish", job.wait(None)).await.expect("the job ends"));
        }
    }
    let calls = std::mem::take(&mut *calls.lock().expect("the lock is not poisoned"));
    assert_eq!(
        calls.len(),
        count + (0..count).filter(|number| BEHAVIOURS[number % BEHAVIOURS.len()] == "busy").count()
    );
    assert!(calls.values().all(|times| *times == 1), "{calls:?}");
    stop.cancel();
    wait::within("the TaskTracker to stop", tracker)
        .await
        .expect("the task does not panic")
        .expect("the TaskTracker drains and stops");
    cluster.stop().await;
}
