//! Builds the request for the `sendMessage` method of a Telegram bot. The text is one preformatted entity, because Telegram
//! finds mentions and commands even in plain text.

use reqwest::Url;
use serde_json::{Value, json};

/// The error for a group that has become a supergroup, with its new id.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("the Telegram group has become the supergroup {0}")]
pub(in crate::alarm::delivery) struct Migrated(pub(in crate::alarm::delivery) i64);

impl Migrated {
    pub(in crate::alarm::delivery) fn of(response: &[u8]) -> Option<Migrated> {
        serde_json::from_slice::<Value>(response).ok()?["parameters"]["migrate_to_chat_id"]
            .as_i64()
            .map(Migrated)
    }
}

/// Explains what the URL of a Telegram target lacks, without quoting it.
pub(crate) fn url_problem(url: &Url) -> Option<&'static str> {
    let has_chat = url.query_pairs().any(|(name, value)| name == "chat_id" && !value.is_empty());
    let is_valid = has_chat && url.path().to_ascii_lowercase().ends_with("/sendmessage");
    (!is_valid).then_some(
        "lacks the method or the chat; give https://api.telegram.org/botTOKEN/sendMessage?chat_id=CHAT",
    )
}

/// Moves the chat and its topic from the query to the body. Other parameters are dropped, because they could turn on markup.
pub(super) fn request(mut url: Url, text: &str, link: Option<&str>) -> (Url, Value) {
    let text = text.trim_end();
    let mut body = json!({
        "text": link.map_or_else(|| text.to_owned(), |link| format!("{text}\n{link}")),
        "entities": [{ "type": "pre", "offset": 0, "length": text.encode_utf16().count() }],
        "link_preview_options": { "is_disabled": true },
    });
    for (name, value) in
        url.query_pairs().filter(|(name, _)| name == "chat_id" || name == "message_thread_id")
    {
        body[&*name] = value.parse::<i64>().map_or_else(|_| json!(value), Value::from);
    }
    url.set_query(None);
    (url, body)
}
