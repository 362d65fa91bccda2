//! Formats messages for Slack, Teams, Discord and Telegram, and for the group chat bots of DingTalk, Feishu and WeCom.
//! DingTalk and Feishu support signatures. The three bots report a rejection with HTTP status 200 and an error code in the
//! response body.

mod discord;
mod teams;
pub(super) mod telegram;

use std::time::Duration;

use anyhow::anyhow;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use raftsman_domain::Timestamp;
use raftsman_protocol::truncate_utf8;
use reqwest::Url;
use serde_json::{Value, json};

use super::SendError;
use super::notification::{Notification, NotificationSource};
use super::run_log::LOG_LINES_MAX;
use super::webhook::hmac;

/// The maximum number of alarms in one message. Few services fit more.
pub(super) const ALARMS_MAX: usize = 50;
/// The room that the limits of the text leave for a link. A longer link appears only within the text.
const LINK_BYTES_MAX: usize = 200;

/// The content of one message.
#[derive(Debug)]
pub(super) struct Post {
    /// Escaped text, which may exceed the size limit.
    pub(super) text: String,
    /// The page of the first job. The services that show the text verbatim add it as a link that can be clicked.
    pub(super) link: Option<String>,
}

/// A service that shows messages in a group chat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Chat {
    Slack,
    DingTalk,
    Feishu,
    WeCom,
    Teams,
    Discord,
    Telegram,
}

impl Chat {
    const fn text_bytes_max(self) -> usize {
        match self {
            // Slack recommends at most 4,000 characters.
            Chat::Slack => 4000,
            // Both accept a request body of 20,000 bytes, and JSON escapes can double the text.
            Chat::DingTalk | Chat::Feishu => 8000,
            Chat::WeCom => 2048,
            // Teams accepts 28 KB, which includes the card's markup and the escapes that a workflow adds.
            Chat::Teams => 4000,
            // Discord accepts 2,000 characters and Telegram 4,096, including the link.
            Chat::Discord => 1750,
            Chat::Telegram => 3850,
        }
    }

    /// Whether one message has room for the escaped text.
    pub(super) fn fits(self, text: &str) -> bool {
        text.len() <= self.text_bytes_max()
            && (self != Chat::Teams || text.lines().count() <= teams::LINES_MAX)
    }

    /// Returns the minimum time between two messages.
    pub(super) const fn interval(self) -> Duration {
        match self {
            // Slack allows one message per second, and Feishu 100 per minute.
            Chat::Slack | Chat::Feishu => Duration::from_secs(1),
            // These allow 20 per minute in a group. The other five are left for reports, tests and other nodes' local alarms.
            Chat::DingTalk | Chat::WeCom | Chat::Telegram => Duration::from_secs(4),
            // Discord allows the webhooks of a channel about 30 per minute.
            Chat::Discord => Duration::from_secs(3),
            // A workflow may post 25 cards in five minutes. It accepts more, but then fails without telling the sender.
            Chat::Teams => Duration::from_secs(15),
        }
    }

    /// Disables the markup for mentions and for links with a hidden destination.
    pub(super) fn escape(self, text: &str) -> String {
        match self {
            Chat::Slack => text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;"),
            // The bots have no escapes, so similar characters take the place of the markup.
            Chat::DingTalk | Chat::Feishu | Chat::WeCom => {
                text.replace('<', "‹").replace("](", "] (").replace("@all", "＠all")
            }
            Chat::Teams => teams::escape(text),
            Chat::Discord => discord::escape(text),
            Chat::Telegram => text.to_owned(),
        }
    }

    /// Returns the escaped text of a message, which may exceed the size limit.
    pub(super) fn text(self, (title, text): (String, String)) -> String {
        self.escape(&format!("{title}\n{text}"))
    }

    /// Returns how many of the first notifications fit in one message, and its text. Log lines fill the remaining
    /// room. The first notification is always included.
    pub(super) fn batch(
        self,
        source: &NotificationSource,
        notifications: &[Notification],
    ) -> (usize, String) {
        let text =
            |count: usize, log_lines: usize| self.escape(&source.chat(&notifications[..count], log_lines));
        let fits = |count: usize, log_lines: usize| self.fits(&text(count, log_lines));
        let count = (2..=notifications.len()).take_while(|count| fits(*count, 0)).last().unwrap_or(1);
        let log_lines = (1..=LOG_LINES_MAX).rev().find(|lines| fits(count, *lines)).unwrap_or(0);
        (count, text(count, log_lines))
    }
}

/// Returns the URL and the JSON body that send a post to the chat.
pub(super) fn message(
    chat: Chat,
    mut url: Url,
    secret: Option<&[u8]>,
    now: Timestamp,
    Post { text, link }: Post,
) -> (Url, Value) {
    let link = link.as_deref().filter(|link| link.len() <= LINK_BYTES_MAX);
    let text = truncate_utf8(text, chat.text_bytes_max());
    let signed_at = |time: u64, secret: &[u8]| [format!("{time}\n").as_bytes(), secret].concat();
    match chat {
        Chat::Slack => {
            (url, json!({ "text": text, "mrkdwn": false, "unfurl_links": false, "unfurl_media": false }))
        }
        Chat::DingTalk => {
            if let Some(secret) = secret {
                let sign = STANDARD.encode(hmac(secret, &signed_at(now.as_millis(), secret)));
                let time = now.as_millis().to_string();
                url.query_pairs_mut().append_pair("timestamp", &time).append_pair("sign", &sign);
            }
            (url, json!({ "msgtype": "text", "text": { "content": text } }))
        }
        Chat::Teams => (url, teams::body(&text, link)),
        Chat::Discord => (discord::confirming(url), discord::body(&without_link(&text, link), link)),
        Chat::Telegram => telegram::request(url, &without_link(&text, link), link),
        Chat::WeCom => (url, json!({ "msgtype": "text", "text": { "content": text } })),
        Chat::Feishu => {
            let mut body = json!({ "msg_type": "text", "content": { "text": text } });
            if let Some(secret) = secret {
                let seconds = now.as_millis() / 1000;
                body["timestamp"] = seconds.to_string().into();
                body["sign"] = STANDARD.encode(hmac(&signed_at(seconds, secret), b"")).into();
            }
            (url, body)
        }
    }
}

/// Removes the line with the link that follows the text. A text about several jobs keeps the link of each.
fn without_link(text: &str, link: Option<&str>) -> String {
    let links = text
        .lines()
        .map(str::trim)
        .filter(|line| line.starts_with("http://") || line.starts_with("https://"));
    if links.count() > 1 {
        return text.to_owned();
    }
    text.split_inclusive('\n').filter(|line| Some(line.trim()) != link).collect()
}

/// Returns the pause that Discord or Telegram asks for in the body of an error.
pub(super) fn retry_after(response: &[u8]) -> Option<Duration> {
    let response: Value = serde_json::from_slice(response).ok()?;
    let seconds = response["retry_after"].as_f64().or(response["parameters"]["retry_after"].as_f64())?;
    Duration::try_from_secs_f64(seconds).ok()
}

/// Puts a zero-width space between adjacent occurrences of a character, so that they form no markup.
fn separate(text: &str, mark: char) -> String {
    let mut separated = String::with_capacity(text.len());
    for character in text.chars() {
        if character == mark && separated.ends_with(mark) {
            separated.push('\u{200b}');
        }
        separated.push(character);
    }
    separated
}

/// Fails unless the body of a response with a successful status confirms the message. `redact` removes credentials from the
/// service's explanation.
pub(super) fn check(chat: Chat, response: &[u8], redact: impl Fn(&str) -> String) -> Result<(), SendError> {
    let (text, response) =
        (response.trim_ascii(), serde_json::from_slice::<Value>(response).unwrap_or_default());
    let code = ["errcode", "code", "StatusCode"].iter().find_map(|name| response[name].as_i64());
    let is_confirmed = match chat {
        // Rocket.Chat accepts Slack's format, and reports `success`.
        Chat::Slack => text == b"ok" || response["ok"] == true || response["success"] == true,
        Chat::Teams => text == b"1",
        Chat::Discord => response["id"].is_string(),
        Chat::Telegram => response["ok"] == true,
        Chat::DingTalk | Chat::Feishu | Chat::WeCom => code == Some(0),
    };
    match (code, response["error"].as_str()) {
        _ if is_confirmed => Ok(()),
        (Some(code), _) => Err(rejection(code, &response, redact)),
        (None, Some(reason)) => {
            Err(anyhow!("the chat service rejected the message: {}", redact(reason)).into())
        }
        (None, None) => Err(anyhow!(
            "the response does not confirm the message; check the URL, the target's type and any proxy"
        )
        .into()),
    }
}

fn rejection(code: i64, response: &Value, redact: impl Fn(&str) -> String) -> SendError {
    let reason = ["errmsg", "msg", "StatusMessage"].iter().find_map(|name| response[name].as_str());
    let reason = redact(reason.unwrap_or("no reason given"));
    let error = anyhow!("the chat bot rejected the message with code {code}: {reason}");
    match code {
        // DingTalk blocks a sender that was too fast for ten minutes.
        130_101 => SendError::Unavailable { error, retry_after: Duration::from_secs(600) },
        // The other rate limits of DingTalk, WeCom and Feishu count messages per minute.
        410_100 | 45_009 | 11_232 => SendError::Unavailable { error, retry_after: Duration::from_secs(60) },
        // The message is too long, has forbidden content or lacks the bot's keyword.
        460_101 | 430_101..=430_104 | 40_058 | 19_024 => SendError::Rejected(error),
        _ => error.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::super::notification::tests::{job_failure, source};
    use super::*;

    const CHATS: [Chat; 7] =
        [Chat::Slack, Chat::DingTalk, Chat::Feishu, Chat::WeCom, Chat::Teams, Chat::Discord, Chat::Telegram];

    fn post(text: &str) -> Post {
        Post { text: text.into(), link: Some(format!("https://{}", "a".repeat(LINK_BYTES_MAX - 8))) }
    }

    #[test]
    fn each_bot_gets_its_own_shape_and_signature() {
        let now = Timestamp::from_millis(1_700_000_000_123);
        let bots = [Chat::DingTalk, Chat::Feishu, Chat::WeCom];
        let messages = bots.map(|bot| {
            let url = Url::parse("https://chat.example/send?key=k").expect("the URL is valid");
            let (url, body) = message(bot, url, Some(b"SECs3cret"), now, post("ops: 坏了"));
            format!("{url}\n{body}\n")
        });
        // The expected signatures were computed with a separate program, following each bot's signing
        // algorithm.
        expect_test::expect![[r#"
            https://chat.example/send?key=k&timestamp=1700000000123&sign=IrvFwUpT3rbKAwztd6K9%2Bp7IQCjALVe%2BQEuzdi%2FY6mQ%3D
            {"msgtype":"text","text":{"content":"ops: 坏了"}}
            https://chat.example/send?key=k
            {"content":{"text":"ops: 坏了"},"msg_type":"text","sign":"alUfqyuFDHbrKlhMyFlRCl7HxLHZOXXfAHdpT6H/Nck=","timestamp":"1700000000"}
            https://chat.example/send?key=k
            {"msgtype":"text","text":{"content":"ops: 坏了"}}
        "#]].assert_eq(&messages.concat());
    }

    #[test]
    fn text_of_a_job_cannot_mention_or_link() {
        let failure =
            [job_failure("<!channel>", "<https://a.example|a> & [b](c)", &["<at user_id=\"all\"> @all"])];
        let (_, slack) = Chat::Slack.batch(&source(), &failure);
        assert!(slack.contains("&lt;!channel&gt;") && slack.contains("|a&gt; &amp; [b]"), "{slack}");
        assert!(!slack.contains(['<', '>']), "{slack}");
        for chat in [Chat::DingTalk, Chat::Feishu, Chat::WeCom] {
            let (_, text) = chat.batch(&source(), &failure);
            assert!(
                text.contains("user_id") && ["<", "](", "@all"].iter().all(|markup| !text.contains(markup)),
                "{text}"
            );
        }
    }

    #[test]
    fn batch_names_every_alarm_that_it_counts() {
        let failures: Vec<_> =
            (0..ALARMS_MAX).map(|n| job_failure(&format!("t{n}"), "exit status 1", &[])).collect();
        for chat in CHATS {
            let (count, text) = chat.batch(&source(), &failures);
            assert!(count > 1 && text.len() <= chat.text_bytes_max(), "{chat:?}: {count}");
            assert_eq!(text.matches("    task t").count(), count, "{chat:?}");
        }
    }

    #[test]
    fn oldest_log_lines_are_dropped_to_fit() {
        let lines: Vec<String> = (0..LOG_LINES_MAX).map(|n| format!("line{n} {}", "坏".repeat(80))).collect();
        let lines: Vec<&str> = lines.iter().map(String::as_str).collect();
        let (_, text) = Chat::WeCom.batch(&source(), &[job_failure("t", "failed", &lines)]);
        assert!(text.len() <= 2048 && text.contains("line9") && !text.contains("line0"), "{text}");
    }

    #[test]
    fn oversized_text_is_cut_to_each_limit() {
        let body = |chat, text: &str| {
            let url = Url::parse("https://chat.example/send").unwrap();
            message(chat, url, Some(b"secret"), Timestamp::ZERO, post(&text.repeat(30_000))).1
        };
        assert_eq!(body(Chat::Slack, "a")["text"].as_str().unwrap().len(), 4000);
        assert_eq!(body(Chat::WeCom, "坏")["text"]["content"].as_str().unwrap().len(), 2046);
        for chat in [Chat::DingTalk, Chat::Feishu] {
            assert!(body(chat, "\"").to_string().len() <= 20_000);
        }
        for text in ["a", "\"", "😀", "a\n", " "] {
            let units = |body: &Value| body.as_str().unwrap().encode_utf16().count();
            assert!(units(&body(Chat::Discord, text)["content"]) <= 2000, "{text}");
            assert!(units(&body(Chat::Telegram, text)["text"]) <= 4096, "{text}");
            assert!(body(Chat::Teams, text).to_string().len() <= 20_000, "{text}");
        }
    }

    #[test]
    fn link_of_a_single_job_appears_once() {
        let link = "https://console.example/jobs/1.0";
        for chat in [Chat::Discord, Chat::Telegram] {
            let url = Url::parse("https://chat.example/send").unwrap();
            let post = Post { text: format!("failed\n    {link}\n    retry it\n"), link: Some(link.into()) };
            let body = message(chat, url, None, Timestamp::ZERO, post).1.to_string();
            assert!(body.matches(link).count() == 1 && body.contains("retry it"), "{body}");
        }
    }

    #[test]
    fn pause_is_read_from_the_body_of_an_error() {
        let pause = |body: &str| retry_after(body.as_bytes()).map(|pause| pause.as_millis());
        assert_eq!(pause(r#"{"retry_after":64.5,"global":false}"#), Some(64_500));
        assert_eq!(pause(r#"{"ok":false,"parameters":{"retry_after":7}}"#), Some(7_000));
        assert_eq!([r#"{"retry_after":-1}"#, r#"{"retry_after":1e300}"#, "[]", "busy"].map(pause), [None; 4]);
    }

    #[test]
    fn rate_limit_pauses_the_target_and_size_limit_rejects_the_message() {
        let error = |code: u32| {
            check(Chat::DingTalk, json!({ "errcode": code }).to_string().as_bytes(), str::to_owned)
                .unwrap_err()
        };
        assert!(
            matches!(error(130_101), SendError::Unavailable { retry_after, .. } if retry_after.as_secs() == 600)
        );
        assert!(matches!(error(460_101), SendError::Rejected(_)));
    }

    #[test]
    fn only_an_explicit_success_counts_as_delivered() {
        let error = |chat, response: &str| {
            check(chat, response.as_bytes(), str::to_owned).err().map(|error| error.to_string())
        };
        for (chat, response) in [
            (Chat::DingTalk, r#"{"errcode":0,"errmsg":"ok"}"#),
            (Chat::Feishu, r#"{"code":0,"msg":"success","data":{}}"#),
            (Chat::Slack, "ok\n"),
            (Chat::Slack, r#"{"ok":true}"#),
            (Chat::Teams, "1"),
            (Chat::Discord, r#"{"id":"7"}"#),
        ] {
            assert_eq!(error(chat, response), None, "{chat:?}");
        }
        for chat in CHATS {
            for response in
                ["", "{}", "[]", r#"{"ok":false}"#, r#"{"errmsg":"ok"}"#, "\n<html>Blocked by policy</html>"]
            {
                assert!(error(chat, response).is_some(), "{chat:?} {response}");
            }
        }
        assert_eq!(
            error(Chat::DingTalk, r#"{"errcode":310000,"errmsg":"sign not match"}"#).as_deref(),
            Some("the chat bot rejected the message with code 310000: sign not match")
        );
        assert_eq!(
            error(Chat::Slack, r#"{"ok":false,"error":"channel_not_found"}"#).as_deref(),
            Some("the chat service rejected the message: channel_not_found")
        );
    }
}
