//! Tests the HTTP runner against local mock servers: the requests that it sends and the outcome of each
//! response.

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

use super::*;
use crate::domain::{Action, Millis, Outcome, limits};
use crate::http_client::testing::{ca_file, https_service};
use crate::tasktracker::StopCause;
use crate::tasktracker::runner;
use crate::tasktracker::tests::context;

/// Serves one request with `response` and returns the request text and the outcome.
async fn call(answer: &str) -> (String, Outcome) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let runner = HttpRunner::new(&format!("http://{}/jobs", listener.local_addr().unwrap())).unwrap();
    let (context, _, _) = context();
    let served = async {
        let (mut socket, _) = listener.accept().await.unwrap();
        let mut asked = Vec::new();
        while !asked.ends_with(b"the payload") {
            socket.read_buf(&mut asked).await.unwrap();
        }
        socket.write_all(answer.as_bytes()).await.unwrap();
        String::from_utf8(asked).unwrap()
    };
    let (asked, result) = tokio::join!(served, runner.call(context, Bytes::from_static(b"the payload")));
    (asked.to_lowercase(), runner::outcome(result))
}

#[tokio::test]
async fn the_payload_is_posted_with_the_fence_and_the_body_is_the_result() {
    let (asked, outcome) =
        call("HTTP/1.1 200 OK\r\nContent-Length: 4\r\nConnection: close\r\n\r\ndone").await;
    assert_eq!((outcome.action, outcome.result), (Action::ExecuteSuccess, Bytes::from_static(b"done")));
    for part in [
        "post /jobs",
        "x-raftsman-fencing-token: 7340032",
        "x-raftsman-task-id: t1",
        "x-raftsman-run-id: 5.0/1",
    ] {
        assert!(asked.contains(part), "{part} in {asked}");
    }
}

#[tokio::test]
async fn a_status_is_an_outcome() {
    let of = async |answer| {
        let (_, outcome) = call(answer).await;
        (outcome.action, outcome.retry_after, outcome.error)
    };
    let busy = of("HTTP/1.1 503 x\r\nRetry-After: 7\r\nContent-Length: 0\r\nConnection: close\r\n\r\n").await;
    assert_eq!((busy.0, busy.1), (Action::ExecuteLater, Some(Millis::from_secs(7))));
    let conflict = of("HTTP/1.1 409 x\r\nContent-Length: 0\r\nConnection: close\r\n\r\n").await;
    assert_eq!((conflict.0, conflict.1), (Action::ExecuteLater, None));
    let wrong = of("HTTP/1.1 422 x\r\nContent-Length: 3\r\nConnection: close\r\n\r\nbad").await;
    assert_eq!(wrong.0, Action::ExecuteFailed);
    assert!(wrong.2.ends_with("bad"), "{}", wrong.2);
    let broken = of("HTTP/1.1 500 x\r\nContent-Length: 0\r\nConnection: close\r\n\r\n").await;
    assert_eq!(broken.0, Action::ExecuteException);
}

#[tokio::test]
async fn a_retry_may_be_asked_for_by_a_date_of_the_services_clock() {
    let later = async |date: &str| {
        let date = format!("Retry-After: Sun, 06 Nov 1994 08:49:37 GMT\r\n{date}");
        call(&format!("HTTP/1.1 429 x\r\n{date}Content-Length: 0\r\n\r\n")).await.1.retry_after
    };
    assert_eq!(later("Date: Sun, 06 Nov 1994 08:49:07 GMT\r\n").await, Some(Millis::from_secs(30)));
    assert_eq!(later("Date: Sun, 06 Nov 1994 09:49:07 GMT\r\n").await, Some(Millis::ZERO));
    assert_eq!(later("").await, None);
}

#[tokio::test]
async fn a_redirect_is_not_followed_and_the_error_says_where_to() {
    let login =
        "HTTP/1.1 302 Found\r\nLocation: /login?next=jobs\r\nContent-Length: 0\r\nConnection: close\r\n\r\n";
    let (_, outcome) = call(login).await;
    assert_eq!(outcome.action, Action::ExecuteException);
    assert_eq!(outcome.error, "status 302 Found: the redirect to /login?next=jobs is not followed");
}

#[tokio::test]
async fn of_a_long_answer_both_ends_are_the_result() {
    let body = format!("begun{}done", "成".repeat(1 << 20));
    let (_, outcome) =
        call(&format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{body}", body.len())).await;
    assert_eq!(outcome.action, Action::ExecuteSuccess);
    assert!(outcome.result.len() <= limits::RESULT_BYTES_MAX);
    let result = std::str::from_utf8(&outcome.result).expect("no character is cut");
    assert!(result.starts_with("begun成") && result.ends_with("成done") && result.contains(" bytes cut "));
}

#[tokio::test]
async fn an_https_service_runs_jobs_and_one_that_is_not_trusted_does_not() {
    let run = async |ca_file: &Path| {
        let (address, served) = https_service();
        let url = format!("https://user:secret@{address}/jobs?token=secret");
        let runner = HttpRunner::with_ca_file(&url, ca_file).unwrap();
        let outcome = runner::outcome(runner.call(context().0, Bytes::new()).await);
        tokio::task::spawn_blocking(|| served.join().unwrap()).await.unwrap();
        outcome
    };
    assert_eq!(run(&ca_file()).await.result, "ok");
    let refused = run(&ca_file().with_file_name("localhost.pem")).await;
    assert_eq!(refused.action, Action::ExecuteException);
    assert!(refused.error.contains("certificate") && !refused.error.contains("secret"), "{}", refused.error);
}

#[tokio::test]
async fn a_stop_drops_the_call() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let runner = HttpRunner::new(&format!("http://{}/", listener.local_addr().unwrap())).unwrap();
    let (context, _, stop) = context();
    let called = tokio::spawn(async move { runner.call(context, Bytes::new()).await });
    let (_socket, _) = listener.accept().await.unwrap();
    stop.give(StopCause::TimedOut);
    let error = called.await.unwrap().expect_err("it was stopped");
    assert_eq!(error.downcast_ref(), Some(&JobError::Cancelled));
}

#[test]
fn only_http_and_https_urls_are_taken() {
    assert!(HttpRunner::new("http://127.0.0.1:1/x").is_ok());
    assert!(HttpRunner::with_ca_file("https://127.0.0.1:1/x", &ca_file()).is_ok());
    for wrong in ["", "127.0.0.1:80", "ftp://x/", "file:///etc/passwd"] {
        assert!(HttpRunner::new(wrong).is_err(), "{wrong}");
    }
    let idle = HttpRunner::with_ca_file("http://127.0.0.1:1/x", &ca_file()).unwrap_err();
    assert_eq!(idle.field, "ca_file");
}
