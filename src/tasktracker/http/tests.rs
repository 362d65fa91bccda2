//! Tests the HTTP runner against local mock servers: the requests that it sends and the outcome of each
//! response.

use raftsman_domain::{Action, Millis, Outcome, limits};
use raftsman_net::http_client::testing::{ca_file, https_service};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

use super::*;
use crate::StopCause;
use crate::runner;
use crate::testing::{TestJob, TestOutcome, TestOutput, Tester};
use crate::tests::context;

/// Serves one request with `response` and returns the request text and the outcome.
async fn call(response: &str) -> (String, Outcome) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let runner = HttpRunner::new(&format!("http://{}/jobs", listener.local_addr().unwrap())).unwrap();
    let (context, _, _) = context();
    let served = async {
        let (mut socket, _) = listener.accept().await.unwrap();
        let mut request = Vec::new();
        while !request.ends_with(b"the payload") {
            socket.read_buf(&mut request).await.unwrap();
        }
        socket.write_all(response.as_bytes()).await.unwrap();
        String::from_utf8(request).unwrap()
    };
    let (request, result) = tokio::join!(served, runner.call(context, Bytes::from_static(b"the payload")));
    (request.to_lowercase(), runner::outcome(result))
}

#[tokio::test]
async fn payload_is_posted_with_the_fencing_token_and_body_is_the_result() {
    let (request, outcome) =
        call("HTTP/1.1 200 OK\r\nContent-Length: 4\r\nConnection: close\r\n\r\ndone").await;
    assert_eq!((outcome.action, outcome.result), (Action::ExecuteSuccess, Bytes::from_static(b"done")));
    for part in [
        "post /jobs",
        "x-raftsman-fencing-token: 7340032",
        "x-raftsman-task-id: t1",
        "x-raftsman-run-id: 5.0/1",
    ] {
        assert!(request.contains(part), "{part} in {request}");
    }
}

#[tokio::test]
async fn status_determines_the_outcome() {
    let outcome_of = async |response| {
        let (_, outcome) = call(response).await;
        (outcome.action, outcome.retry_after, outcome.error)
    };
    let busy =
        outcome_of("HTTP/1.1 503 x\r\nRetry-After: 7\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")
            .await;
    assert_eq!((busy.0, busy.1), (Action::ExecuteLater, Some(Millis::from_secs(7))));
    let conflict = outcome_of("HTTP/1.1 409 x\r\nContent-Length: 0\r\nConnection: close\r\n\r\n").await;
    assert_eq!((conflict.0, conflict.1), (Action::ExecuteLater, None));
    let timeout = outcome_of("HTTP/1.1 408 x\r\nContent-Length: 0\r\nConnection: close\r\n\r\n").await;
    assert_eq!(timeout.0, Action::ExecuteLater);
    let invalid = outcome_of("HTTP/1.1 422 x\r\nContent-Length: 3\r\nConnection: close\r\n\r\nbad").await;
    assert_eq!(invalid.0, Action::ExecuteFailed);
    assert!(invalid.2.ends_with("bad"), "{}", invalid.2);
    let broken = outcome_of("HTTP/1.1 500 x\r\nContent-Length: 0\r\nConnection: close\r\n\r\n").await;
    assert_eq!(broken.0, Action::ExecuteException);
}

#[tokio::test]
async fn retry_after_date_is_relative_to_the_date_header() {
    let later = async |date: &str| {
        let date = format!("Retry-After: Sun, 06 Nov 1994 08:49:37 GMT\r\n{date}");
        call(&format!("HTTP/1.1 429 x\r\n{date}Content-Length: 0\r\n\r\n")).await.1.retry_after
    };
    assert_eq!(later("Date: Sun, 06 Nov 1994 08:49:07 GMT\r\n").await, Some(Millis::from_secs(30)));
    assert_eq!(later("Date: Sun, 06 Nov 1994 09:49:07 GMT\r\n").await, None);
    assert_eq!(later("").await, None);
}

#[tokio::test]
async fn redirect_is_not_followed_and_error_names_the_location() {
    let login =
        "HTTP/1.1 302 Found\r\nLocation: /login?next=jobs\r\nContent-Length: 0\r\nConnection: close\r\n\r\n";
    let (_, outcome) = call(login).await;
    assert_eq!(outcome.action, Action::ExecuteException);
    assert_eq!(outcome.error, "status 302 Found: the redirect to /login?next=jobs is not followed");
}

#[tokio::test]
async fn long_response_is_truncated_in_the_middle() {
    let body = format!("begun{}done", "成".repeat(1 << 20));
    let (_, outcome) =
        call(&format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{body}", body.len())).await;
    assert_eq!(outcome.action, Action::ExecuteSuccess);
    assert!(outcome.result.len() <= limits::RESULT_BYTES_MAX);
    assert!(raftsman_domain::Outcome::is_cut(&outcome.result));
    let result = std::str::from_utf8(&outcome.result).expect("no character is cut");
    assert!(result.starts_with("begun成") && result.ends_with("成done") && result.contains(" bytes cut "));
}

#[tokio::test]
async fn https_requires_a_trusted_certificate() {
    let run = async |ca_file: &Path| {
        let (address, served) = https_service();
        let url = format!("https://user:secret@{address}/jobs?token=secret");
        let runner = HttpRunner::with_ca_file(&url, ca_file).unwrap();
        let outcome = runner::outcome(runner.call(context().0, Bytes::new()).await);
        tokio::task::spawn_blocking(|| served.join().unwrap()).await.unwrap();
        outcome
    };
    assert_eq!(run(&ca_file()).await.result, "ok");
    let untrusted = run(&ca_file().with_file_name("localhost.pem")).await;
    assert_eq!(untrusted.action, Action::ExecuteException);
    assert!(
        untrusted.error.contains("certificate") && !untrusted.error.contains("secret"),
        "{}",
        untrusted.error
    );
}

/// At-most-once jobs rely on this.
#[tokio::test]
async fn request_is_not_repeated_after_a_lost_response() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let runner = HttpRunner::new(&format!("http://{}/jobs", listener.local_addr().unwrap())).unwrap();
    let second_request = async {
        listener.accept().await.unwrap().0.read_buf(&mut Vec::with_capacity(4096)).await.unwrap();
        listener.accept().await
    };
    tokio::select! {
        _ = second_request => panic!("the request was sent again"),
        result = runner.call(context().0, Bytes::new()) => assert!(result.is_err()),
    }
}

#[tokio::test]
async fn stop_aborts_the_request() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let runner = HttpRunner::new(&format!("http://{}/", listener.local_addr().unwrap())).unwrap();
    let (context, _, stop) = context();
    let called = tokio::spawn(async move { runner.call(context, Bytes::new()).await });
    let (_socket, _) = listener.accept().await.unwrap();
    stop.request_stop(StopCause::TimedOut);
    let error = called.await.unwrap().expect_err("it was stopped");
    assert_eq!(error.downcast_ref(), Some(&JobError::Cancelled));
}

#[test]
fn only_http_and_https_urls_are_accepted() {
    assert!(HttpRunner::new("http://127.0.0.1:1/x").is_ok());
    assert!(HttpRunner::with_ca_file("https://127.0.0.1:1/x", &ca_file()).is_ok());
    for invalid in ["", "127.0.0.1:80", "ftp://x/", "file:///etc/passwd"] {
        assert!(HttpRunner::new(invalid).is_err(), "{invalid}");
    }
    let idle = HttpRunner::with_ca_file("http://127.0.0.1:1/x", &ca_file()).unwrap_err();
    assert_eq!(idle.field, "ca_file");
}

/// Runs `job` with a service that responds with `output` once the request ends with `last_bytes`.
async fn call_step(job: TestJob, last_bytes: &str, output: &str) -> (String, TestOutcome, TestOutput) {
    call_step_with_status(job, last_bytes, "200 OK", output).await
}

async fn call_step_with_status(
    job: TestJob,
    last_bytes: &str,
    status: &str,
    output: &str,
) -> (String, TestOutcome, TestOutput) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let runner = HttpRunner::new(&format!("http://{}/jobs", listener.local_addr().unwrap())).unwrap();
    let tester = Tester::raw(runner.send_inputs());
    let served = async {
        let (mut socket, _) = listener.accept().await.unwrap();
        let mut request = Vec::new();
        while !request.ends_with(last_bytes.as_bytes()) {
            assert_ne!(socket.read_buf(&mut request).await.unwrap(), 0, "the request ended early");
        }
        let media_type = "Content-Type: application/vnd.raftsman+json; charset=utf-8";
        let response =
            format!("HTTP/1.1 {status}\r\n{media_type}\r\nContent-Length: {}\r\n\r\n{output}", output.len());
        socket.write_all(response.as_bytes()).await.unwrap();
        String::from_utf8(request).unwrap()
    };
    let (request, (outcome, output)) = tokio::join!(served, tester.run_with_output(job));
    (request, outcome, output)
}

#[tokio::test]
async fn response_can_have_a_result_items_and_steps() {
    let body = r#"{"result": {"n":3}, "items": ["a", 2, {"key": "k", "payload": {"id":3}}],
        "steps": [{"name": "map", "kind": "k", "each_item": true}]}"#;
    let (_, outcome, output) = call_step(TestJob::raw("k", "the payload"), "the payload", body).await;
    assert_eq!(outcome.result, r#"{"n":3}"#, "{outcome:?}");
    let items: Vec<(&str, &str)> = output
        .items
        .iter()
        .map(|item| (item.key.as_str(), std::str::from_utf8(&item.payload).unwrap()))
        .collect();
    assert_eq!(items, [("", "a"), ("", "2"), ("k", r#"{"id":3}"#)]);
    assert_eq!(output.steps[0].name, "map");
}

#[tokio::test]
async fn output_may_have_a_byte_order_mark_and_null_keys() {
    let body = concat!("\u{feff}\n", r#"{"result": "done", "items": [{"key": null, "payload": "a"}]}"#);
    let (_, outcome, output) = call_step(TestJob::raw("k", "the payload"), "the payload", body).await;
    assert_eq!(outcome.result, "done", "{outcome:?}");
    assert_eq!(output.items.len(), 1);
    assert_eq!(output.items[0].key, "");
}

#[tokio::test]
async fn no_content_succeeds_whatever_its_content_type() {
    let job = TestJob::raw("k", "the payload");
    let (_, outcome, _) = call_step_with_status(job, "the payload", "204 No Content", "").await;
    assert!(outcome.action == Action::ExecuteSuccess, "{outcome:?}");
}

#[tokio::test]
async fn invalid_output_fails_the_run() {
    for (body, expected) in [
        ("", "must be a JSON object"),
        (r#"["a", null, null]"#, "must be a JSON object"),
        (r#"{"item": []}"#, "unknown field `item`"),
        (r#"{"items": ["a", {"id": 3}]}"#, "items[1] of the response: an item that is an object"),
        (r#"{"steps": [{"name": "a", "shards": 2, "broadcast": true}]}"#, "may have only one of"),
    ] {
        let (_, outcome, _) = call_step(TestJob::raw("k", "the payload"), "the payload", body).await;
        assert!(outcome.action == Action::ExecuteFailed && outcome.error.contains(expected), "{outcome:?}");
    }
}

#[tokio::test]
async fn masked_input_fails_the_step_without_a_request() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let runner = HttpRunner::new(&format!("http://{}/jobs", listener.local_addr().unwrap())).unwrap();
    let job = TestJob::raw("k", "").step("use").input("login", "app:****@db\n[... secret masked ...]");
    let tester = Tester::raw(runner.send_inputs());
    let outcome = tokio::select! {
        (outcome, _) = tester.run_with_output(job) => outcome,
        _ = listener.accept() => panic!("the service was called"),
    };
    assert!(outcome.error.contains("step login held a secret and was masked"), "{outcome:?}");
}

#[tokio::test]
async fn step_receives_its_position_and_inputs() {
    let job = TestJob::raw("k", "the payload").step("sum").shard(1, 4).input("count", "7");
    let (request, outcome, _) = call_step(job, "}\n", r#"{"result": "done"}"#).await;
    assert_eq!(outcome.result, "done");
    for part in [
        "content-type: application/x-ndjson",
        "x-raftsman-step: sum",
        "x-raftsman-shard-index: 1",
        "x-raftsman-shard-total: 4",
        r#""result":"7""#,
    ] {
        assert!(request.contains(part), "{part} in {request}");
    }
}
