//! Which characters the bytes of a file are.

use std::borrow::Cow;

use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE};

/// A file's characters, and how they were found out if that was a guess.
pub(super) struct Text<'a> {
    pub(super) text: Cow<'a, str>,
    pub(super) assumed: Vec<String>,
}

/// So much of a file tells UTF-16 without a mark: every other byte of ASCII is a zero.
const LOOKED_AT: usize = 200;

/// So many characters must be good for one that is bad, else it is another set.
const GOOD_FOR_ONE_BAD: usize = 4;

/// Decodes by the mark at the beginning, by what was `told`, or by what the bytes look like. A byte that is no character
/// becomes U+FFFD, by which its row is refused.
pub(super) fn read<'a>(bytes: &'a [u8], told: Option<&'static Encoding>) -> Text<'a> {
    if Encoding::for_bom(bytes).is_none()
        && told.is_none()
        && let Ok(text) = std::str::from_utf8(bytes)
        && !bytes[..bytes.len().min(LOOKED_AT)].contains(&0)
    {
        return Text { text: text.into(), assumed: Vec::new() };
    }
    let found = told.unwrap_or_else(|| look(bytes));
    let (text, used, _) = found.decode(bytes);
    let assumed = match used {
        used if used == UTF_8 => Vec::new(),
        used if Some(used) == told || Encoding::for_bom(bytes).is_some() => vec![used.name().into()],
        used => vec![format!("{} (guessed; --encoding says it otherwise)", used.name())],
    };
    Text { text, assumed }
}

/// The text with LF at its line ends, if its first line ends with a lone CR, as old Mac programs write it.
pub(super) fn with_line_feeds(text: &str) -> Cow<'_, str> {
    let first_end = text.trim_start_matches(|c| c != '\r' && c != '\n');
    let is_cr = first_end.starts_with('\r') && !first_end.trim_start_matches('\r').starts_with('\n');
    if is_cr { text.replace("\r\n", "\n").replace('\r', "\n").into() } else { text.into() }
}

/// The text without the warnings that a database client printed above it, where stderr went into the same file.
pub(super) fn without_tool_warnings(mut text: &str) -> &str {
    let starts = ["mysql: [Warning]", "mysql: Deprecated", "Warning: Using a password", "WARNING: "];
    while starts.iter().any(|start| text.starts_with(start)) {
        text = text.split_once('\n').map_or("", |(_, rest)| rest);
    }
    text
}

fn look(bytes: &[u8]) -> &'static Encoding {
    let head = &bytes[..bytes.len().min(LOOKED_AT)];
    let zeros = |from: usize| head.iter().skip(from).step_by(2).filter(|byte| **byte == 0).count();
    let most = head.len() / 4;
    match (zeros(0), zeros(1)) {
        (_, odd) if odd > most => return UTF_16LE,
        (even, _) if even > most => return UTF_16BE,
        _ => {}
    }
    if is_mostly_utf8(bytes) {
        return UTF_8;
    }
    let mut detector = chardetng::EncodingDetector::new(chardetng::Iso2022JpDetection::Deny);
    detector.feed(bytes, true);
    detector.guess(None, chardetng::Utf8Detection::Deny)
}

/// A text that was cut within a character is still UTF-8.
fn is_mostly_utf8(bytes: &[u8]) -> bool {
    let text = String::from_utf8_lossy(bytes);
    let strange = text.chars().filter(|c| !c.is_ascii());
    let (bad, good): (Vec<char>, Vec<char>) = strange.partition(|c| *c == char::REPLACEMENT_CHARACTER);
    bad.is_empty() || good.len() > GOOD_FOR_ONE_BAD * bad.len()
}
