//! Builds the Adaptive Card for a Teams Workflows webhook. Each line is a text run, which unlike a text block has no Markdown.

use serde_json::{Value, json};

/// Each line takes about 110 bytes of markup, which count towards the size of the message.
pub(super) const LINES_MAX: usize = 80;

/// A workflow turns `<at>` into a mention, and a card evaluates `{{DATE(...)}}`. Neither has an escape.
pub(super) fn escape(text: &str) -> String {
    super::separate(&text.replace('<', "‹").replace("](", "] ("), '{')
}

pub(super) fn body(text: &str, link: Option<&str>) -> Value {
    let lines = text.lines().filter(|line| !line.is_empty()).take(LINES_MAX);
    let actions =
        link.map(|url| json!({ "type": "Action.OpenUrl", "title": "Open in the console", "url": url }));
    let card = json!({
        "$schema": "http://adaptivecards.io/schemas/adaptive-card.json",
        "type": "AdaptiveCard",
        "version": "1.2",
        "msteams": { "width": "Full" },
        "body": Vec::from_iter(lines.map(block)),
        "actions": Vec::from_iter(actions),
    });
    let attachment = json!({ "contentType": "application/vnd.microsoft.card.adaptive", "content": card });
    json!({ "type": "message", "attachments": [attachment] })
}

/// Teams drops leading spaces, and the indentation tells a job's output from the next alarm.
fn block(line: &str) -> Value {
    let words = line.trim_start_matches(' ');
    let text = "\u{a0}".repeat(line.len() - words.len()) + words;
    let run = json!({ "type": "TextRun", "text": text, "fontType": "Monospace" });
    json!({ "type": "RichTextBlock", "spacing": "None", "inlines": [run] })
}
