//! Builds the request for a Discord webhook. The text is a code block, in which Markdown and mentions have no effect.

use reqwest::Url;
use serde_json::{Value, json};

/// The flag of a message that turns off the previews of links.
const SUPPRESS_EMBEDS: u32 = 1 << 2;

/// Three backticks would end the code block.
pub(super) fn escape(text: &str) -> String {
    super::separate(text, '`')
}

pub(super) fn body(text: &str, link: Option<&str>) -> Value {
    let content = format!("```\n{}\n```{}", text.trim_end(), link.unwrap_or_default());
    json!({ "content": content, "allowed_mentions": { "parse": [] }, "flags": SUPPRESS_EMBEDS })
}

/// Without `wait=true`, Discord reports success even if it then fails to save the message.
pub(super) fn confirming(mut url: Url) -> Url {
    let others = Vec::from_iter(url.query_pairs().into_owned().filter(|(name, _)| name != "wait"));
    url.query_pairs_mut().clear().extend_pairs(others).append_pair("wait", "true");
    url
}
