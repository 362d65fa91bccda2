//! Detects the character encoding of a file and decodes it.

use std::borrow::Cow;

use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE};

/// The decoded text of a file, and the assumption made about its encoding.
pub(super) struct DecodedText<'a> {
    pub(super) text: Cow<'a, str>,
    pub(super) assumed: Vec<String>,
}

/// The number of leading bytes examined to detect UTF-16 without a byte order mark, where every other byte of
/// ASCII text is zero.
const SNIFF_BYTES: usize = 200;

/// A file counts as UTF-8 only if it has more than this many valid non-ASCII characters per invalid one.
const VALID_PER_INVALID_MIN: usize = 4;

/// Decodes `bytes` using the byte order mark, then the `requested` encoding, then detection. An invalid byte
/// becomes U+FFFD, which causes its row to be rejected.
pub(super) fn read<'a>(bytes: &'a [u8], requested: Option<&'static Encoding>) -> DecodedText<'a> {
    if Encoding::for_bom(bytes).is_none()
        && requested.is_none()
        && let Ok(text) = std::str::from_utf8(bytes)
        && !bytes[..bytes.len().min(SNIFF_BYTES)].contains(&0)
    {
        return DecodedText { text: text.into(), assumed: Vec::new() };
    }
    let found = requested.unwrap_or_else(|| detect_encoding(bytes));
    let (text, used, _) = found.decode(bytes);
    let assumed = match used {
        used if used == UTF_8 => Vec::new(),
        used if Some(used) == requested || Encoding::for_bom(bytes).is_some() => vec![used.name().into()],
        used => vec![format!("{} (guessed; --encoding overrides this)", used.name())],
    };
    DecodedText { text, assumed }
}

/// Converts line endings to LF if the first line ends with a lone CR, as old Mac programs write it.
pub(super) fn with_line_feeds(text: &str) -> Cow<'_, str> {
    let first_end = text.trim_start_matches(|c| c != '\r' && c != '\n');
    let is_cr = first_end.starts_with('\r') && !first_end.trim_start_matches('\r').starts_with('\n');
    if is_cr { text.replace("\r\n", "\n").replace('\r', "\n").into() } else { text.into() }
}

/// Removes the warnings that a database client printed before the data, when stderr was redirected to the
/// same file.
pub(super) fn without_tool_warnings(mut text: &str) -> &str {
    let starts = ["mysql: [Warning]", "mysql: Deprecated", "Warning: Using a password", "WARNING: "];
    while starts.iter().any(|start| text.starts_with(start)) {
        text = text.split_once('\n').map_or("", |(_, rest)| rest);
    }
    text
}

fn detect_encoding(bytes: &[u8]) -> &'static Encoding {
    let head = &bytes[..bytes.len().min(SNIFF_BYTES)];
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

/// Tolerates a few invalid sequences, because text that was truncated inside a character is still UTF-8.
fn is_mostly_utf8(bytes: &[u8]) -> bool {
    let text = String::from_utf8_lossy(bytes);
    let non_ascii = text.chars().filter(|c| !c.is_ascii());
    let (bad, good): (Vec<char>, Vec<char>) = non_ascii.partition(|c| *c == char::REPLACEMENT_CHARACTER);
    bad.is_empty() || good.len() > VALID_PER_INVALID_MIN * bad.len()
}
