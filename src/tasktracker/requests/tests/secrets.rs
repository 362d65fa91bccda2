//! Where credentials, secret params and signatures go, and that responses do not reveal them.

use raftsman_domain::limits::RESULT_BYTES_MAX;
use tempfile::TempDir;

use super::*;
use crate::requests::signing::SigningKeys;

const OLD_KEY: &str = "whsec_dGhlIG9sZCBrZXkgb2YgdGhpcyB0ZXN0";
const NEW_KEY: &str = "whsec_dGhlIG5ldyBrZXkgb2YgdGhpcyB0ZXN0LCBsb25nZXI=";

fn file(directory: &TempDir, prefix: String, text: &str) -> (String, PathBuf) {
    let path = directory.path().join(fastrand::u64(..).to_string());
    std::fs::write(&path, text).unwrap();
    (prefix, path)
}

/// The expected values were computed with Python's `hmac` module.
#[test]
fn each_key_signs_the_id_the_time_and_the_body() {
    let keys = SigningKeys::parse(&[(1, OLD_KEY), (2, NEW_KEY)]).unwrap();
    let expected =
        "v1,5mp2R6vacZAvG/HRYVUScuvWwCRV2ZEooxfhIL/lnCw= v1,MS1fX2kRwNIbqCH/sgDKJowk+e0n+VgwXOAlDzER4Do=";
    assert_eq!(keys.sign("msg_1", 1_700_000_000, b"{}"), expected);
}

#[tokio::test]
async fn most_specific_prefix_supplies_the_credentials_and_the_keys() {
    let (server, directory) = (Server::start(|_| reply(200, "", "")).await, TempDir::new().unwrap());
    let options = RequestOptions {
        credentials: vec![
            file(
                &directory,
                server.url("/api/admin"),
                "\u{feff}# A comment\r\n\r\nAuthorization: Bearer admin\r\n",
            ),
            file(&directory, server.url("/api"), "authorization: Bearer user\nX-Key: 12:34"),
        ],
        signing_keys: vec![file(&directory, server.url("/api/admin"), OLD_KEY)],
        ..allowing(&[server.url("/")])
    };
    let runner = RequestRunner::new(&options).unwrap();
    for (path, token, key, is_signed) in [
        ("/api/admin/a", "Bearer admin", None, true),
        ("/api/a", "Bearer user", Some("12:34"), false),
        ("/api2", "Bearer own", None, false),
        ("/api/..%2Fother", "Bearer own", None, false),
    ] {
        run(&runner, push(), json!({ "url": server.url(path), "bearer_token": "own" })).await;
        let received = server.last();
        let signed = received.header("webhook-signature").is_some();
        assert_eq!(
            (received.header("authorization"), received.header("x-key"), signed),
            (Some(token), key, is_signed)
        );
    }
}

#[tokio::test]
async fn next_call_uses_a_changed_file_unless_that_is_unusable() {
    let (server, directory) = (Server::start(|_| reply(200, "", "")).await, TempDir::new().unwrap());
    let options = RequestOptions {
        credentials: vec![file(&directory, server.url("/"), "x-key: first")],
        signing_keys: vec![file(&directory, server.url("/"), OLD_KEY)],
        ..allowing(&[server.url("/")])
    };
    let (runner, headers, keys) =
        (RequestRunner::new(&options).unwrap(), &options.credentials[0].1, &options.signing_keys[0].1);
    let key_and_signatures = async || {
        get(&runner, server.url("/")).await;
        let received = server.last();
        (received.headers["x-key"].clone(), received.headers["webhook-signature"].split(' ').count())
    };
    assert_eq!(key_and_signatures().await, ("first".into(), 1));
    std::fs::write(headers, "x-key: other").unwrap();
    std::fs::write(keys, [OLD_KEY, NEW_KEY].join("\n")).unwrap();
    assert_eq!(key_and_signatures().await, ("other".into(), 2));
    std::fs::write(headers, "").unwrap();
    std::fs::remove_file(keys).unwrap();
    assert_eq!(key_and_signatures().await, ("other".into(), 2));
}

#[tokio::test]
async fn header_values_outside_ascii_are_sent_as_utf8() {
    let (server, directory) = (Server::start(|_| reply(200, "", "")).await, TempDir::new().unwrap());
    let credentials = vec![file(&directory, server.url("/"), "X-Key: clé")];
    let runner = RequestRunner::new(&RequestOptions { credentials, ..allowing(&[server.url("/")]) }).unwrap();
    let outcome =
        run(&runner, push(), json!({ "url": server.url("/"), "headers": { "x-team": "值班" } })).await;
    assert_eq!(outcome.action, Action::ExecuteSuccess, "{}", outcome.error);
    let received = server.last();
    assert_eq!((received.header("x-key"), received.header("x-team")), (Some("clé"), Some("值班")));
}

#[tokio::test]
async fn no_credential_follows_a_redirect_to_another_origin() {
    let other = Server::start(|_| reply(200, "", "")).await;
    let away = format!("location: {}\r\n", other.url("/"));
    let server = Server::start(move |request| match request.target.as_str() {
        "/api/away" => reply(307, &away, ""),
        "/api/up" => reply(307, "location: /public\r\n", ""),
        _ => reply(200, "", ""),
    })
    .await;
    let directory = TempDir::new().unwrap();
    let both =
        |text: &str| vec![file(&directory, server.url("/api"), text), file(&directory, other.url("/"), text)];
    let options = RequestOptions {
        credentials: both("x-worker: hunter2"),
        signing_keys: both(OLD_KEY),
        ..allowing(&[server.url("/"), other.url("/")])
    };
    let runner = RequestRunner::new(&options).unwrap();
    for path in ["/api/away", "/api/up"] {
        let request = json!({
            "url": server.url(path), "body": "data", "follow_redirects": true, "send_metadata": true,
            "headers": { "x-job": { "secret": "key" } }, "bearer_token": { "secret": "key" },
        });
        assert_eq!(
            run(&runner, with_params(&[("key", "swordfish")]), request).await.action,
            Action::ExecuteSuccess
        );
    }
    let names = other.last().headers.into_keys().collect::<Vec<_>>().join(" ");
    assert_eq!(names, "accept content-length content-type host user-agent webhook-id webhook-timestamp");
    let same_origin = server.last();
    let headers = ["x-job", "x-worker", "webhook-signature"].map(|name| same_origin.header(name));
    assert_eq!(headers, [Some("swordfish"), None, None]);
}

#[tokio::test]
async fn params_and_metadata_are_sent_on_request() {
    let server = Server::start(|_| reply(200, "", "")).await;
    let request = json!({
        "url": server.url("/"), "headers": { "x-order": { "param": "order" } }, "send_metadata": true,
        "basic_auth": { "user": "ann", "password": { "secret": "password" } },
    });
    run(&server.runner(), with_params(&[("order", "77"), ("password", "hunter2")]), request).await;
    let received = server.last();
    let headers = ["x-order", "x-raftsman-params", "x-raftsman-task-id", "authorization"]
        .map(|name| received.header(name));
    assert_eq!(headers, [Some("77"), None, Some("t1"), Some("Basic YW5uOmh1bnRlcjI=")]);
}

#[tokio::test]
async fn missing_secret_or_one_with_a_line_break_fails_without_a_call() {
    let server = Server::start(|_| reply(200, "", "")).await;
    let request = json!({ "url": server.url("/"), "headers": { "x-key": { "secret": "key" } } });
    let missing = run(&server.runner(), push(), request.clone()).await;
    assert_failure(&missing, Action::ExecuteFailed, &["secret param \"key\""]);
    let split = run(&server.runner(), with_params(&[("key", "hunter2\r\nx-other: 1")]), request).await;
    assert_failure(&split, Action::ExecuteFailed, &["x-key has a line break"]);
    let host =
        run(&server.runner(), push(), json!({ "url": server.url("/"), "headers": { "Host": "localhost" } }))
            .await;
    assert_failure(&host, Action::ExecuteFailed, &["the payload is not a request"]);
    assert!(server.received().is_empty() && !split.error.contains("hunter2"));
}

#[tokio::test]
async fn echoed_secrets_are_masked_wherever_the_response_is_cut() {
    let server = Server::start(|request| {
        let token = request.headers["authorization"].trim_start_matches("Bearer ");
        let echo = format!("{token} {} ", request.headers["x-job"]);
        let count: usize = request.body.parse().unwrap();
        let url = if request.target.starts_with("/500") { request.target.as_str() } else { "" };
        reply(request.target[1..4].parse().unwrap(), "", &format!("{url} {}", echo.repeat(count)))
    })
    .await;
    let directory = TempDir::new().unwrap();
    let credentials = vec![file(&directory, server.url("/"), "Authorization: Bearer QQQQQQQQQQQQQQQQQZ")];
    let runner = RequestRunner::new(&RequestOptions { credentials, ..allowing(&[server.url("/")]) }).unwrap();
    for status in [200, 500] {
        for count in [1, RESULT_BYTES_MAX / 20, RESULT_BYTES_MAX / 6] {
            let url = server.url(&format!("/{status}?key=hunter2"));
            let request =
                json!({ "url": url, "body": count.to_string(), "headers": { "x-job": { "secret": "key" } } });
            let outcome = run(&runner, with_params(&[("key", "JJJJJJJJJJJZ")]), request).await;
            assert!(status != 200 || Outcome::is_masked(&outcome.result) || Outcome::is_cut(&outcome.result));
            let text = format!("{}{}", String::from_utf8_lossy(&outcome.result), outcome.error);
            assert!(
                text.contains("***") && !text.contains(['Q', 'J', 'Z']) && !text.contains("hunter2"),
                "{status} {count}"
            );
        }
    }
}

#[test]
fn unusable_files_and_prefixes_are_reported_without_their_secrets() {
    let (directory, allowed) = (TempDir::new().unwrap(), "http://127.0.0.1:1/api/".to_owned());
    let base = allowing(std::slice::from_ref(&allowed));
    let with = |text: &str| vec![file(&directory, allowed.clone(), text)];
    let credentials = |credentials| RequestOptions { credentials, ..base.clone() };
    let keys = |signing_keys| RequestOptions { signing_keys, ..base.clone() };
    for (options, expected) in [
        (credentials(with("")), "has no header"),
        (credentials(with("\nhunter2")), "line 2 is not a header"),
        (credentials(with("Host: hunter2")), "only the TaskTracker may set"),
        (credentials(with("a: hunter2\nA: hunter2")), "line 2 repeats"),
        (credentials([with("a: 1"), with("b: 1")].concat()), "is given twice"),
        (credentials(vec![(allowed.clone(), directory.path().join("missing"))]), "cannot be read"),
        (keys(with("whsec_hunter2=")), "24 to 64 bytes"),
        (keys(with(&[OLD_KEY; 3].join("\n"))), "has 3 lines"),
        (keys(vec![file(&directory, "http://127.0.0.1:1/api2/".into(), OLD_KEY)]), "add `--allow-url"),
    ] {
        let problem = RequestRunner::new(&options).unwrap_err().to_string();
        assert!(
            problem.starts_with("--url-") && problem.contains(expected) && !problem.contains("hunter2"),
            "{problem}"
        );
    }
    let runner = RequestRunner::new(&credentials(with("a: hunter2"))).unwrap();
    assert!(!format!("{runner:?}").contains("hunter2"));
}
