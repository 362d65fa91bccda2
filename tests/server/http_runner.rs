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
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio_util::sync::CancellationToken;

use crate::sdk::addresses;
use crate::support::cluster::Cluster;

/// How long the service keeps an idle connection. Jobs fall due just when it closes those of the jobs before them.
const IDLE: Duration = Duration::from_secs(1);
/// Jobs that fall due together.
const WAVE: usize = 100;
const LARGE_BYTES: usize = 10 << 20;

/// What the service does, by the first word of the task id.
const WAYS: [&str; 7] = ["plain", "moved", "broken", "wrong", "busy", "hangs", "large"];

/// The number of requests that the service received for each job and attempt.
type RequestCounts = Arc<Mutex<BTreeMap<(String, String), u32>>>;

async fn service() -> (String, RequestCounts) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let url = format!("http://{}/jobs", listener.local_addr().expect("it is bound"));
    let calls = RequestCounts::default();
    let all = calls.clone();
    tokio::spawn(async move {
        while let Ok((socket, _)) = listener.accept().await {
            tokio::spawn(serve(BufReader::new(socket), all.clone()));
        }
    });
    (url, calls)
}

/// Answers calls until nothing comes for a while.
async fn serve(mut socket: BufReader<TcpStream>, calls: RequestCounts) {
    while let Ok(Some(headers)) = tokio::time::timeout(IDLE, headers(&mut socket)).await {
        let mut body = vec![0; headers["content-length"].parse().expect("a number")];
        socket.read_exact(&mut body).await.expect("the body follows");
        let (task, attempt) = (headers["x-raftsman-task-id"].clone(), headers["x-raftsman-attempt"].clone());
        *calls.lock().expect("nobody panics").entry((task.clone(), attempt.clone())).or_default() += 1;
        let (status, more, text) = match task.split('-').next().expect("a first word") {
            "moved" => ("302 Found", "location: /login\r\n", String::new()),
            "broken" => ("500 Internal Server Error", "", "it broke".to_owned()),
            "wrong" => ("422 Unprocessable Content", "", "no such order".to_owned()),
            "busy" if attempt == "1" => ("503 Service Unavailable", "retry-after: 0\r\n", String::new()),
            "hangs" => return std::future::pending().await,
            "large" => ("200 OK", "", format!("begun{}done", "成".repeat(LARGE_BYTES / 3))),
            _ => ("200 OK", "", "ok".to_owned()),
        };
        let head = format!("HTTP/1.1 {status}\r\n{more}content-length: {}\r\n\r\n", text.len());
        // Who hangs up wants no answer.
        if socket.write_all(&[head.as_bytes(), text.as_bytes()].concat()).await.is_err() {
            return;
        }
    }
}

/// The headers of the next call, by their names in small letters; `None` at the end of the connection.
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

/// What docs/guides/tasktracker.md promises.
fn check(way: &str, ended: &pb::WaitResponse) {
    let run = ended.run.as_ref().expect("it ran");
    let result = String::from_utf8(run.result.to_vec()).expect("no character is cut");
    let (state, error) = match way {
        "moved" => (pb::JobState::Dead, "status 302 Found: the redirect to /login is not followed"),
        "broken" => (pb::JobState::Dead, "status 500 Internal Server Error: it broke"),
        "wrong" => (pb::JobState::Failed, "status 422 Unprocessable Entity: no such order"),
        "hangs" => (pb::JobState::Dead, "ran longer than its run timeout: cancelled"),
        _ => (pb::JobState::Succeeded, ""),
    };
    assert_eq!((ended.state(), run.error.as_str()), (state, error), "{way}");
    assert_eq!(run.retries, u32::from(way == "busy"), "{way}");
    match way {
        "large" => {
            assert!(result.len() <= 64 << 10 && result.contains(" bytes cut "), "{} bytes", result.len());
            assert!(result.starts_with("begun成") && result.ends_with("成done"));
        }
        "plain" | "busy" => assert_eq!(result, "ok"),
        _ => assert_eq!(result, ""),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn whatever_a_service_does_each_job_has_its_outcome_and_each_attempt_is_one_call() {
    let count =
        std::env::var("RAFTSMAN_HTTP_JOBS").map_or(WAYS.len(), |count| count.parse().expect("a number"));
    let cluster = Cluster::of(1).await;
    let (url, calls) = service().await;
    let stop = CancellationToken::new();
    let tracker = TaskTracker::builder("hooks")
        .addresses(addresses(&cluster))
        .concurrency(64)
        .register_any(HttpRunner::new(&url).expect("it is a URL"));
    let tracker = tokio::spawn(tracker.run_until(stop.clone().cancelled_owned()));
    let client = JobClient::builder().addresses(addresses(&cluster)).node_group("hooks").connect();
    let client = client.await.expect("it connects");
    let numbers: Vec<usize> = (0..count).collect();
    for wave in numbers.chunks(WAVE) {
        let mut jobs = Vec::new();
        for number in wave {
            let way = WAYS[number % WAYS.len()];
            let retries = u32::from(way == "busy");
            let submit = client
                .submit_raw("order.ship", "{}")
                .task_id(format!("{way}-{number}"))
                .retry(Retry::fixed(retries, Duration::from_millis(10)))
                .run_in(IDLE);
            // Only who hangs needs it; the others may take their time on a busy machine.
            let submit = if way == "hangs" { submit.run_timeout(IDLE) } else { submit };
            jobs.push((way, submit.await.expect("it is accepted")));
        }
        for (way, job) in jobs {
            check(way, &job.wait(None).await.expect("it ends"));
        }
    }
    let calls = std::mem::take(&mut *calls.lock().expect("nobody panics"));
    assert_eq!(calls.len(), count + (0..count).filter(|number| WAYS[number % WAYS.len()] == "busy").count());
    assert!(calls.values().all(|times| *times == 1), "{calls:?}");
    stop.cancel();
    tracker.await.expect("no panic").expect("it drains and ends");
    cluster.stop().await;
}
