//! Formats and signs messages for the group chat bots of DingTalk, Feishu and WeCom. Only the first two
//! support signatures. All three report a rejection with HTTP status 200 and an error code in the response
//! body.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use reqwest::Url;
use serde_json::{Value, json};

use super::ChatBot;
use super::webhook::hmac;
use crate::domain::Timestamp;
use crate::protocol::truncate_utf8;

/// WeCom's limit, which is the lowest of the three.
const TEXT_BYTES_MAX: usize = 2048;

/// Returns the URL and the JSON body that post `text` to the bot.
pub(super) fn message(
    bot: ChatBot,
    mut url: Url,
    secret: Option<&[u8]>,
    now: Timestamp,
    text: String,
) -> (Url, Value) {
    let text = truncate_utf8(text, TEXT_BYTES_MAX);
    let signed_at = |time: u64, secret: &[u8]| [format!("{time}\n").as_bytes(), secret].concat();
    match bot {
        ChatBot::DingTalk => {
            if let Some(secret) = secret {
                let sign = STANDARD.encode(hmac(secret, &signed_at(now.as_millis(), secret)));
                let time = now.as_millis().to_string();
                url.query_pairs_mut().append_pair("timestamp", &time).append_pair("sign", &sign);
            }
            (url, json!({ "msgtype": "text", "text": { "content": text } }))
        }
        ChatBot::WeCom => (url, json!({ "msgtype": "text", "text": { "content": text } })),
        ChatBot::Feishu => {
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

/// Returns the error that the bot's response body reports, if any.
pub(super) fn rejection(response: &[u8]) -> Option<String> {
    let response: Value = serde_json::from_slice(response).ok()?;
    let code = ["errcode", "code", "StatusCode"].iter().find_map(|name| response[name].as_i64());
    let code = code.filter(|code| *code != 0)?;
    let reason = ["errmsg", "msg", "StatusMessage"].iter().find_map(|name| response[name].as_str());
    Some(format!(
        "the chat bot rejected the message with code {code}: {}",
        reason.unwrap_or("no reason given")
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_bot_gets_its_own_shape_and_signature() {
        let now = Timestamp::from_millis(1_700_000_000_123);
        let bots = [ChatBot::DingTalk, ChatBot::Feishu, ChatBot::WeCom];
        let messages = bots.map(|bot| {
            let url = Url::parse("https://chat.example/send?key=k").expect("the URL is valid");
            let (url, body) = message(bot, url, Some(b"SECs3cret"), now, "ops: 坏了".into());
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
    fn error_code_with_status_200_is_a_rejection() {
        let refusal = |response: &str| rejection(response.as_bytes());
        assert_eq!(refusal(r#"{"errcode":0,"errmsg":"ok"}"#), None);
        assert_eq!(refusal(r#"{"code":0,"msg":"success","data":{}}"#), None);
        assert_eq!(refusal("ok"), None);
        let wrong = refusal(r#"{"errcode":310000,"errmsg":"sign not match"}"#);
        assert_eq!(
            wrong.as_deref(),
            Some("the chat bot rejected the message with code 310000: sign not match")
        );
        assert!(refusal(r#"{"code":19021,"msg":"sign match fail"}"#).is_some());
    }
}
