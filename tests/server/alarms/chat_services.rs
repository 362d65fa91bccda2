//! Tests Teams, Discord and Telegram targets against servers on loopback that enforce the documented limits.

use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use axum::body::Bytes;
use axum::http::header::USER_AGENT;
use axum::http::{HeaderMap, StatusCode, Uri};
use raftsman::protocol::pb;
use raftsman::protocol::pb::TargetFormat::{Discord, Teams, Telegram};
use raftsman_test_kit::wait;
use serde_json::{Value, json};
use tokio::net::TcpListener;

use super::run_reports::{reporting, run, set_target, targets};
use super::webhook::alarms;
use crate::support::cluster::Cluster;
use crate::support::raw_grpc::{RawTracker, job};
use crate::support::receivers::Inbox;

const KEY: &str = "AAH-hidden-key";
const MARKUP: &str =
    "@everyone <@&1> <at>ann</at> ```` **b** [a](https://a.example) {{{DATE(2030-01-01T00:00:00Z)}} /stop 😀";
/// Longer than the interval between two messages to Discord or Telegram.
const PAUSE: Duration = Duration::from_secs(5);

/// What a service shows for a request, or the rule that the request breaks.
type Shown = Result<String, String>;

/// Starts a service and returns its URL. If it is busy, it responds to the first request with 429 and a pause in the body.
async fn service(format: pb::TargetFormat, is_busy: bool) -> (String, Inbox<Shown>) {
    let (inbox, not_before) = (Inbox::<Shown>::new(), Arc::new(Mutex::new(None)));
    let received = inbox.clone();
    let receive = move |uri: Uri, body: Bytes| {
        let mut not_before = not_before.lock().expect("the lock is not poisoned");
        #[expect(
            clippy::disallowed_methods,
            reason = "the mock enforces a pause in real time, as the service does"
        )]
        let now = Instant::now();
        let limited = json!({ "retry_after": PAUSE.as_secs_f64(), "ok": false });
        let limited = if format == Telegram {
            json!({ "ok": false, "parameters": { "retry_after": PAUSE.as_secs() } })
        } else {
            limited
        };
        let (status, response) = if is_busy && not_before.is_none() {
            *not_before = Some(now + PAUSE);
            (StatusCode::TOO_MANY_REQUESTS, limited)
        } else {
            let is_early = not_before.replace(now + Duration::from_secs(1)).is_some_and(|at| now < at);
            let shown = if is_early { Err("the rate limit".to_owned()) } else { show(format, &uri, &body) };
            let success = if format == Teams { StatusCode::ACCEPTED } else { StatusCode::OK };
            let status = if shown.is_ok() { success } else { StatusCode::BAD_REQUEST };
            received.add(shown);
            (status, json!({ "ok": status.is_success(), "id": "7" }))
        };
        std::future::ready((status, response.to_string()))
    };
    (serve(format, axum::Router::new().fallback(receive)).await, inbox)
}

async fn serve(format: pb::TargetFormat, app: axum::Router) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port is free");
    let address = listener.local_addr().expect("the listener is bound");
    tokio::spawn(async move { axum::serve(listener, app).await });
    match format {
        Teams => format!("http://{address}/workflows/1/invoke?api-version=1&sig={KEY}"),
        Discord => format!("http://{address}/api/webhooks/1/{KEY}?thread_id=7&wait=false"),
        _ => format!("http://{address}/bot123456:{KEY}/sendMessage?chat_id=-1007&parse_mode=HTML"),
    }
}

fn show(format: pb::TargetFormat, uri: &Uri, bytes: &[u8]) -> Shown {
    let body: Value = serde_json::from_slice(bytes).map_err(|error| error.to_string())?;
    let require = |is_met: bool, rule: &str| if is_met { Ok(()) } else { Err(format!("{rule}: {body}")) };
    let text_of = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    require(uri.to_string().contains(KEY), "the credential")?;
    match format {
        Teams => {
            let attachment = &body["attachments"][0];
            require(bytes.len() <= 28 * 1024, "28 KB")?;
            require(attachment["contentType"] == "application/vnd.microsoft.card.adaptive", "a card")?;
            let blocks = attachment["content"]["body"].as_array().cloned().unwrap_or_default();
            require(blocks.iter().all(|block| block["type"] == "RichTextBlock"), "no Markdown")?;
            let text =
                Vec::from_iter(blocks.iter().map(|block| text_of(&block["inlines"][0]["text"]))).join("\n");
            require(!text.contains("<at>") && !text.contains("{{"), "no mention or function")?;
            Ok(text)
        }
        Discord => {
            let content = text_of(&body["content"]);
            require(content.encode_utf16().count() <= 2000, "2,000 characters")?;
            require(uri.query() == Some("thread_id=7&wait=true"), "the thread and a confirmation")?;
            require(body["allowed_mentions"] == json!({ "parse": [] }), "no mention")?;
            let parts = Vec::from_iter(content.split("```"));
            require(
                matches!(parts[..], ["", _, link] if !link.contains(char::is_whitespace)),
                "one code block",
            )?;
            Ok(parts[1].to_owned())
        }
        _ => {
            let units = Vec::from_iter(text_of(&body["text"]).encode_utf16());
            require(units.len() <= 4096, "4,096 characters")?;
            require(body["chat_id"] == -1007, "the chat")?;
            require(body["parse_mode"].is_null() && uri.query().is_none(), "no markup")?;
            let entity = &body["entities"][0];
            require(entity["type"] == "pre" && entity["offset"] == 0, "preformatted text")?;
            let length = serde_json::from_value(entity["length"].clone()).unwrap_or(usize::MAX);
            let (text, link) = units.split_at_checked(length).ok_or("the entity's length")?;
            let link = String::from_utf16_lossy(link);
            require(link.starts_with("\nhttp") && !link.contains(' '), "only a link outside the entity")?;
            Ok(String::from_utf16_lossy(text))
        }
    }
}

/// Runs a job that prints too much markup, and checks that each service shows `expected` and has no complaint.
async fn check_services(job: pb::Job, error: &str, expected: &str, is_busy: fn(pb::TargetFormat) -> bool) {
    let cluster = Cluster::with(1, |options| options.alarms.evaluate_every = Duration::from_millis(50)).await;
    let mut inboxes = Vec::new();
    for format in [Teams, Discord, Telegram] {
        let (url, inbox) = service(format, is_busy(format)).await;
        set_target(&cluster, format.as_str_name(), (format, &url), true).await;
        inboxes.push((format, inbox));
    }
    let mut tracker = RawTracker::attach(cluster.channel(0).await, "trade", 4).await;
    let line = format!("{MARKUP} {}", "\"".repeat(300));
    run(&cluster, &mut tracker, job, &[line.as_str(); 60], error).await;
    for (format, inbox) in inboxes {
        let shown = inbox.wait_for("a message", |_| true).await;
        let text = shown.unwrap_or_else(|rule| panic!("{format:?} requires {rule}"));
        assert!(
            text.contains(expected) && text.contains("@everyone") && text.contains("**b**"),
            "{format:?}: {text}"
        );
    }
    let is_confirmed = async || targets(&cluster, 0).await.iter().all(|target| target.sent == 1);
    wait::until_async("the confirmations", is_confirmed).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn alarm_stays_text_and_waits_for_the_pause_that_a_chat_asks_for() {
    check_services(job("backup"), &format!("disk full {MARKUP}"), "disk full", |format| format != Teams)
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn long_report_stays_text_and_fits_each_chat() {
    check_services(reporting("backup"), "", "REPORT job backup", |_| false).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn credential_in_the_url_of_a_chat_is_neither_listed_nor_quoted() {
    let cluster = Cluster::of(1).await;
    for format in [Teams, Discord, Telegram] {
        let echo = |uri: Uri| {
            std::future::ready((StatusCode::UNAUTHORIZED, format!("{uri} has the unknown key {KEY}")))
        };
        let url = serve(format, axum::Router::new().fallback(echo)).await;
        set_target(&cluster, "chat", (format, &url), false).await;
        let request = pb::TestTargetRequest { target: "chat".into(), idempotency: None };
        let tested = alarms(&cluster, 0).await.test_target(request).await.expect("the target exists");
        let (error, listed) = (tested.into_inner().error, targets(&cluster, 0).await);
        assert!(error.contains("has the unknown key") && listed[0].format() == format, "{error}");
        assert!(!format!("{error} {listed:?}").contains(KEY), "{error} {listed:?}");
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn message_has_a_user_agent_and_follows_a_group_that_became_a_supergroup() {
    let cluster = Cluster::of(1).await;
    let receive = |headers: HeaderMap, body: Bytes| {
        let has_agent =
            headers.get(USER_AGENT).is_some_and(|agent| agent.as_bytes().starts_with(b"raftsman/"));
        let is_new_chat =
            serde_json::from_slice::<Value>(&body).is_ok_and(|body| body["chat_id"] == -1_009_001);
        let moved = json!({ "ok": false, "parameters": { "migrate_to_chat_id": -1_009_001 } });
        std::future::ready(match (has_agent, is_new_chat) {
            (false, _) => (StatusCode::FORBIDDEN, String::new()),
            (true, false) => (StatusCode::BAD_REQUEST, moved.to_string()),
            (true, true) => (StatusCode::OK, json!({ "ok": true }).to_string()),
        })
    };
    let url = serve(Telegram, axum::Router::new().fallback(receive)).await;
    set_target(&cluster, "chat", (Telegram, &url), false).await;
    let request = pb::TestTargetRequest { target: "chat".into(), idempotency: None };
    let tested = alarms(&cluster, 0).await.test_target(request).await.expect("the target exists");
    assert_eq!(tested.into_inner().error, "");
    cluster.stop().await;
}
